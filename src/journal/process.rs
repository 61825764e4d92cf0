//! Identifies a process uniquely. User names, host names and process IDs are reused, in containers
//! even at the same time.

use std::fs;
use std::path::Path;

/// Identifies this process by boot ID, PID namespace, PID and start time. `None` if the system does
/// not have this information.
pub(super) fn current_identity() -> Option<String> {
    let pid = std::process::id().to_string();
    // `/proc` may belong to another PID namespace.
    let stat = fs::read_to_string("/proc/self/stat").ok()?;
    if stat.split(' ').next() != Some(&pid) {
        return None;
    }
    let scope = pid_scope()?;
    Some(format!("{scope} {pid} {}", start_time(&stat)?))
}

/// Whether a process has certainly ended. This is unknown for processes of other machines or PID
/// namespaces.
pub(super) fn has_ended(process: &str) -> bool {
    let Some((scope, pid, start)) = parse_identity(process) else {
        return false;
    };
    // If /proc hides PID 1 (hidepid), other processes may be hidden as well.
    if pid_scope().as_deref() != Some(scope) || !Path::new("/proc/1").exists() {
        return false;
    }

    let directory = Path::new("/proc").join(pid);
    match fs::read_to_string(directory.join("stat")) {
        Ok(line) => start_time(&line).is_some_and(|other| other != start),
        Err(_) => !directory.exists(),
    }
}

fn parse_identity(process: &str) -> Option<(&str, &str, &str)> {
    let (rest, start) = process.rsplit_once(' ')?;
    let (scope, pid) = rest.rsplit_once(' ')?;
    if !pid.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    Some((scope, pid, start))
}

fn pid_scope() -> Option<String> {
    let boot = fs::read_to_string("/proc/sys/kernel/random/boot_id").ok()?;
    let pid_namespace = fs::read_link("/proc/self/ns/pid").ok()?;
    Some(format!("{} {}", boot.trim(), pid_namespace.display()))
}

/// The start time of a process, in clock ticks. The preceding `comm` field may contain spaces and
/// parentheses.
/// <https://man7.org/linux/man-pages/man5/proc_pid_stat.5.html>
fn start_time(stat: &str) -> Option<&str> {
    stat.rsplit_once(')')?.1.split_whitespace().nth(19)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_process_of_this_boot_and_namespace_is_known_to_have_ended() {
        // Other systems do not have this information.
        let Some(identity) = current_identity() else {
            return;
        };
        assert!(!has_ended(&identity), "{identity}");
        let (scope, pid, start) = parse_identity(&identity).unwrap();
        assert!(
            has_ended(&format!("{scope} 4194305 {start}")),
            "no process has this number"
        );
        assert!(
            has_ended(&format!("{scope} {pid} 1{start}")),
            "another process has its number now"
        );
        assert!(
            !has_ended(&format!("another {scope} 4194305 {start}")),
            "another boot of the machine"
        );
        assert!(
            !has_ended(&format!("{scope}x 4194305 {start}")),
            "another container on this machine"
        );
        for unknown in ["", "x", "me@here pid 4194305"] {
            assert!(!has_ended(unknown), "{unknown}");
        }
    }

    #[test]
    fn process_names_may_contain_spaces_and_parentheses() {
        let stat = "12 (a) b (c) S 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17 18 9876 20 21";
        assert_eq!(start_time(stat), Some("9876"));
    }
}
