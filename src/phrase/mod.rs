//! Counts, lists, sizes and durations in messages, so that a figure reads the same everywhere.

mod command_line;
mod mask;
mod message;
mod quote;

use std::fmt::Display;

pub use command_line::{CommandLine, Flags};
pub(crate) use command_line::{kubectl, quote, stateful_exec};
pub(crate) use mask::mask;
pub use message::{Text, ToText};
pub(crate) use message::{TextBuilder, text};
pub use quote::Quote;
pub(crate) use quote::name_or_quote;

/// Longer lists are truncated by [`few`]: a message must fit into one line.
const NAMES_SHOWN: usize = 3;

/// Builds a command for the user to copy: `template` with each `{}` replaced by a name.
///
/// Names come from clusters, databases and files. One that Kubernetes would refuse as a name or
/// label key is replaced by `INVALID_NAME`, so no name needs quoting or adds an option.
pub(crate) fn command(template: &str, names: &[&dyn Display]) -> String {
    let mut names = names.iter().map(|name| {
        Some(name.to_string())
            .filter(|name| is_plain(name))
            .unwrap_or_else(|| "INVALID_NAME".to_owned())
    });
    template
        .split("{}")
        .flat_map(|text| [text.to_owned(), names.next().unwrap_or_default()])
        .collect()
}

/// Whether a name can be part of a [`command`]. A URL cannot: many programs would connect to it.
pub(crate) fn is_plain(name: &str) -> bool {
    name.starts_with(|first: char| first.is_ascii_alphanumeric())
        && !name.contains("//")
        && name
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || "-._/:".contains(c))
}

/// Formats a size in bytes as an exact quantity of Kubernetes: `1536Mi`, `10G`.
pub(crate) fn quantity(bytes: u64) -> String {
    let units = [
        ("Ti", 1 << 40),
        ("Gi", 1 << 30),
        ("G", 1_000_000_000),
        ("Mi", 1 << 20),
        ("M", 1_000_000),
        ("Ki", 1 << 10),
    ];
    let unit = units
        .into_iter()
        .find(|(_, size)| bytes.is_multiple_of(*size));
    unit.map_or_else(
        || bytes.to_string(),
        |(suffix, size)| format!("{}{suffix}", bytes / size),
    )
}

/// A count with its noun: "1 pod", "3 pods".
pub(crate) fn count(number: impl Display, noun: &str) -> String {
    let number = number.to_string();
    if number == "1" {
        format!("1 {noun}")
    } else {
        format!("{number} {noun}s")
    }
}

/// Puts the leading verb of a predicate into the plural for several subjects: "is full" becomes
/// "are full".
pub(crate) fn agree(subjects: usize, predicate: &str) -> String {
    if subjects == 1 {
        return predicate.to_owned();
    }
    let (verb, rest) = predicate.split_once(' ').unwrap_or((predicate, ""));
    let many = match verb {
        "is" => "are",
        "has" => "have",
        "does" => "do",
        "crashes" => "crash",
        "was" => "were",
        _ => verb.strip_suffix('s').unwrap_or(verb),
    };
    format!("{many} {rest}").trim_end().to_owned()
}

/// Joins words: "a", "a and b", "a, b and c".
pub(crate) fn list<S: AsRef<str>>(words: &[S]) -> String {
    join(words, "and")
}

/// Joins words to choose from: "a", "a or b", "a, b or c".
pub(crate) fn alternatives<S: AsRef<str>>(words: &[S]) -> String {
    join(words, "or")
}

fn join<S: AsRef<str>>(words: &[S], conjunction: &str) -> String {
    let words: Vec<&str> = words.iter().map(AsRef::as_ref).collect();
    match words.as_slice() {
        [] => String::new(),
        [one] => (*one).to_owned(),
        [first @ .., last] => format!("{} {conjunction} {last}", first.join(", ")),
    }
}

