//! The arguments of a Redis server. Only its pod shows them: the server overwrites its own.

/// These options set the replication login, or name a file that may set it.
const LOGIN_OPTIONS: [&str; 5] = [
    "masterauth",
    "masteruser",
    "primaryauth",
    "primaryuser",
    "--include",
];

/// Whether the words of `command` and `args` show all arguments of the server, and none of them is
/// a replication login.
pub(super) fn omit_replication_login(words: &[&str]) -> bool {
    let text = words.join(" ").to_lowercase();
    if LOGIN_OPTIONS.iter().any(|option| text.contains(option)) {
        return false;
    }

    let is_server = |word: &&str| word.ends_with("redis-server") || word.ends_with("valkey-server");
    let start = match words.iter().position(is_server) {
        Some(start) => start,
        // The entrypoint of the image passes options to the server.
        None if text.starts_with("--") => 0,
        None => return false,
    };

    // Unless it is the value of an option, an expansion may add any option. So may standard input.
    let mut is_value = false;
    for word in &words[start..] {
        if *word == "-" || (word.contains(['$', '`']) && !is_value) {
            return false;
        }
        is_value = word.starts_with("--");
    }
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_login_counts_as_omitted_only_if_all_arguments_are_visible() {
        for (line, is_omitted) in [
            ("redis-server /etc/redis.conf", true),
            ("--requirepass $(PASSWORD)", true),
            ("sh -c exec valkey-server --requirepass $PASSWORD", true),
            ("redis-server --masterauth $(PASSWORD)", false),
            ("redis-server --include /etc/login.conf", false),
            ("sh -c redis-server --port 6379 $FLAGS", false),
            ("bash -c /scripts/start-replica.sh", false),
            ("", false),
        ] {
            let words: Vec<&str> = line.split_whitespace().collect();
            assert_eq!(omit_replication_login(&words), is_omitted, "{line}");
        }
    }
}
