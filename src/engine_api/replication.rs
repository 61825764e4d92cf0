//! The frame of a switchover and of a failover: all members respond, and then the engine plans with
//! their states.

use super::answer::stdout_of;
use super::probed::{ProbedPod, ProbedPods};
use super::{
    FailedPrimary, MemberServer, ProbeAnswers, Promotion, PromotionRequest, RepairRequest,
};
use crate::model::{Objection, Rule};
use crate::phrase::{Text, few, text};

/// The state of a server that can be promoted.
pub(crate) trait Replication: Sized {
    /// See [`ProbedPod::details`].
    type Details;

    /// Parses the answers of all pods.
    fn read_pods<'a>(answers: &ProbeAnswers<'a>) -> ProbedPods<'a, Self, Self::Details>;

    /// Names the program that has reported this state, for an objection.
    fn reporter(pod: &str) -> String {
        pod.to_owned()
    }
}

/// A member, and the state of its server.
pub(crate) type Responding<'a, S> = (&'a MemberServer, &'a S);

/// The members of a switchover.
pub(crate) struct Switchover<'a, S: Replication> {
    pub(crate) request: &'a PromotionRequest<'a>,
    pub(crate) answers: &'a ProbeAnswers<'a>,
    pub(crate) probed_pods: &'a ProbedPods<'a, S, S::Details>,
    /// The old primary, whose state is `primary`.
    pub(crate) from: &'a MemberServer,
    pub(crate) primary: &'a S,
    pub(crate) candidate: &'a S,
    pub(crate) siblings: Vec<Responding<'a, S>>,
}

/// The members that remain without a failed primary.
pub(crate) struct Failover<'a, S: Replication> {
    pub(crate) request: &'a PromotionRequest<'a>,
    pub(crate) answers: &'a ProbeAnswers<'a>,
    pub(crate) probed_pods: &'a ProbedPods<'a, S, S::Details>,
    pub(crate) failed_primary: &'a FailedPrimary,
    pub(crate) candidate: &'a S,
    pub(crate) siblings: Vec<Responding<'a, S>>,
}

/// Calls `plan` with the states of all members, or refuses if one does not respond.
pub(crate) fn with_primary<S: Replication, Details: Default>(
    answers: &ProbeAnswers<'_>,
    request: &PromotionRequest<'_>,
    from: &MemberServer,
    plan: impl FnOnce(&Switchover<'_, S>) -> Promotion<Details>,
) -> Promotion<Details> {
    let probed_pods = S::read_pods(answers);
    match Switchover::read(answers, request, &probed_pods, from) {
        Ok(switchover) => plan(&switchover),
        Err(objection) => Promotion::refused(vec![objection]),
    }
}

/// Calls `plan` with the states of the remaining members, or refuses if one does not respond.
pub(crate) fn without_primary<S: Replication, Details: Default>(
    answers: &ProbeAnswers<'_>,
    request: &PromotionRequest<'_>,
    failed: &FailedPrimary,
    plan: impl FnOnce(&Failover<'_, S>) -> Promotion<Details>,
) -> Promotion<Details> {
    let probed_pods = S::read_pods(answers);
    match Failover::read(answers, request, &probed_pods, failed) {
        Ok(failover) => plan(&failover),
        Err(objection) => Promotion::refused(vec![objection]),
    }
}

fn responding<'a, S: Replication>(
    probed_pods: &'a ProbedPods<'_, S, S::Details>,
    member: &'a MemberServer,
) -> Result<Responding<'a, S>, Objection> {
    let pod = &member.pod.name;
    let unresponsive =
        |why| Rule::Unresponsive.unknown(format!("{} does not respond: {why}", S::reporter(pod)));
    Ok((member, probed_pods.answer_of(pod).map_err(unresponsive)?))
}

impl<'a, S: Replication> Switchover<'a, S> {
    pub(crate) fn read(
        answers: &'a ProbeAnswers<'a>,
        request: &'a PromotionRequest<'a>,
        probed_pods: &'a ProbedPods<'a, S, S::Details>,
        from: &'a MemberServer,
    ) -> Result<Self, Objection> {
        let read = |member| responding(probed_pods, member);
        let (_, primary) = read(from)?;
        let (_, candidate) = read(&request.candidate)?;
        let siblings = request
            .siblings
            .iter()
            .map(read)
            .collect::<Result<_, _>>()?;
        Ok(Self {
            request,
            answers,
            probed_pods,
            from,
            primary,
            candidate,
            siblings,
        })
    }

