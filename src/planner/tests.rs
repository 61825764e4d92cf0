//! What the tests of the planner share.

use super::Situation;
use crate::analyze::tests::build::TestCluster;

impl TestCluster {
    pub(crate) fn situation(&self) -> Situation<'_> {
        Situation {
            snapshot: &self.snapshot,
            workload: &self.snapshot.workloads[0],
            sets: vec![(&self.snapshot.workloads[0], self.facts().head)],
            database: self.facts(),
            routes: crate::analyze::facts::route::Routes::default(),
            nodes: crate::analyze::facts::NodeIndex::new(&self.snapshot),
            topology: self.topology.clone(),
            engine: crate::engines::by_name("postgres").expect("PostgreSQL"),
            container: None,
            max_lag_bytes: 16 << 20,
        }
    }
}
