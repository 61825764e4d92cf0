//! The pods of a database, each with the state that an engine has parsed from its probes.

use std::ops::{Deref, DerefMut};

use super::answer::common_value;
use crate::model::{Known, Pod, PodName, ProbeOutput, Topology, Verdict};

/// A pod and the state of its server.
pub(crate) struct ProbedPod<'a, S, D = ()> {
    pub(crate) pod: &'a Pod,
    /// The state, or why it is unknown.
    pub(crate) server: Result<S, String>,
    /// What other probes have found. They may succeed although the server does not respond.
    pub(crate) details: D,
}

impl<'a, S, D> ProbedPod<'a, S, D> {
    pub(crate) fn name(&self) -> &'a str {
        &self.pod.meta.name
    }

    /// Whether a host name or address is this pod's.
    pub(crate) fn is_host(&self, host: &str) -> bool {
        self.pod.is_host(host)
    }

    /// The server, if it has responded.
    pub(crate) fn server(&self) -> Option<&S> {
        self.server.as_ref().ok()
    }

    /// The server, or why it has not responded.
    pub(crate) fn answer(&self) -> Result<&S, String> {
        self.server.as_ref().map_err(Clone::clone)
    }
}

/// All pods, in the order of StatefulSets and ordinals. An engine parses them once for each call
/// into it.
pub(crate) struct ProbedPods<'a, S, D = ()>(Vec<ProbedPod<'a, S, D>>);

/// Parses the state of each pod's server with `read`.
pub(crate) fn parse<'a, 'o, S>(
    pods: &[&'a Pod],
    outputs: &[&'o ProbeOutput],
    read: impl Fn(&[&'o ProbeOutput], &Pod) -> Result<S, String>,
) -> ProbedPods<'a, S> {
    ProbedPods(
        pods.iter()
            .map(|pod| ProbedPod {
                pod,
                server: read(outputs, pod),
                details: (),
            })
            .collect(),
    )
}

impl<'a, S> ProbedPods<'a, S> {
    pub(crate) fn with_details<D>(self, read: impl Fn(&Pod) -> D) -> ProbedPods<'a, S, D> {
        let add = |ProbedPod {
                       pod,
                       server,
                       details: (),
                   }| ProbedPod {
            pod,
            server,
            details: read(pod),
        };
        ProbedPods(self.0.into_iter().map(add).collect())
    }
}

impl<'a, S, D> ProbedPods<'a, S, D> {
    pub(crate) fn named(&self, pod: &str) -> Option<&ProbedPod<'a, S, D>> {
        self.iter().find(|probed| probed.name() == pod)
    }

    pub(crate) fn except(&self, pod: &str) -> impl Iterator<Item = &ProbedPod<'a, S, D>> {
        self.iter().filter(move |probed| probed.name() != pod)
    }

    /// The only match: a name or an address that several members share identifies none of them.
    pub(crate) fn find_unique(
        &self,
        matches: impl Fn(&ProbedPod<'a, S, D>) -> bool,
    ) -> Option<&ProbedPod<'a, S, D>> {
        let mut found = self.iter().filter(|probed| matches(probed));
        found.next().filter(|_| found.next().is_none())
    }

    /// The server of a pod, or why its state is unknown.
    pub(crate) fn answer_of(&self, pod: &str) -> Result<&S, String> {
        self.named(pod).ok_or("pod not found")?.answer()
    }

    /// The pods whose servers have responded.
    pub(crate) fn responding(&self) -> impl Iterator<Item = (&ProbedPod<'a, S, D>, &S)> + Clone {
        self.iter()
            .filter_map(|probed| Some((probed, probed.server()?)))
    }

    /// The servers that have responded.
    pub(crate) fn servers(&self) -> impl Iterator<Item = &S> + Clone {
        self.iter().filter_map(ProbedPod::server)
    }

    /// Why the first server without a response has none.
    pub(crate) fn first_error(&self) -> Option<&str> {
        self.iter()
            .find_map(|probed| probed.server.as_ref().err())
            .map(String::as_str)
    }

    /// The version, if all servers that have responded have the same.
    pub(crate) fn version(&self, of: impl Fn(&S) -> &str) -> Known<String> {
        common_value(self.servers().map(of), self.first_error())
    }

    /// Returns the first usable result from the pods that `include` selects. The pod to be removed
    /// is usually skipped: its view may be stale.
    pub(crate) fn first_answer<'s, T>(
        &'s self,
        include: impl Fn(&Pod) -> bool,
        read: impl Fn(&'s ProbedPod<'a, S, D>) -> Result<T, String>,
    ) -> Result<T, String> {
        let results = self.iter().filter(|probed| include(probed.pod)).map(read);
        results
            .reduce(Result::or)
            .unwrap_or_else(|| Err("there is no other pod to query".to_owned()))
    }

    /// Judges the server of a pod. Without its response, the verdict is unknown.
    pub(crate) fn judge(
        &self,
        pod: &str,
        judge: impl FnOnce(&ProbedPod<'a, S, D>, &S) -> Verdict,
    ) -> Verdict {
        match self.named(pod).map(|probed| (probed, &probed.server)) {
            Some((probed, Ok(server))) => judge(probed, server),
            Some((_, Err(why))) => Verdict::unknown(format!("{pod} does not respond ({why})")),
            None => Verdict::unknown(format!("pod {pod} not found")),
        }
    }
}

impl<'a, S, D> Deref for ProbedPods<'a, S, D> {
    type Target = [ProbedPod<'a, S, D>];

    fn deref(&self) -> &Self::Target {
        &self.0
    }
}

impl<S, D> DerefMut for ProbedPods<'_, S, D> {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.0
    }
}

impl<'s, 'a, S, D> IntoIterator for &'s ProbedPods<'a, S, D> {
    type Item = &'s ProbedPod<'a, S, D>;
    type IntoIter = std::slice::Iter<'s, ProbedPod<'a, S, D>>;

    fn into_iter(self) -> Self::IntoIter {
        self.0.iter()
    }
}

impl<S, D> ProbedPods<'_, S, D> {
    /// Sets [`Member::unshared`](crate::model::Member::unshared) if there are several primaries.
    /// `amount` describes the data of its first server that the second lacks, if that is known.
    pub(crate) fn compare_primaries(
        &self,
        mut topology: Topology,
        amount: impl Fn(&S, &S) -> Option<String>,
    ) -> Topology {
        let primaries: Vec<_> = topology
            .primaries()
            .map(|member| member.pod.clone())
            .collect();
        let server = |pod: &PodName| self.answer_of(pod.as_str()).ok();
        for member in topology
            .members
            .iter_mut()
            .filter(|member| primaries.len() > 1 && primaries.contains(&member.pod))
        {
            let describe = |other: &PodName| {
                Some(format!(
                    "{} that {other} lacks",
                    amount(server(&member.pod)?, server(other)?)?
                ))
            };
            let all: Option<Vec<String>> = primaries
                .iter()
                .filter(|other| **other != member.pod)
                .map(describe)
                .collect();
            member.unshared = all.map(|all| crate::phrase::list(&all));
        }
        topology
    }
}
