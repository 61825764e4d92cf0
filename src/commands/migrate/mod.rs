//! `migrate`: moves a member and its volumes to another node. Volumes are copied while the member
//! runs, or reattached, also off a node that is down.

mod member;
mod migrations;

use std::time::Duration;

use k8s_openapi::api::core::v1::Node;

use super::Context;
use super::plan_input::{PlanArgs, find_member, find_workload, to_timeout};
use super::resize::{TemplateArgs, parse_volume_size};
use super::restart::RollingArgs;
use super::status::Size;
use crate::analyze::DEFAULT_MAX_LAG_BYTES;
use crate::cluster::{Cluster, Scope, parse_duration};
use crate::execute::Interrupt;
use crate::failure::{Failure, FailureKind};
use crate::model::{NodeName, PodName, WorkloadName, parse_ordinal};
use crate::phrase::{kubectl, text};
use crate::plan::{CopyOptions, RestartKind, StorageChange};
use crate::planner::{Migrate, Strategy};
pub(super) use member::Member;
pub(super) use migrations::{Migrations, SETTLE_TIME};

/// Arguments of `migrate`.
#[derive(Clone, Debug, clap::Args)]
#[command(after_help = "Examples:
  # Move db-2 with its volumes to another node
  kubectl stateful migrate db-2 -n shop

  # Copy all members of db to smaller volumes of another class
  kubectl stateful migrate db --storage-class fast --size 50Gi

  # Show the plan for moving db-2 to node-4
  kubectl stateful migrate db-2 --to node-4 --dry-run")]
pub struct Args {
    /// Member to migrate: name of its pod, or NAME/ORDINAL; with --storage-class or --size also a
    /// StatefulSet
    #[arg(value_name = "POD|NAME/ORDINAL")]
    member: String,
    /// StorageClass of the new volumes; the member stays on its node unless --to is given
    #[arg(long, value_name = "CLASS", conflicts_with = "strategy")]
    storage_class: Option<String>,
    /// Size of the new volumes, for example 50Gi; the data may fill 75% of a smaller one
    #[arg(long, value_name = "SIZE", value_parser = parse_volume_size, conflicts_with = "strategy")]
    size: Option<u64>,
    #[command(flatten)]
    template: TemplateArgs,
    /// Target node; if no volume is copied, the scheduler chooses, and this must be the only
    /// eligible node [default: a schedulable node with the fewest members of the StatefulSet]
    #[arg(long, value_name = "NODE")]
    to: Option<String>,
    /// How to move the volumes
    #[arg(
        long,
        value_enum,
        value_name = "auto|reattach|copy|offline|rebuild",
        default_value = "auto"
    )]
    strategy: Strategy,
    #[command(flatten)]
    copy: CopyArgs,
    #[command(flatten)]
    allow: super::AllowArgs,
    #[command(flatten)]
    pub(super) plan: PlanArgs,
}

/// The flags for copying volumes.
#[derive(Clone, Debug, clap::Args)]
pub(super) struct CopyArgs {
    /// Maximum time from the eviction until the member is scheduled on its new node; a migration
    /// that would take longer is not started, or is undone [default: 60s for a copy; none if
    /// clients do not need the member, and it can catch up]
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    max_downtime: Option<Duration>,
    /// How long to retry an eviction that a PodDisruptionBudget refuses [default: the pod's grace
    /// period plus 1m]
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    evict_timeout: Option<Duration>,
    /// Image of the pods that copy the volumes: needs sh, head, wc, chmod and mv [default: the
    /// image of the member]
    #[arg(long, value_name = "IMAGE")]
    helper_image: Option<String>,
    /// Limit the bandwidth of the copy, in bytes per second, for example 50MiB [default: no limit]
    #[arg(long, value_name = "SIZE", value_parser = super::status::parse_size)]
    bwlimit: Option<Size>,
    /// How much of the copy to verify while the member is down
    #[arg(
        long,
        value_enum,
        value_name = "incremental|full",
        default_value = "incremental"
    )]
    verify: Verify,
}

impl CopyArgs {
    pub(super) fn options(&self) -> CopyOptions {
        CopyOptions {
            max_downtime_seconds: self.max_downtime.map(|limit| limit.as_secs().max(1)),
            evict_timeout: self.evict_timeout.map(to_timeout),
            image: self.helper_image.clone(),
            bytes_per_second: self.bwlimit.map(|size| size.0),
            verify_all: self.verify == Verify::Full,
        }
    }
}

/// How much of the copy is verified while the member is down.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
enum Verify {
    /// Only the blocks that were not already verified while the member was running
    Incremental,
    /// Both volumes are read completely, whatever their file times are; the downtime then grows
    /// with the size of the volumes
    Full,
}

