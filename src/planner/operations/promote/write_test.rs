//! The test of a write after a promotion.

use super::{Planning, election};
use crate::analyze::facts::poolers::proxy;
use crate::engine_api::MemberServer;
use crate::model::{Pod, Recipient};
use crate::plan::Step;
use crate::planner::Situation;
use crate::planner::parts::clients::ClientRouting;

impl ClientRouting {
    /// The step of `--verify-write`: it runs in the new primary, and connects as clients do.
    pub(super) fn write_test(
        &self,
        planning: &Planning<'_>,
        primary: &MemberServer,
    ) -> Option<Step> {
        if !planning.request.verify_write {
            return None;
        }
        let situation = planning.situation;
        let test_write = situation.engine.promotion_methods().test_write?;

        let service = self.service_for_login(situation);
        let host = match &service {
            Some(service) => service.host(),
            None => primary.host.as_deref().unwrap_or(&primary.pod.name),
        };
        Some(situation.with_answers(|answers| test_write(answers, primary, host)))
    }

    /// The Service of the clients, if the password of the superuser may be sent through it.
    fn service_for_login(&self, situation: &Situation<'_>) -> Option<Recipient> {
        let snapshot = situation.snapshot;
        if election::is_needed(situation)
            && let Some(proxy) = proxy(snapshot, situation.workload)
        {
            return Some(proxy);
        }

        let name = self.service.as_ref()?;
        let namespace = &situation.workload.meta.namespace;
        let service = snapshot
            .services
            .iter()
            .find(|service| service.meta.namespace == *namespace && service.meta.name == *name)?;
        let sets = snapshot.database_of(situation.workload);
        let members = snapshot.pods_of(&sets);
        let is_member = |pod: &Pod| members.iter().any(|member| member.meta.uid == pod.meta.uid);
        Recipient::service(snapshot, service, is_member)
    }
}
