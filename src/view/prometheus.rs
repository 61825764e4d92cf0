//! Reports in the text format of Prometheus. A value that is unknown has no sample.

use std::collections::BTreeMap;
use std::fmt::{Display, Write as _};
use std::time::Duration;

use itertools::Itertools;
use jiff::Timestamp;

use super::text;
use crate::analyze::facts::outside::DeploymentReport;
use crate::analyze::facts::{Row, Safe};
use crate::analyze::report::Report;

/// The name of a gauge without its prefix, and its help.
type Gauge = (&'static str, &'static str);

const TIME: Gauge = ("status_timestamp_seconds", "When the cluster was read.");
const HEALTHY: Gauge = ("healthy", "Whether the database passes status --check.");
const DESIRED: Gauge = (
    "members_desired",
    "Replicas of the StatefulSets of the database.",
);
const READY: Gauge = ("members_ready", "Members whose pod is ready.");
const FINDING: Gauge = (
    "finding",
    "A finding that is not the consequence of another one.",
);
const DEPLOYMENT: Gauge = (
    "deployment_at_risk",
    "Whether a Deployment may run two database servers on one PVC.",
);
const ROLE: Gauge = ("member_role", "The role that a member reports.");
const SAFE: Gauge = (
    "member_safe_to_stop",
    "Whether a member is known to be safe to stop.",
);
const LAG_BYTES: Gauge = ("member_lag_bytes", "Replication lag in bytes.");
const LAG_SECONDS: Gauge = ("member_lag_seconds", "Replication lag in seconds.");

/// The values of each gauge by their labels: the format allows neither a gauge nor a sample twice.
#[derive(Default)]
struct Samples(BTreeMap<Gauge, BTreeMap<String, String>>);

impl Samples {
    fn add(&mut self, gauge: Gauge, labels: &[(&str, &str)], value: Option<impl Display>) {
        let Some(value) = value else { return };
        let escape = |label: &str| text::clean(label).replace('\\', r"\\").replace('"', "\\\"");
        let labels = labels
            .iter()
            .map(|(name, label)| format!("{name}=\"{}\"", escape(label)))
            .join(",");
        let labels = if labels.is_empty() {
            labels
        } else {
            format!("{{{labels}}}")
        };
        self.0
            .entry(gauge)
            .or_default()
            .insert(labels, value.to_string());
    }

    fn add_database(&mut self, report: &Report) {
        let labels = [
            ("namespace", report.head.namespace.as_str()),
            ("name", report.head.name.as_str()),
        ];
        self.add(HEALTHY, &labels, Some(u8::from(report.doubt().is_none())));
        self.add(DESIRED, &labels, Some(report.head.replicas));
        self.add(READY, &labels, report.head.ready);
        for finding in report.causes() {
            let (code, severity) = (
                finding.code.to_string(),
                <&str>::from(finding.severity).to_lowercase(),
            );
            self.add(
                FINDING,
                &[labels, [("code", &code), ("severity", &severity)]].concat(),
                Some(1),
            );
        }
        for row in &report.rows {
            self.add_member(
                &[&labels[..], &[("member", row.pod.as_str())]].concat(),
                row,
            );
        }
    }

    fn add_member(&mut self, labels: &[(&str, &str)], row: &Row) {
        self.add(SAFE, labels, Some(u8::from(row.safe == Safe::Yes)));
        if let Some(role) = row.role.value() {
            self.add(ROLE, &[labels, &[("role", role.word())]].concat(), Some(1));
        }
        if let Some(lag) = &row.lag {
            self.add(LAG_BYTES, labels, lag.bytes.value());
            self.add(
                LAG_SECONDS,
                labels,
                lag.delay_ms
                    .value()
                    .map(|delay| Duration::from_millis(*delay).as_secs_f64()),
            );
        }
    }
}

/// Writes the gauges of each database.
pub fn metrics(
    reports: &[Report],
    deployments: &[DeploymentReport],
    taken_at: Timestamp,
) -> String {
    let mut samples = Samples::default();
    samples.add(TIME, &[], Some(taken_at.as_second()));
    for sets in Report::by_database(reports) {
        samples.add_database(&Report::of_database(sets));
    }
    for deployment in deployments {
        let labels = [
            ("namespace", deployment.namespace.as_str()),
            ("name", deployment.name.as_str()),
        ];
        samples.add(DEPLOYMENT, &labels, Some(u8::from(deployment.at_risk)));
    }
    let mut out = String::new();
    for ((name, help), values) in samples.0 {
        _ = writeln!(
            out,
            "# HELP stateful_{name} {help}\n# TYPE stateful_{name} gauge"
        );
        for (labels, value) in values {
            _ = writeln!(out, "stateful_{name}{labels} {value}");
        }
    }
    out
}