/// Migrates a member and its volumes.
///
/// # Errors
/// If the migration is refused, stops or fails.
pub async fn run(args: Args, context: &Context) -> Result<(), Failure> {
    let cluster = &Cluster::connect(&context.connect).await?;
    let mut migrations = Migrations {
        change: args.plan.change(context, cluster),
        input: args.plan.engine.plan_input(&WorkloadName::default()),
        criteria: args.plan.engine.criteria(DEFAULT_MAX_LAG_BYTES),
        request: args.request(),
    };
    let interrupt = &Interrupt::default();

    let changes_volumes = args.size.is_some() || args.storage_class.is_some();
    let found = async {
        let (name, pod) = find_target(&args.member, changes_volumes, context, cluster).await?;
        Ok::<_, Failure>((find_workload(&name, context, cluster).await?, pod))
    };
    let (workload, pod) = match Box::pin(found).await {
        Err(missing) if missing.kind == FailureKind::Usage => {
            return Err(as_node(&args.member, cluster).await.unwrap_or(missing));
        }
        found => found?,
    };

    let storage = if changes_volumes {
        Some(
            args.template
                .change(&workload, args.size, args.storage_class.clone())?,
        )
    } else {
        None
    };
    let Some(pod) = pod else {
        let Some(storage) = storage else {
            unreachable!("only a change of volumes accepts a StatefulSet");
        };
        return args.migrate_all(context, cluster, storage).await;
    };

    migrations.request = Migrate {
        volume: storage.map(|storage| storage.volume),
        may_stay: changes_volumes,
        ..args.request()
    };
    Box::pin(migrations.migrate(&workload, &pod, interrupt)).await
}

impl Args {
    fn request(&self) -> Migrate {
        Migrate {
            to: self.to.as_deref().map(parse_node),
            strategy: self.strategy,
            overrides: self.allow.overrides(),
            interactive: !self.plan.change.skips_confirmation(),
            copy: self.copy.options(),
            ..Migrate::default()
        }
    }

    /// Copies all members of a StatefulSet in the order of roles.
    async fn migrate_all(
        &self,
        context: &Context,
        cluster: &Cluster,
        storage: StorageChange,
    ) -> Result<(), Failure> {
        if self.to.is_some() {
            return Err(Failure::new(
                FailureKind::Usage,
                "--to needs one member: all members stay on their nodes",
            ));
        }

        let rolling = RollingArgs {
            max_lag: Size(DEFAULT_MAX_LAG_BYTES),
            step_timeout: None,
            plan: self.plan.clone(),
        };
        let storage = StorageChange {
            copy: self.request().copy,
            ..storage
        };
        rolling
            .change_storage(
                context,
                cluster,
                self.allow.overrides(),
                RestartKind::Migration,
                storage,
            )
            .await
    }
}

/// The failure for the name of a node; `None` unless the word is known to be one.
async fn as_node(word: &str, cluster: &Cluster) -> Option<Failure> {
    let node = parse_node(word);
    let drain = |flag| kubectl(&format!("stateful drain {{}}{flag}"), &[&node]);
    let nodes = cluster.names::<Node>(&Scope::All).await.ok()?;
    if !nodes.contains(&node.0) {
        return None;
    }
    Some(
        Failure::new(
            FailureKind::Usage,
            format!("{node} is a node, and `migrate` moves a member"),
        )
        .hint(text!("for a reboot: {}", drain("")))
        .hint(text!("to move all data off it: {}", drain(" --for-good"))),
    )
}

/// Finds the StatefulSet that a word names, and the member unless it names all of them.
pub(super) async fn find_target(
    word: &str,
    accepts_all: bool,
    context: &Context,
    cluster: &Cluster,
) -> Result<(WorkloadName, Option<PodName>), Failure> {
    let has_ordinal = word
        .rsplit_once('/')
        .is_some_and(|(kind, end)| kind.starts_with("pod") || parse_ordinal(end).is_some());
    if accepts_all && !has_ordinal {
        let (name, pod) = find_member(word, context, cluster).await?;
        // A name like `db-3` that is not found may be a member that was removed, and still has old
        // volumes.
        if parse_member(word).is_err() || find_workload(&name, context, cluster).await.is_ok() {
            return Ok((name, pod));
        }
    }
    let (name, ordinal) = parse_member(word)?;
    Ok((name.clone(), Some(PodName(format!("{name}-{ordinal}")))))
}

pub(super) fn parse_node(word: &str) -> NodeName {
    word.strip_prefix("node/").unwrap_or(word).into()
}

/// Parses the name of a member.
pub(super) fn parse_member(word: &str) -> Result<(WorkloadName, u32), Failure> {
    let plain = ["pod/", "pods/", "sts/", "statefulset/"]
        .iter()
        .find_map(|kind| word.strip_prefix(kind))
        .unwrap_or(word);
    let parts = plain.rsplit_once('/').or_else(|| plain.rsplit_once('-'));
    if let Some((name, ordinal)) = parts
        && let Some(ordinal) = parse_ordinal(ordinal)
        && !name.is_empty()
    {
        return Ok((WorkloadName(name.to_owned()), ordinal));
    }

    let message = format!("`{word}` is not a pod of a StatefulSet");
    Err(Failure::new(FailureKind::Usage, message)
        .unknown_name(word)
        .hint(
            "pass the name of a pod, such as db-2, or a StatefulSet and an ordinal, such as db/2",
        ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_is_specified_by_pod_or_by_statefulset_and_ordinal() {
        for word in ["db-2", "pod/db-2", "db/2", "sts/db/2", "statefulset/db/2"] {
            let (name, ordinal) =
                parse_member(word).unwrap_or_else(|error| panic!("{word}: {error:?}"));
            assert_eq!((name.as_str(), ordinal), ("db", 2), "{word}");
        }
        assert_eq!(
            parse_member("my-db-10")
                .map(|(name, ordinal)| (name.0, ordinal))
                .ok(),
            Some(("my-db".to_owned(), 10))
        );
        for word in ["db", "db-", "-2", "db-02", "db/x", ""] {
            assert!(parse_member(word).is_err(), "{word}");
        }
    }
}
