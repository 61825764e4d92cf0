//! Finds the files that a mover without root cannot copy, before anything is changed.

use std::time::Duration;

use k8s_openapi::api::apps::v1::StatefulSet;
use serde_json::Value;

use super::Migration;
use super::pods::runs_as_member;
use crate::cluster::{ClusterError, Stored};
use crate::execute::effects::pod_template::{self, Origin};
use crate::execute::effects::{elements, statefulset};
use crate::model::{Answer, Obstacle, Rule, Script, Verdict};
use crate::mover::request::TakeOwnership;
use crate::phrase::{Quote, Text, kubectl, list, name_or_quote, text};
use crate::plan::Relocation;

/// The annotation of a StatefulSet that lets the copy give all files to the user of the member.
const TAKE_OWNERSHIP_ANNOTATION: &str = "kubectl-stateful.io/take-ownership";

/// Timeout for searching one mount.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(45);

/// Prints examples of the files of other users and groups: `unreadable PATH`, and `foreign PATH`
/// for those that are not [`TakeOwnership::MountPoints`]. The arguments are the first ones of
/// `find`. Its exit code is ignored in the search, because a running server deletes files.
const SEARCH: &str = r#"user=$(id -u) || exit
[ "$user" != 0 ] || exit 0
find -H "$1" -maxdepth 0 -user "$user" -exec sh -c : {} + && head -n 1 </dev/null || exit
set -- "$@" ! -type s '(' ! -user "$user" -o
for group in $(id -G); do set -- "$@" ! -group "$group"; done
set -- "$@" ')'
find -H "$@" '(' -type f -o -type d ')' -exec sh -c '
  for f; do [ -r "$f" ] || [ ! -e "$f" ] || echo "unreadable $f"; done' sh {} + | head -n 3
find -H "$@" ! '(' -user 0 '(' -type d -o -type f -size 0 ')' ')' -print | head -n 3 |
  while IFS= read -r f; do echo "foreign $f"; done"#;

/// Which files of other users the copy may give to the user of the member.
pub(super) fn take_ownership(set: &Stored<StatefulSet>) -> TakeOwnership {
    if set.annotation(TAKE_OWNERSHIP_ANNOTATION) == Some("true") {
        TakeOwnership::All
    } else {
        TakeOwnership::MountPoints
    }
}

/// The note for a copy without root of a volume that the member's `pod` mounts with a `subPath`.
pub(in crate::execute) fn sub_path_note(pod: &Value, relocation: &Relocation) -> Option<Text> {
    let origin = Origin {
        set: &Value::Null,
        admitted: Some(pod),
    };
    let spec = origin.spec();
    let database = pod_template::container(spec, relocation.container.as_str()).ok()?;
    let is_copied = |mount: &Value| {
        relocation
            .claims
            .iter()
            .any(|relocated| mount["name"] == relocated.template)
    };
    let copies_sub_path = elements(&spec["containers"])
        .chain(elements(&spec["initContainers"]))
        .flat_map(|container| elements(&container["volumeMounts"]))
        .any(|mount| is_copied(mount) && has_sub_path(mount));
    if !copies_sub_path || !runs_as_member(origin, database) {
        return None;
    }
    Some(
        "the copy runs without root: a subPath directory of root keeps its mode, and gets the user \
         of the member as its owner"
            .into(),
    )
}

