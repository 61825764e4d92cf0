//! Trouble that people have reported, as snapshots in `tests/cases`. The comments of each file have
//! its right answer:
//!
//! - `# cause: CODE SUBJECT` for each cause in order; none if it is healthy
//! - `# shows: TEXT` for a fact that the first cause must have
//! - `# never: TEXT` for a statement that would be untrue

use std::path::Path;

use serde_json::{Value, json};

use crate::support::program::Home;

struct Case {
    name: String,
    text: String,
}

impl Case {
    fn all() -> Vec<Self> {
        let files =
            std::fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/cases")).unwrap();
        let read = |path: std::path::PathBuf| Self {
            name: path.file_stem().unwrap().to_string_lossy().into_owned(),
            text: std::fs::read_to_string(&path).unwrap(),
        };
        let mut all: Vec<Self> = files.map(|file| read(file.unwrap().path())).collect();
        all.sort_by(|one, other| one.name.cmp(&other.name));
        all
    }

    fn expected(&self, key: &str) -> Vec<&str> {
        self.text
            .lines()
            .filter_map(|line| line.strip_prefix(&format!("# {key}: ")))
            .collect()
    }

    /// The exit code and the output of `status`.
    fn status(&self, args: &[&str]) -> (i32, String) {
        let home = Home::new();
        home.file("case.yaml", &self.text);
        let output = home.run(
            &[
                &["status", "--from", "case.yaml", "--context", "prod"],
                args,
            ]
            .concat(),
        );
        (output.code().unwrap(), output.stdout())
    }

    /// The reports of its StatefulSets.
    fn reports(&self) -> Vec<Value> {
        let list: Value = serde_json::from_str(&self.status(&["-o", "json"]).1).unwrap();
        list["items"].as_array().unwrap().clone()
    }

    /// The same snapshot for a user who may read only its namespace.
    fn within_namespace(&self) -> Self {
        let mut list: Value = serde_saphyr::from_str(&self.text).unwrap();
        let items = list["items"].as_array_mut().unwrap();
        items.retain(|item| {
            item["kind"] == "SnapshotInfo" || item["metadata"]["namespace"].is_string()
        });
        let gap = |resource| {
            json!({
                "resource": resource,
                "why": "forbidden",
                "asked": true,
                "isForbidden": true,
            })
        };
        items[0]["gaps"] = ["nodes", "volumes", "classes", "attachments", "usage"]
            .map(gap)
            .into();
        items[0]["usage"] = json!([]);
        Self {
            name: self.name.clone(),
            text: list.to_string(),
        }
    }
}

fn findings(reports: &[Value]) -> impl Iterator<Item = &Value> {
    reports
        .iter()
        .flat_map(|report| report["findings"].as_array().unwrap())
}

fn id(finding: &Value) -> String {
    format!(
        "{} {}",
        finding["code"].as_str().unwrap(),
        finding["subject"].as_str().unwrap()
    )
}

/// The causes that need action, or the first note if the case expects one.
fn causes(reports: &[Value]) -> Vec<&Value> {
    let mut causes: Vec<&Value> = Vec::new();
    for finding in findings(reports)
        .filter(|finding| finding["causedBy"] == json!([]) && finding["severity"] != "note")
    {
        if causes.iter().all(|other| id(other) != id(finding)) {
            causes.push(finding);
        }
    }
    causes
}

