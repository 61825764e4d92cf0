//! What a script in the command of a container writes at every start.

/// Programs that create files at a path in their arguments.
const COPYING_PROGRAMS: &[&str] = &[
    "cp", "curl", "dd", "git", "install", "rsync", "tar", "unzip", "wget",
];

/// The absolute paths to which the script copies or redirects, each up to its first variable.
pub(super) fn filled_paths(script: &str) -> Vec<String> {
    let mut found = Vec::new();
    for command in script.split([';', '&', '|', '\n']) {
        let mut words = command.split_whitespace();
        match words.find(|word| !["do", "then", "else", "{", "("].contains(word)) {
            // The server gets such a redirection, and writes to it for as long as it runs.
            None | Some("exec") => continue,
            Some(program) if COPYING_PROGRAMS.contains(&program) => {
                found.extend(words.filter_map(|word| absolute_path(word.rsplit('=').next()?)));
            }
            Some(_) => {}
        }
        let redirections = command.split('>').skip(1);
        found
            .extend(redirections.filter_map(|rest| absolute_path(rest.split_whitespace().next()?)));
    }
    found
}

fn absolute_path(word: &str) -> Option<String> {
    let unquoted = word.trim_matches(['"', '\'']);
    let path = unquoted.split(['$', '*']).next()?.trim_end_matches('.');
    (path.starts_with('/') && path.len() > 1).then(|| path.to_owned())
}

#[cfg(test)]
mod tests {
    use super::filled_paths;

    #[test]
    fn only_copies_and_redirections_fill_a_path() {
        let script = "mkdir -p /a; cp -r /b/. \"/c\" && for n in 1; do date > /d/$n; done\n\
                      dd of=/e; exec server --data /f 3>>/g";
        assert_eq!(filled_paths(script), ["/b/", "/c", "/d/", "/e"]);
    }
}
