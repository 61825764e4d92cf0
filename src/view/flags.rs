//! The flags of suggested commands in JSON and YAML. A screen renders each command as it draws it,
//! but `Serialize` cannot be given the flags, so they are added beforehand.
//!
//! No pattern here has `..`, so that a new field cannot lose `--context` unnoticed.

use super::{drain, restart};
use crate::analyze::diff::{Prediction, SetDiff};
use crate::analyze::facts::{Head, Owner, Row, Safe};
use crate::analyze::report::{MergedFinding, Report};
use crate::model::{Command, Objection, Remedy};
use crate::phrase::{Flags, Text};
use crate::plan::{Phase, Plan, Step, Undo, UndoRules};
use crate::planner::drain::Departure;

/// A document with suggested commands, or a part of one.
pub trait AddFlags {
    /// Adds the flags to all its commands. The result is for printing, not for a journal.
    fn add_flags(&mut self, flags: &Flags);
}

impl AddFlags for Text {
    fn add_flags(&mut self, flags: &Flags) {
        *self = self.render(flags).into();
    }
}

impl AddFlags for Command {
    fn add_flags(&mut self, flags: &Flags) {
        self.flags = flags.clone();
    }
}

impl<T: AddFlags> AddFlags for Option<T> {
    fn add_flags(&mut self, flags: &Flags) {
        if let Some(part) = self {
            part.add_flags(flags);
        }
    }
}

impl<T: AddFlags> AddFlags for Box<T> {
    fn add_flags(&mut self, flags: &Flags) {
        self.as_mut().add_flags(flags);
    }
}

impl<T: AddFlags> AddFlags for Vec<T> {
    fn add_flags(&mut self, flags: &Flags) {
        for part in self {
            part.add_flags(flags);
        }
    }
}

impl AddFlags for Report {
    fn add_flags(&mut self, flags: &Flags) {
        let Self {
            head,
            rows,
            findings,
            orphaned_claims: _,
        } = self;
        head.add_flags(flags);
        rows.add_flags(flags);
        findings.add_flags(flags);
    }
}

impl AddFlags for Head {
    fn add_flags(&mut self, flags: &Flags) {
        let Self {
            owner,
            namespace: _,
            name: _,
            uid: _,
            database: _,
            replicas: _,
            ready: _,
            first_ordinal: _,
            pod_management: _,
            update_strategy: _,
            partition: _,
            max_unavailable: _,
            when_deleted: _,
            when_scaled: _,
            rollout: _,
            update_revision: _,
            engine: _,
            version: _,
            primaries: _,
            cluster: _,
            timeline: _,
            sync: _,
            sessions: _,
            service: _,
            poolers: _,
            classes: _,
            pinned_to_nodes: _,
            pdbs: _,
            unchecked: _,
            verdict: _,
        } = self;
        owner.add_flags(flags);
    }
}

impl AddFlags for Owner {
    fn add_flags(&mut self, flags: &Flags) {
        let Self {
            switch,
            title: _,
            by: _,
            instead: _,
            only_grows: _,
            reverts: _,
            is_gitops: _,
            // Not serialized.
            restart: _,
            volumes: _,
        } = self;
        switch.add_flags(flags);
    }
}

impl AddFlags for Row {
    fn add_flags(&mut self, flags: &Flags) {
        let Self {
            safe,
            ordinal: _,
            wanted: _,
            pod: _,
            state: _,
            role: _,
            shown_as: _,
            share: _,
            sync: _,
            lag: _,
            sessions: _,
            claims: _,
            node: _,
            zone: _,
            revision: _,
            restarts: _,
            ip: _,
            dns: _,
            position: _,
            timeline: _,
            // Not serialized.
            objections: _,
        } = self;
        match safe {
            Safe::No(blockers) | Safe::Unknown(blockers) => blockers.add_flags(flags),
            Safe::Yes => {}
        }
    }
}

impl AddFlags for Objection {
    fn add_flags(&mut self, flags: &Flags) {
        let Self {
            next,
            rule: _,
            reason: _,
            // Not serialized.
            kind: _,
            about: _,
            detail: _,
            requirement: _,
            fix: _,
            measure: _,
        } = self;
        next.add_flags(flags);
    }
}

impl AddFlags for MergedFinding {
    fn add_flags(&mut self, flags: &Flags) {
        let Self {
            variant: _,
            why,
            next,
            options,
            severity: _,
            code: _,
            subject: _,
            message: _,
            quotes: _,
            caused_by: _,
            // Not serialized.
            others: _,
            name: _,
            form: _,
        } = self;
        why.add_flags(flags);
        next.add_flags(flags);
        options.add_flags(flags);
    }
}

