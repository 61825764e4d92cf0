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

/// Whether the words of `command` and `args` start a sentinel, and no server beside it.
pub(super) fn start_only_sentinel(words: &[&str]) -> bool {
    let count = |endings: &[&str]| {
        let has_ending = |word: &&&str| endings.iter().any(|ending| word.ends_with(ending));
        words.iter().filter(has_ending).count()
    };
    let by_option = count(&["--sentinel"]);
    let by_program = count(&["redis-sentinel", "valkey-sentinel"]);
    // A host may be called redis-sentinel too, so a start script that runs no server proves
    // nothing.
    let is_program = words.iter().enumerate().any(|(position, word)| {
        word.ends_with("-sentinel") && (position == 0 || words[position - 1] == "exec")
    });
    (by_option > 0 || (by_program > 0 && is_program))
        && count(&["redis-server", "valkey-server"]) <= by_option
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

    #[test]
    fn a_command_starts_only_a_sentinel_unless_it_may_start_a_server() {
        for (command, expected) in [
            ("redis-sentinel /etc/sentinel.conf", true),
            ("sh -c cp a b && exec /usr/bin/valkey-sentinel b", true),
            ("redis-server /etc/sentinel.conf --sentinel", true),
            ("sh -c redis-server a & redis-server b --sentinel", false),
            ("sh -c redis-server a & exec redis-sentinel b", false),
            ("/start.sh --ask redis-sentinel", false),
        ] {
            let words: Vec<&str> = command.split(' ').collect();
            assert_eq!(start_only_sentinel(&words), expected, "{command}");
        }
    }
}