/// Lists the first names of many: "a", "a and b", "a, b, c and 4 more".
pub(crate) fn few<S: AsRef<str>>(names: &[S]) -> String {
    match names.split_at_checked(NAMES_SHOWN) {
        Some((shown, rest)) if !rest.is_empty() => {
            let shown: Vec<&str> = shown.iter().map(AsRef::as_ref).collect();
            format!("{} and {} more", shown.join(", "), rest.len())
        }
        Some(_) | None => list(names),
    }
}

/// Makes a message of Kubernetes part of a sentence: one line, no full stop at the end.
pub(crate) fn clause(text: &str) -> String {
    let line = text.split_whitespace().collect::<Vec<_>>().join(" ");
    line.trim_end_matches(['.', ' ']).to_owned()
}

/// A size as Kubernetes writes it, with one decimal if it is not zero: `20Gi`, `1.5Mi`, `0B`.
///
/// Rounded down: a volume of 19.9Gi must not seem to have the requested 20Gi.
pub(crate) fn bytes(number: u64) -> String {
    const UNITS: [&str; 6] = ["Ki", "Mi", "Gi", "Ti", "Pi", "Ei"];
    if number < 1024 {
        return format!("{number}B");
    }
    let mut tenths = u128::from(number) * 10 / 1024;
    let mut unit = 0;
    while tenths >= 10_240 && unit + 1 < UNITS.len() {
        tenths /= 1024;
        unit += 1;
    }
    if tenths % 10 == 0 || tenths >= 1000 {
        format!("{}{}", tenths / 10, UNITS[unit])
    } else {
        format!("{}.{}{}", tenths / 10, tenths % 10, UNITS[unit])
    }
}

/// A share in whole percent. `0%` means empty and `100%` full. `None` if `total` is 0.
pub(crate) fn percent(used: u64, total: u64) -> Option<String> {
    let exact = u128::from(used) * 100;
    let rounded = (exact + u128::from(total) / 2).checked_div(u128::from(total))?;
    let clamped = match rounded {
        0 if used > 0 => 1,
        100 if used < total => 99,
        other => other,
    };
    Some(format!("{clamped}%"))
}

/// A duration in seconds, written like kubectl's ages: `45s`, `4m5s`, `2h5m`, `3d`. Negative ones,
/// from clocks that differ, are `0s`.
pub(crate) fn duration(seconds: impl TryInto<u64>) -> String {
    const MINUTE: u64 = 60;
    const HOUR: u64 = 60 * MINUTE;
    const DAY: u64 = 24 * HOUR;
    const YEAR: u64 = 365 * DAY;
    let seconds = seconds.try_into().unwrap_or_default();
    let pair = |unit: u64, sign: &str, lesser: u64, lesser_sign: &str| {
        let (whole, rest) = (seconds / unit, seconds % unit / lesser);
        if rest == 0 {
            format!("{whole}{sign}")
        } else {
            format!("{whole}{sign}{rest}{lesser_sign}")
        }
    };
    match seconds {
        0..120 => format!("{seconds}s"),
        120..600 => pair(MINUTE, "m", 1, "s"),
        600..10_800 => format!("{}m", seconds / MINUTE),
        10_800..28_800 => pair(HOUR, "h", MINUTE, "m"),
        28_800..172_800 => format!("{}h", seconds / HOUR),
        172_800..691_200 => pair(DAY, "d", HOUR, "h"),
        _ if seconds < 2 * YEAR => format!("{}d", seconds / DAY),
        _ if seconds < 8 * YEAR => pair(YEAR, "y", DAY, "d"),
        _ => format!("{}y", seconds / YEAR),
    }
}

/// An upper bound, which is rounded up: "at most 0.4 s".
pub(crate) fn at_most(time: std::time::Duration) -> String {
    let tenths = time.as_millis().div_ceil(100);
    format!("at most {}.{} s", tenths / 10, tenths % 10)
}

/// A delay in milliseconds. Below one second in tenths, rounded up: `0s` means no delay.
pub(crate) fn delay(milliseconds: u64) -> String {
    match milliseconds {
        0 => "0s".to_owned(),
        1..=900 => format!("0.{}s", milliseconds.div_ceil(100)),
        901..1000 => "1s".to_owned(),
        _ => duration(milliseconds / 1000),
    }
}