impl AddFlags for SetDiff {
    fn add_flags(&mut self, flags: &Flags) {
        let Self {
            findings,
            namespace: _,
            name: _,
            engine: _,
        } = self;
        findings.add_flags(flags);
    }
}

impl AddFlags for Prediction {
    fn add_flags(&mut self, flags: &Flags) {
        let Self {
            options,
            severity: _,
            code: _,
            subject: _,
            message: _,
            details: _,
        } = self;
        options.add_flags(flags);
    }
}

impl AddFlags for Remedy {
    fn add_flags(&mut self, flags: &Flags) {
        let Self {
            action,
            command,
            // Not serialized.
            brief: _,
        } = self;
        action.add_flags(flags);
        command.add_flags(flags);
    }
}

impl AddFlags for Plan {
    fn add_flags(&mut self, flags: &Flags) {
        let Self {
            notes,
            cleanup_notes,
            interim_notes,
            phases,
            format: _,
            id: _,
            origin: _,
            made_at: _,
            goal: _,
            workload: _,
            others: _,
            engine: _,
            container: _,
            probe_timeout: _,
            max_lag_bytes: _,
            accepted: _,
            unverified: _,
            volume: _,
            summary: _,
            caveats: _,
            confirmations: _,
            max_downtime: _,
            failed_at: _,
            unreachable: _,
            left_down: _,
            may_create_pod: _,
            claims: _,
            part_of: _,
            stopped: _,
        } = self;
        notes.add_flags(flags);
        cleanup_notes.add_flags(flags);
        interim_notes.add_flags(flags);
        phases.add_flags(flags);
    }
}

impl AddFlags for Phase {
    fn add_flags(&mut self, flags: &Flags) {
        let Self {
            steps,
            undo,
            invariants: _,
            invariants_after_resume: _,
            outage: _,
            is_batch: _,
            on_failure: _,
            on_interruption: _,
            must_be_watched: _,
            ends_pause: _,
            stage: _,
            pause: _,
        } = self;
        steps.add_flags(flags);
        undo.add_flags(flags);
    }
}

impl AddFlags for UndoRules {
    fn add_flags(&mut self, flags: &Flags) {
        let Self {
            notes,
            way_back,
            finally,
            requires: _,
            requires_if_finished: _,
            restores: _,
            risks: _,
            is_first: _,
            defers: _,
            barrier: _,
        } = self;
        notes.add_flags(flags);
        way_back.add_flags(flags);
        finally.add_flags(flags);
    }
}

impl AddFlags for Step {
    fn add_flags(&mut self, flags: &Flags) {
        let Self {
            undo,
            when: _,
            requires: _,
            effect: _,
            applied_when: _,
            ensures: _,
            timeout: _,
        } = self;
        match undo {
            Undo::Impossible { why } | Undo::PointOfNoReturn { why, by: _ } => why.add_flags(flags),
            Undo::Reverse(_) | Undo::NotNeeded { why: _ } => {}
        }
    }
}

impl AddFlags for restart::Outline {
    fn add_flags(&mut self, flags: &Flags) {
        let Self {
            actions,
            notes,
            headline: _,
            findings: _,
            accepted: _,
            cost: _,
        } = self;
        actions.add_flags(flags);
        notes.add_flags(flags);
    }
}

impl AddFlags for restart::Action {
    fn add_flags(&mut self, flags: &Flags) {
        let Self {
            plan,
            description: _,
        } = self;
        plan.add_flags(flags);
    }
}

impl AddFlags for drain::Outline {
    fn add_flags(&mut self, flags: &Flags) {
        let Self {
            databases,
            node: _,
            cluster: _,
            namespace: _,
            for_good: _,
        } = self;
        databases.add_flags(flags);
    }
}

impl AddFlags for drain::Database {
    fn add_flags(&mut self, flags: &Flags) {
        let Self {
            members,
            plans,
            namespace: _,
            name: _,
        } = self;
        members.add_flags(flags);
        plans.add_flags(flags);
    }
}

impl AddFlags for Departure {
    fn add_flags(&mut self, flags: &Flags) {
        let Self {
            objections,
            member: _,
            role: _,
            switchover: _,
            way: _,
            clients: _,
            accepted: _,
        } = self;
        objections.add_flags(flags);
    }
}