    /// The old primary, then its replicas.
    pub(crate) fn members(&self) -> impl Iterator<Item = Responding<'a, S>> + Clone {
        std::iter::once((self.from, self.primary)).chain(self.replicas())
    }

    /// The candidate, then its siblings.
    pub(crate) fn replicas(&self) -> impl Iterator<Item = Responding<'a, S>> + Clone {
        std::iter::once((&self.request.candidate, self.candidate))
            .chain(self.siblings.iter().copied())
    }

    /// The replicas of the new primary: the old one, then the siblings.
    pub(crate) fn future_replicas(&self) -> impl Iterator<Item = &'a MemberServer> {
        std::iter::once(self.from).chain(&self.request.siblings)
    }

    pub(crate) fn probed_pod(
        &self,
        member: &MemberServer,
    ) -> Option<&'a ProbedPod<'a, S, S::Details>> {
        self.probed_pods.named(&member.pod.name)
    }
}

impl<'a, S: Replication> Failover<'a, S> {
    pub(crate) fn read(
        answers: &'a ProbeAnswers<'a>,
        request: &'a PromotionRequest<'a>,
        probed_pods: &'a ProbedPods<'a, S, S::Details>,
        failed_primary: &'a FailedPrimary,
    ) -> Result<Self, Objection> {
        let read = |member| {
            responding(probed_pods, member)
                .map_err(|objection| objection.requirement("all remaining members must respond"))
        };
        let (_, candidate) = read(&request.candidate)?;
        let siblings = request
            .siblings
            .iter()
            .map(read)
            .collect::<Result<_, _>>()?;
        Ok(Self {
            request,
            answers,
            probed_pods,
            failed_primary,
            candidate,
            siblings,
        })
    }

    pub(crate) fn candidate_name(&self) -> &'a str {
        &self.request.candidate.pod.name
    }

    /// The candidate, then its siblings.
    pub(crate) fn members(&self) -> impl Iterator<Item = Responding<'a, S>> + Clone {
        std::iter::once((&self.request.candidate, self.candidate))
            .chain(self.siblings.iter().copied())
    }

    pub(crate) fn probed_pod(
        &self,
        member: &MemberServer,
    ) -> Option<&'a ProbedPod<'a, S, S::Details>> {
        self.probed_pods.named(&member.pod.name)
    }

    /// The output of the probe that has measured the data loss in the failed primary's container,
    /// or why there is none.
    pub(crate) fn measured_loss(&self, probe: &str) -> Result<&'a str, String> {
        let failed = self.failed_primary;
        match self.probed_pods.named(failed.pod.as_str()) {
            Some(probed) if failed.server.is_some() => {
                stdout_of(self.answers.outputs, probed.pod, probe)
            }
            Some(_) | None => Err(failed.why_unmeasurable()),
        }
    }
}

/// Refuses the candidate of a failover, because its sibling `other` has more data.
pub(crate) fn not_most_advanced(other: &str, reason: String) -> Objection {
    Rule::Lag
        .permanent(reason)
        .requirement("the most advanced replica must be promoted")
        .fix(format!("use --to {other}"))
}

/// The note on the replicas whose login could not be tested, if there are any.
pub(crate) fn describe_untested_logins(replicas: &[&str]) -> Option<Text> {
    if replicas.is_empty() {
        return None;
    }
    Some(text!(
        "not checked: a new replication login of {}",
        few(replicas)
    ))
}

/// Refuses a candidate that the other members could not find again after its restart.
pub(crate) fn check_dns_name(candidate: &MemberServer) -> Option<Objection> {
    if candidate.host.is_some() {
        return None;
    }
    let name = &candidate.pod.name;
    Some(
        Rule::Clients
            .permanent(format!("{name} has no DNS name in the governing Service"))
            .requirement("the other members need a stable DNS name to connect to it")
            .fix(format!(
                "the Service in spec.serviceName must exist and select {name}; if {name} is not \
                 ready, set publishNotReadyAddresses there"
            )),
    )
}

impl RepairRequest<'_> {
    /// The states of the primary and of the replicas, if all respond.
    pub(crate) fn read_all<'a, S: Replication>(
        &'a self,
        probed_pods: &'a ProbedPods<'_, S, S::Details>,
    ) -> Option<(&'a S, Vec<Responding<'a, S>>)> {
        let read = |member| responding(probed_pods, member).ok();
        Some((
            read(&self.primary)?.1,
            self.replicas.iter().map(read).collect::<Option<_>>()?,
        ))
    }
}