/// A key that is equal for texts that differ only in their words with digits.
pub(crate) fn without_numbers(text: &str) -> String {
    text.split_whitespace()
        .filter(|word| !word.contains(|letter: char| letter.is_ascii_digit()))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_cannot_add_words_or_options_to_a_command() {
        assert_eq!(
            kubectl("taint nodes {} {}-", &[&"node-1", &"a.io/b"]).render(&Flags::NONE),
            "kubectl taint nodes node-1 a.io/b-"
        );
        for name in [
            "a --server=evil",
            "--all",
            "$(reboot)",
            "a;b",
            "a'",
            "a://b",
            "",
        ] {
            assert_eq!(
                kubectl("delete pod {}", &[&name]).render(&Flags::NONE),
                "kubectl delete pod INVALID_NAME"
            );
        }
    }

    #[test]
    fn counts_and_lists_are_written_as_text() {
        assert_eq!(
            [0, 1, 2].map(|number| count(number, "pod")).join(", "),
            "0 pods, 1 pod, 2 pods"
        );
        let names = ["a", "b", "c"];
        assert_eq!(
            [0, 1, 2, 3].map(|end| list(&names[..end])),
            ["", "a", "a and b", "a, b and c"]
        );
        assert_eq!(alternatives(&names), "a, b or c");
    }

    #[test]
    fn long_lists_end_with_the_number_of_omitted_names() {
        let names = ["a", "b", "c", "d", "e"];
        let lists: Vec<_> = (0..=5).map(|end| few(&names[..end])).collect();
        assert_eq!(
            lists,
            [
                "",
                "a",
                "a and b",
                "a, b and c",
                "a, b, c and 1 more",
                "a, b, c and 2 more"
            ]
        );
    }

    #[test]
    fn verbs_agree_with_their_subjects() {
        assert_eq!(agree(1, "is full"), "is full");
        assert_eq!(agree(2, "is full"), "are full");
        assert_eq!(agree(2, "has no volume"), "have no volume");
        assert_eq!(agree(3, "waits for db-0"), "wait for db-0");
    }

    #[test]
    fn sizes_take_the_largest_unit_that_fits_and_are_rounded_down() {
        let gi = 1_u64 << 30;
        let sizes = [
            0,
            1023,
            1024,
            1536,
            (18 << 20) + 1,
            gi - 1,
            20 * gi,
            25 * gi / 10,
            1536 * gi,
            u64::MAX,
        ];
        assert_eq!(
            sizes.map(bytes).join(" "),
            "0B 1023B 1Ki 1.5Ki 18Mi 1023Mi 20Gi 2.5Gi 1.5Ti 15.9Ei"
        );
    }

    #[test]
    fn percent_never_rounds_to_empty_or_full() {
        let shares = [(1, 1000), (999, 1000), (0, 1000), (1000, 1000)]
            .map(|(used, total)| percent(used, total));
        assert_eq!(
            shares.each_ref().map(|share| share.as_deref()),
            ["1%", "99%", "0%", "100%"].map(Some)
        );
        assert_eq!(percent(1, 0), None);
    }

    #[test]
    fn durations_are_written_as_kubectl_does() {
        let written = [
            -3,
            0,
            119,
            120,
            245,
            600,
            7500,
            10_800,
            11_100,
            30_000,
            200_000,
            900_000,
            70_000_000_i64,
        ]
        .map(duration)
        .join(" ");
        assert_eq!(
            written,
            "0s 0s 119s 2m 4m5s 10m 125m 3h 3h5m 8h 2d7h 10d 2y80d"
        );
    }

    #[test]
    fn a_short_delay_is_not_rounded_to_zero() {
        assert_eq!(
            [0, 1, 100, 101, 950, 1000, 4999].map(delay).join(" "),
            "0s 0.1s 0.1s 0.2s 1s 1s 4s"
        );
    }
}