impl Migration<'_> {
    /// Checks in the running member that the movers can read its files and set their owners. With a
    /// `subPath`, the rest of the volume is not visible there.
    pub(in crate::execute) async fn check_owners(&self) -> Result<Verdict, ClusterError> {
        if self.relocation.empty {
            return Ok(Verdict::Passes);
        }
        let set = statefulset::read(self.cluster, self.workload).await?;
        let member = self.member_pod().await?;
        let origin = Origin {
            set: set.json(),
            admitted: member.as_ref().map(Stored::json),
        };
        let container = pod_template::container(origin.spec(), self.relocation.container.as_str())
            .map_err(ClusterError::Malformed)?;
        if !runs_as_member(origin, container) {
            return Ok(Verdict::Passes);
        }

        if member.as_ref().is_none_or(|pod| pod.node().is_none()) {
            let why = "the owners of the files are unknown: no pod runs with them";
            return Ok(Verdict::unknown(why));
        }

        let mut verdict = Verdict::Passes;
        let mut found = String::new();
        for relocated in &self.relocation.claims {
            match self.search_volume(container, &relocated.template).await {
                Ok(lines) => found.push_str(&lines),
                Err(why) => {
                    verdict = verdict.and(Verdict::unknown(format!(
                        "the owners of the files on pvc/{} are unknown: {why}",
                        relocated.claim.name
                    )));
                }
            }
        }
        Ok(self.judge_owners(&found, take_ownership(&set)).and(verdict))
    }

    /// Runs [`SEARCH`] on each mount of a volume.
    async fn search_volume(&self, container: &Value, volume: &str) -> Result<String, String> {
        let mounts: Vec<&Value> = elements(&container["volumeMounts"])
            .filter(|mount| mount["name"] == volume)
            .collect();
        if mounts.is_empty() {
            return Err(format!(
                "container {} does not mount it",
                self.relocation.container
            ));
        }

        let mut found = String::new();
        for mount in mounts {
            let argv = search_command(container, mount);
            let member = self.relocation.member.clone();
            let answer = self.run_in(member, argv, SEARCH_TIMEOUT).await;
            if let Some(obstacle) = Obstacle::of(&answer, &self.relocation.container) {
                return Err(obstacle.to_string());
            }
            match answer {
                Answer::Ended {
                    exit_code: 0,
                    stdout,
                    ..
                } => found.push_str(&stdout),
                Answer::Ended { stderr, .. } => return Err(Quote::from(stderr).to_string()),
                Answer::Failed(why) => return Err(why),
            }
        }
        Ok(found)
    }

    /// Judges the output of [`SEARCH`].
    fn judge_owners(&self, found: &str, ownership: TakeOwnership) -> Verdict {
        let member = &self.relocation.member;
        let requirement = "with runAsNonRoot, the files must belong to the user of the member";
        let mut reasons = Vec::new();
        let mut fixes = Vec::new();

        let unreadable = paths(found, "unreadable ");
        if !unreadable.is_empty() {
            reasons.push(format!(
                "{member} cannot read some files, such as {}",
                list(&unreadable)
            ));
            fixes.push(text!(
                "delete the unreadable files, or let their owner make them readable"
            ));
        }

        let foreign = paths(found, "foreign ");
        if !foreign.is_empty() && ownership == TakeOwnership::MountPoints {
            reasons.push(format!(
                "{member} has files of another user or group, such as {}",
                list(&foreign)
            ));
            let annotate = kubectl(
                "annotate statefulset {} -n {} --overwrite {}=true",
                &[
                    &self.workload.name,
                    &self.workload.namespace,
                    &TAKE_OWNERSHIP_ANNOTATION,
                ],
            );
            fixes.push(text!(
                "give all copied files to the user of {member}: {}",
                annotate
            ));
        }

        if reasons.is_empty() {
            return Verdict::Passes;
        }
        Verdict::Fails(
            Rule::Unsupported
                .permanent(reasons.join("; "))
                .requirement(requirement)
                .fix(Text::join(&fixes, "; ")),
        )
    }
}

fn paths(found: &str, prefix: &str) -> Vec<String> {
    found
        .lines()
        .filter_map(|line| line.strip_prefix(prefix))
        .map(name_or_quote)
        .collect()
}

/// The command that searches one mount, without the mounts inside it.
fn search_command(container: &Value, mount: &Value) -> Vec<String> {
    let root = mount_path(mount);
    let mut skipped: Vec<String> = elements(&container["volumeMounts"])
        .map(mount_path)
        .filter(|path| *path != root)
        .collect();

    let mut arguments = vec![root.as_str(), "-xdev"];
    // The mover creates neither the root directory of a volume nor its `lost+found`.
    if !has_sub_path(mount) {
        arguments.extend(["-mindepth", "1"]);
        skipped.push(format!("{root}/lost+found"));
    }
    for path in &skipped {
        arguments.extend(["-path", path.as_str(), "-prune", "-o"]);
    }
    Script::argv(SEARCH, &arguments)
}

fn has_sub_path(mount: &Value) -> bool {
    !mount["subPath"].is_null() || !mount["subPathExpr"].is_null()
}

fn mount_path(mount: &Value) -> String {
    let path = mount["mountPath"].as_str().unwrap_or_default();
    format!("/{}", path.trim_matches('/'))
}
