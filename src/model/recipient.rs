//! The hosts to which a password of a database may be sent (docs/security.md). Both types can only
//! be made from objects of Kubernetes, never from a text that a client or a server has reported.

use std::net::IpAddr;

use super::{Pod, Resource, Script, Service, Snapshot, Workload, is_name};

/// The variable with the DNS name of the pod in which a script runs.
const OWN_HOST: &str = "own_host";

/// A host that a plan or a probe names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Recipient(String);

impl Recipient {
    /// The DNS name of a member. While its pod is down, the shorter `db-0.db` would resolve to a
    /// Service `db-0` in a namespace `db`.
    pub fn member(set: &Workload, pod: &str) -> Self {
        Self(format!("{pod}.{}.{}.svc", set.service, set.meta.namespace))
    }

    /// The name of a Service; `None` if it may lead to anything but the pods that `is_own` accepts.
    pub fn service(
        snapshot: &Snapshot,
        service: &Service,
        is_own: impl Fn(&Pod) -> bool,
    ) -> Option<Self> {
        let is_known = snapshot.has_read(Resource::Pods) && snapshot.has_read(Resource::Endpoints);
        if !is_known || service.kind == "ExternalName" {
            return None;
        }

        let namespace = &service.meta.namespace;
        let mut own_addresses: Vec<&String> = Vec::new();
        for pod in &snapshot.pods {
            if pod.meta.namespace == *namespace && is_own(pod) {
                own_addresses.extend(&pod.ip);
            } else if service.selects(pod) {
                return None;
            }
        }

        // An EndpointSlice can add addresses to a Service that has a selector, too.
        let written: Vec<&String> = snapshot
            .endpoints
            .iter()
            .filter(|endpoint| {
                endpoint.namespace == *namespace && endpoint.service == service.meta.name
            })
            .filter(|endpoint| endpoint.written.is_some())
            .flat_map(|endpoint| &endpoint.addresses)
            .collect();
        if service.selector.is_empty() && written.is_empty() {
            return None;
        }
        if written
            .iter()
            .any(|address| !own_addresses.contains(address))
        {
            return None;
        }
        Some(Self(service.meta.name.clone()))
    }

    /// Gives the script of a command this host as that of its own pod, if it asks for one.
    pub fn add_as_own_host(&self, argv: &[String]) -> Vec<String> {
        match Script::of(argv) {
            Some(script) if script.uses(OWN_HOST) => script.with_variable(OWN_HOST, &self.0),
            Some(_) | None => argv.to_vec(),
        }
    }

    /// The name to connect to.
    pub fn host(&self) -> &str {
        &self.0
    }
}

/// The pods that a script may log in to, if it learns their addresses from a server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RecipientKind {
    Members,
    Sentinels,
    /// The pods of all groups of a Citus cluster under Patroni, of which each is a database.
    Workers,
}

impl RecipientKind {
    /// The kind whose table the script of a command reads, if any.
    pub fn needed_by(argv: &[String]) -> Option<Self> {
        let script = Script::of(argv)?;
        [Self::Members, Self::Sentinels, Self::Workers]
            .into_iter()
            .find(|kind| script.uses(kind.variable()))
    }

    fn variable(self) -> &'static str {
        match self {
            Self::Members => "member_recipients",
            Self::Sentinels => "sentinel_recipients",
            Self::Workers => "worker_recipients",
        }
    }
}

/// The current IP addresses of some pods, by each host that they may announce. It is in no plan,
/// because another pod may have such an address by the time of a `resume`.
#[derive(Debug)]
pub struct RecipientTable {
    kind: RecipientKind,
    /// `HOST=IP`, as `engines/recipients.sh` reads them.
    entries: Vec<String>,
}

impl RecipientTable {
    /// Lists the running pods that `is_own` accepts. `namespace` has all pods of one namespace.
    pub fn new(kind: RecipientKind, namespace: &Snapshot, is_own: impl Fn(&Pod) -> bool) -> Self {
        let is_address = |host: &str| host.parse::<IpAddr>().is_ok();
        let mut entries = Vec::new();
        for pod in &namespace.pods {
            let Some(ip) = pod.ip.as_deref() else {
                continue;
            };
            // A pod that has ended still reports its former address.
            if pod.phase != "Running" || !is_address(ip) || !is_own(pod) {
                continue;
            }

            let mut hosts = vec![ip.to_owned(), pod.meta.name.clone()];
            for service in namespace.services.iter().filter(|one| one.selects(pod)) {
                let selected = namespace.pods.iter().filter(|other| service.selects(other));
                if selected.count() == 1 {
                    hosts.extend([service.meta.name.clone(), service.cluster_ip.clone()]);
                }
                // `is_recipient` needs the whole name.
                if kind == RecipientKind::Members && service.is_headless() {
                    let short = format!("{}.{}", pod.meta.name, service.meta.name);
                    let long = format!("{short}.{}.svc", pod.meta.namespace);
                    hosts.extend([format!("{long}.cluster.local"), long, short]);
                }
            }
            for host in hosts {
                if is_name(&host) || is_address(&host) {
                    entries.push(format!("{host}={ip}"));
                }
            }
        }
        Self { kind, entries }
    }

    /// Adds the table to the script of a command. Without it, that script logs in to no other pod.
    pub fn add_to(&self, argv: &[String]) -> Vec<String> {
        match Script::of(argv) {
            Some(script) => script.with_variable(self.kind.variable(), &self.entries.join(" ")),
            None => argv.to_vec(),
        }
    }
}
