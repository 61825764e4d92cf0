//! WAL that inactive replication slots retain.

use std::collections::BTreeMap;

use itertools::Itertools;

use crate::analyze::facts::context::DatabaseContext;
use crate::model::{Code, Finding, PodName, Request, Role, Severity, Slot, Topology};
use crate::phrase;

/// An inactive slot that retains this many bytes is about to fill a volume of usual size.
const CRITICAL_BYTES: u64 = 10 << 30;

/// Minimum size at which a slot on a replica is reported: a failover manager maintains such slots
/// itself.
const ON_REPLICA_BYTES: u64 = 1 << 30;

/// Size of a WAL segment. A server retains that much even without a slot.
const SEGMENT_BYTES: u64 = 16 << 20;

/// The limit on the WAL that an inactive slot retains.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum WalRetention {
    /// No limit: WAL grows until the volume is full.
    Unlimited,
    /// `max_slot_wal_keep_size`, at which the slot is invalidated.
    Limited,
}

impl WalRetention {
    fn of(slot: &Slot) -> Self {
        if slot.spare_bytes.is_some() {
            Self::Limited
        } else {
            Self::Unlimited
        }
    }

    fn why(self, slots: &[&Slot]) -> String {
        match self {
            Self::Unlimited => "WAL accumulates until the volume is full".to_owned(),
            Self::Limited => {
                let spare = slots
                    .iter()
                    .filter_map(|slot| slot.spare_bytes)
                    .min()
                    .unwrap_or_default();
                let spare = phrase::bytes(spare);
                format!(
                    "after {spare} more WAL the slot is invalidated and its replica or subscriber \
                     must be re-cloned"
                )
            }
        }
    }
}

/// Reports inactive slots, one finding for each member.
pub(crate) fn find(
    database: &DatabaseContext<'_>,
    topology: &Topology,
    findings: &mut Vec<Finding>,
) {
    let mut retained: BTreeMap<(&PodName, Severity, WalRetention), Vec<&Slot>> = BTreeMap::new();
    for slot in topology
        .slots
        .iter()
        .filter(|slot| !slot.active && is_reportable(topology, slot))
    {
        if slot.is_of_rebuild && topology.primaries().any(|primary| primary.pod == slot.pod) {
            findings.push(left_by_rebuild(database, slot));
        } else if slot.state.as_deref() == Some("lost") {
            findings.push(invalidated_finding(slot));
        } else {
            retained
                .entry((&slot.pod, severity(slot), WalRetention::of(slot)))
                .or_default()
                .push(slot);
        }
    }
    for ((pod, severity, retention), slots) in retained {
        findings.push(retaining_finding(severity, pod, &slots).why(retention.why(&slots)));
    }
}

fn is_reportable(topology: &Topology, slot: &Slot) -> bool {
    let role = topology.member(&slot.pod).map(|member| member.role.value());
    let on_replica = role.is_some_and(|role| role == Some(&Role::Replica));
    role.is_some() && (!on_replica || slot.retained_bytes.unwrap_or(0) >= ON_REPLICA_BYTES)
}

fn severity(slot: &Slot) -> Severity {
    match slot.retained_bytes {
        Some(retained)
            if retained >= CRITICAL_BYTES && WalRetention::of(slot) == WalRetention::Unlimited =>
        {
            Severity::Critical
        }
        Some(retained) if retained < SEGMENT_BYTES => Severity::Note,
        Some(_) | None => Severity::Warning,
    }
}

fn left_by_rebuild(database: &DatabaseContext<'_>, slot: &Slot) -> Finding {
    let set = database.first();
    let repair = set.plugin(Request::Promote {
        database: set.workload.name(),
        to: Some(slot.pod.clone()),
    });
    retaining_finding(severity(slot).min(Severity::Warning), &slot.pod, &[slot])
        .why("a rebuild has created it, and has not reached its end")
        .option("drop it with a repair of replication", repair)
}

fn invalidated_finding(slot: &Slot) -> Finding {
    let predicate = format!(
        "has {} {}, which was invalidated (wal_status lost)",
        kind(slot),
        slot.name
    );
    Finding::new(Severity::Warning, Code::SlotInactive, &slot.pod, predicate)
        .why("its replica or subscriber must be re-cloned")
}

fn retaining_finding(severity: Severity, pod: &PodName, slots: &[&Slot]) -> Finding {
    let finding = |predicate: &str| Finding::new(severity, Code::SlotInactive, pod, predicate);
    let amount = |slot: &Slot| slot.retained_bytes.map(phrase::bytes);
    if let [slot] = slots {
        let retained = amount(slot).map_or_else(
            || "an unknown amount of WAL".to_owned(),
            |bytes| format!("{bytes} of WAL"),
        );
        return finding(&format!(
            "retains {retained} for inactive {} {}",
            kind(slot),
            slot.name
        ));
    }
    let named = |slot: &&Slot| {
        format!(
            "{} {} ({})",
            kind(slot),
            slot.name,
            amount(slot).unwrap_or_else(|| "unknown".to_owned())
        )
    };
    finding("retains WAL for inactive slots")
        .evidence(phrase::list(&slots.iter().map(named).collect_vec()))
}

fn kind(slot: &Slot) -> &'static str {
    if slot.logical {
        "logical replication slot"
    } else {
        "replication slot"
    }
}