/// What is wrong with the answer to a case.
fn faults(case: &Case, reports: &[Value]) -> Vec<String> {
    let (expected, mut causes) = (case.expected("cause"), causes(reports));
    let has_problem = !causes.is_empty();
    if !has_problem {
        causes.extend(findings(reports).take(expected.len()));
    }
    let name = reports[0]["head"]["name"].as_str().unwrap();
    let ((code, screen), (_, list)) = (
        case.status(&[name, "-o", "wide", "--check"]),
        case.status(&["-A"]),
    );
    let mut faults = Vec::new();
    let mut require = |holds: bool, fault: String| faults.extend((!holds).then_some(fault));
    let found: Vec<String> = causes.iter().map(|cause| id(cause)).collect();
    require(found == expected, format!("found {found:?}"));
    // A member that is still starting is no problem, but fails the check, too.
    let is_up = reports
        .iter()
        .all(|report| report["head"]["ready"] == report["head"]["replicas"]);
    require(
        code == if has_problem || !is_up { 8 } else { 0 },
        format!("exit code {code}"),
    );
    for text in case
        .expected("never")
        .into_iter()
        .chain(["the effect of its command is unknown", "--allow"])
    {
        require(!screen.contains(text), format!("untrue: {text}"));
    }
    let first = causes
        .first()
        .map_or_default(ToString::to_string)
        .replace(" --context prod", "");
    for text in case.expected("shows") {
        require(first.contains(text), format!("lacks: {text}"));
    }
    if let Some(cause) = causes.first().filter(|_| has_problem) {
        let end: String = cause["message"]
            .as_str()
            .unwrap()
            .split_once(' ')
            .unwrap()
            .1
            .to_owned();
        require(
            list.contains(&end),
            format!("the list has another cause: {list}"),
        );
    }
    for cause in &causes {
        let options = cause["options"].as_array().unwrap();
        require(
            cause["next"].is_string() || !options.is_empty(),
            format!("no remedy for {}", id(cause)),
        );
        for action in options.iter().filter_map(|one| one["action"].as_str()) {
            let is_circle = action.contains("`kubectl stateful status");
            require(!is_circle, format!("refers to itself: {action}"));
        }
        for command in options
            .iter()
            .map(|option| &option["command"])
            .chain([&cause["next"]])
            .filter_map(Value::as_str)
        {
            require(
                command.contains(" --context prod") && !command.contains("INVALID"),
                format!("unsafe: {command}"),
            );
        }
    }
    for reference in findings(reports).flat_map(|finding| finding["causedBy"].as_array().unwrap()) {
        require(
            found.contains(&id(reference)),
            format!("{} is no cause", id(reference)),
        );
    }
    faults
}

#[test]
#[expect(clippy::print_stdout, reason = "the table is the result of this test")]
fn the_right_cause_is_first_with_a_remedy_and_nothing_untrue() {
    let mut failed = 0;
    println!("{:48} {:72} RESULT", "CASE", "EXPECTED CAUSE");
    for case in Case::all() {
        let faults = faults(&case, &case.reports());
        failed += usize::from(!faults.is_empty());
        let result = if faults.is_empty() {
            "first, 0 untrue".to_owned()
        } else {
            faults.join("; ")
        };
        println!(
            "{:48} {:72} {result}",
            case.name,
            case.expected("cause").first().unwrap_or(&"healthy")
        );
    }
    assert_eq!(failed, 0);
}

#[test]
fn a_user_of_one_namespace_sees_the_causes_there_and_what_was_not_read() {
    let all = Case::all();
    for (name, cause, fact) in [
        (
            "minio-node-down",
            "pod-stuck-terminating pod/minio-1",
            "the state of its node is unknown",
        ),
        (
            "multi-attach-stale-attachment",
            "pod-pending pod/orders-0",
            "Multi-Attach",
        ),
        (
            "no-default-class",
            "pvc-pending persistentvolumeclaim/data-default-consul-server-0",
            "no storage class is set",
        ),
        (
            "pod-here-volume-there",
            "pod-pending pod/store-0",
            "NodeAffinity",
        ),
        (
            "host-name-label-is-an-address",
            "pod-pending pod/pg-0",
            "volume node affinity conflict",
        ),
        (
            "zookeeper-snapshots-filled-the-volumes",
            "pod-restarting pod/zk-0",
            "No space left",
        ),
    ] {
        let reports = all
            .iter()
            .find(|case| case.name == name)
            .unwrap()
            .within_namespace()
            .reports();
        let [first] = causes(&reports)[..] else {
            panic!("{name}: {:#?}", causes(&reports))
        };
        assert!(
            id(first) == cause && first.to_string().contains(fact),
            "{name}: {first:#}"
        );
        let not_read = findings(&reports)
            .find(|finding| finding["code"] == "not-read")
            .unwrap();
        assert!(
            not_read["message"]
                .as_str()
                .unwrap()
                .contains("PVs, StorageClasses, nodes"),
            "{name}: {not_read:#}"
        );
    }
}
