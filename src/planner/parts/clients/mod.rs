//! How clients reach the primary, and the steps that redirect them to the new one.

mod addition;
pub(crate) mod governing;

use std::collections::BTreeSet;

use super::gitops;
use crate::analyze::facts::poolers::PROXIES;
use crate::analyze::facts::route::{Route, address_list, gives_names, is_in_selector};
use crate::analyze::{POD_NAME_LABEL, is_for_writes, is_primary_label};
use crate::engine_api::MemberServer;
use crate::model::{
    AddressList, Answer, Known, Meta, Objection, POOLER_PROBE, Pod, PodName, ProbeOutput, Resource,
    Rule, Service, Snapshot, Verdict,
};
use crate::phrase::{Text, kubectl, text};
use crate::plan::{
    AppliedWhen, Check, Effect, EndpointTarget, Goal, ObjectRef, Plan, PodIs, RouteIs, Step,
    Timeout, Undo, When,
};
use crate::planner::Situation;
use crate::planner::situation::pod_or_template;
pub(crate) use addition::{keep_with_primary, release_notes};

/// Timeout for a change of a label or selector, which is one request.
const REQUEST_TIMEOUT: Timeout = Timeout::seconds(30);

const CLIENTS_FOLLOW: &str = "clients must reach the new primary";

/// How clients reach the primary.
#[derive(Default)]
pub(crate) struct ClientRouting {
    /// The steps that remove role labels from a failed primary. Their undo labels its new pod.
    pub(crate) before_fencing: Vec<Step>,
    /// The steps that redirect clients.
    pub(crate) steps: Vec<Step>,
    /// The steps for the new pod of a primary that stays.
    pub(crate) after_restart: Vec<Step>,
    /// The changes that a failover manager makes instead of steps.
    pub(crate) awaited: Vec<Check>,
    /// Notes for the plan.
    pub(crate) notes: Vec<Text>,
    /// A Service that selects the primary, if there is one.
    pub(crate) service: Option<String>,
    /// Refusals because Services could not be read, or would be reverted.
    pub(crate) objections: Vec<Objection>,
}

impl ClientRouting {
    /// Clients keep their way to a primary that stays. Only its role labels must be put on its new
    /// pod.
    pub(crate) fn unchanged(situation: &Situation<'_>, primary: &PodName) -> Self {
        let mut clients = Self {
            service: service_of(situation, primary),
            ..Self::default()
        };
        let Some(pod) = situation.pod(primary) else {
            return clients;
        };

        let template = &situation.set_of(primary.as_str()).template.labels;
        for (key, value) in &pod.meta.labels {
            if is_primary_label(key, value) && template.get(key) != Some(value) {
                let effect = Effect::Label {
                    pod: ObjectRef::of(&pod.meta),
                    key: key.clone(),
                    from: template.get(key).cloned(),
                    to: Some(value.clone()),
                };
                let undo = Undo::not_needed("it stays the primary");
                clients
                    .after_restart
                    .push(Step::idempotent(effect, undo, REQUEST_TIMEOUT));
            }
        }
        clients
    }

    /// Whether a step makes the Service of this name select the new primary.
    pub(crate) fn repoints(&self, name: &str) -> bool {
        self.steps.iter().any(|step| {
            matches!(&step.effect, Effect::SetServiceSelector { service, .. }
                if service.name == name)
        })
    }

    /// The steps that redirect clients again at the end: `kubectl apply` reverts a selector, and a
    /// new pod has no role label.
    pub(crate) fn repeated_steps(&self) -> Vec<Step> {
        let can_be_reverted = |step: &&Step| {
            if let Effect::Label {
                key,
                to: Some(value),
                ..
            } = &step.effect
            {
                return is_primary_label(key, value);
            }
            matches!(step.effect, Effect::SetServiceSelector { .. })
        };
        let undo =
            Undo::not_needed("it repeats an earlier step, in case `kubectl apply` has reverted it");
        let repeat = |step: &Step| Step {
            when: When::UnlessApplied,
            undo: undo.clone(),
            ..step.clone()
        };
        self.steps
            .iter()
            .filter(can_be_reverted)
            .map(repeat)
            .collect()
    }

    /// Removes the steps that a failover manager does itself: it moves the role labels, and the
    /// plan waits for that. Addresses of Services without selector are not changed either, because
    /// it is unknown who maintains them.
    pub(crate) fn delegate_to_failover_manager(&mut self) {
        let Self { awaited, notes, .. } = self;
        self.before_fencing.clear();
        notes.clear();
        self.steps
            .retain(|step| match (&step.effect, &step.applied_when) {
                (Effect::Label { .. }, AppliedWhen::Observed(check)) => {
                    awaited.push(check.clone());
                    false
                }
                (Effect::Label { .. }, AppliedWhen::Idempotent) => false,
                (Effect::ReplaceEndpoint { service, list, .. }, _) => {
                    notes.push(text!(
                        "service/{service} uses the addresses in {list}: update them if nothing \
                         else does"
                    ));
                    false
                }
                (_, _) => true,
            });
    }
}

/// The checks that the Services which lead to a member now lead to its next pod.
pub(crate) fn endpoints_restored(situation: &Situation<'_>, member: &PodName) -> Vec<Check> {
    let Some(address) = situation.pod(member).and_then(|pod| pod.ip.as_ref()) else {
        return Vec::new();
    };
    let mut services = BTreeSet::new();
    for endpoint in &situation.snapshot.endpoints {
        if endpoint.namespace == *situation.namespace()
            && endpoint.pod.as_ref() == Some(member)
            && endpoint.addresses.contains(address)
        {
            services.insert(endpoint.service.clone());
        }
    }
    services
        .into_iter()
        .map(|service| {
            Check::Route(RouteIs::Reaching {
                service,
                member: member.clone(),
            })
        })
        .collect()
}

/// The Service that leads only to a member; of several, one with a cluster IP.
fn service_of(situation: &Situation<'_>, member: &PodName) -> Option<String> {
    let route = situation.routes.to(member);
    let service = route
        .value()?
        .exclusive
        .iter()
        .min_by_key(|service| service.is_headless())?;
    Some(service.meta.name.clone())
}

/// The Service that an effect directs to `primary`.
#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "the other effects redirect no clients"
)]
fn redirected_service(situation: &Situation<'_>, effect: &Effect, primary: &Pod) -> Option<String> {
    match effect {
        Effect::SetServiceSelector { service, .. } => Some(service.name.clone()),
        Effect::ReplaceEndpoint { service, .. } => Some(service.clone()),
        Effect::Label {
            pod,
            key,
            to: Some(value),
            ..
        } if pod.name == primary.meta.name => {
            let mut labels = primary.meta.labels.clone();
            labels.insert(key.clone(), value.clone());
            let service = situation.snapshot.services.iter().find(|service| {
                service.meta.namespace == primary.meta.namespace
                    && service.selector.contains_key(key)
                    && service.selects_labels(&labels)
            })?;
            Some(service.meta.name.clone())
        }
        _ => None,
    }
}

/// Finds how clients reach the old primary, and how to redirect them.
pub(crate) fn plan_routing(
    situation: &Situation<'_>,
    from: Option<&Pod>,
    to: &MemberServer,
) -> ClientRouting {
    let mut clients = ClientRouting::default();
    if let Some(gap) = situation.snapshot.gap(Resource::Services) {
        let reason = format!("Services are unknown ({})", gap.why);
        clients
            .objections
            .push(Rule::Clients.unknown(reason).requirement(CLIENTS_FOLLOW));
        return clients;
    }
    let namespace = &situation.workload.meta.namespace;
    let services: Vec<&Service> = situation
        .snapshot
        .services
        .iter()
        .filter(|service| service.meta.namespace == *namespace)
        .collect();
    let candidate = situation.pod(&to.name());
    let mut routes = Vec::new();
    let has_no_selector = |service: &&&Service| {
        service.selector.is_empty()
            && service.kind != "ExternalName"
            && service.meta.name != "kubernetes"
    };
    let selectorless: Vec<&Service> = services.iter().filter(has_no_selector).copied().collect();
    let mut redirected = Vec::new();
    if let (Some(from), Some(candidate)) = (from, candidate)
        && let Known::Value(route) = situation.routes.to(&from.name())
    {
        for service in &route.repointable {
            clients
                .steps
                .extend(update_selector_step(service, candidate));
            clients
                .objections
                .extend(check_other_labels(service, candidate));
            routes.push(format!("service/{}", service.meta.name));
            clients
                .service
                .get_or_insert_with(|| service.meta.name.clone());
        }
        for key in role_labels(situation, from, candidate) {
            let selecting = services.iter().filter(|service| {
                service.selector.contains_key(key) && service.selects_labels(&from.meta.labels)
            });
            for service in selecting {
                routes.push(format!("service/{} (label {key})", service.meta.name));
                clients
                    .service
                    .get_or_insert_with(|| service.meta.name.clone());
            }
            clients.steps.extend(swap_label_steps(key, from, candidate));
        }
        clients
            .objections
            .extend(check_route(situation, route, from));
        for service in &selectorless {
            if let Some((list, step)) =
                replace_endpoint_step(situation.snapshot, service, from, candidate)
            {
                redirected.push(service.meta.name.as_str());
                clients.steps.push(step);
                routes.push(format!("service/{} ({list})", service.meta.name));
                clients
                    .service
                    .get_or_insert_with(|| service.meta.name.clone());
            }
        }
    }
    let manifests: Vec<_> = manifest_notes(&services, &clients.steps).collect();
    // A note on a manifest names its Service already.
    if routes.len() > manifests.len() {
        clients.notes.push(text!(
            "clients connect through {}",
            crate::phrase::list(&routes)
        ));
    }
    let unchanged = selectorless
        .iter()
        .filter(|service| !redirected.contains(&service.meta.name.as_str()));
    clients
        .notes
        .extend(unchanged.map(|service| selectorless_note(situation.snapshot, service, from)));
    clients.notes.extend(
        manifests
            .into_iter()
            .chain(pooler_notes(situation.snapshot, &services)),
    );
    clients
}

fn selectorless_note(snapshot: &Snapshot, service: &Service, from: Option<&Pod>) -> Text {
    let name = &service.meta.name;
    let from = from.map_or("the primary", |pod| pod.meta.name.as_str());
    match snapshot.gap(Resource::Endpoints) {
        Some(gap) => {
            text!(
                "service/{name} has no selector, and it is unknown whether it points to {from} \
                 ({})",
                gap.why
            )
        }
        None => {
            text!("service/{name} has no selector and does not point to {from}: it is not changed")
        }
    }
}

/// The reasons why clients would not follow if another member replaced `primary`.
pub(crate) fn check_route(
    situation: &Situation<'_>,
    route: &Route<'_>,
    primary: &Pod,
) -> Vec<Objection> {
    let name = &primary.meta.name;
    let set = situation.set_of(name);
    let has_manual_roles = situation.topology.has_manual_roles();
    let refuse = |reason: String, fix: Text| {
        Rule::Clients
            .permanent(reason)
            .requirement(CLIENTS_FOLLOW)
            .fix(fix)
    };
    let describe = |service: &Service| {
        format!(
            "service/{} selects {name} by the labels of {}",
            service.meta.name,
            set.display()
        )
    };

    let mut objections = Vec::new();
    for service in &route.fixed {
        if !gives_names(service, set) && (has_manual_roles || is_for_writes(service)) {
            let fix = if governing::keeps_selector(situation, service, &primary.name()) {
                governing::move_writers_hint(situation, route, service, primary, None)
            } else {
                select_by_name_hint(service, name)
            };
            objections.push(refuse(describe(service), fix));
        }
    }

    if objections.is_empty() && !route.can_follow() && has_manual_roles {
        let reason = match route.fixed.first() {
            Some(service) => describe(service),
            None => format!("no Service leads only to {name}, so clients may use its name"),
        };
        objections.push(refuse(reason, new_service_hint(situation, primary)));
    }

    // Helm reverts a selector only at the next upgrade, which is no reason to delay a failover.
    let responds = situation.topology.has_role(&primary.name());
    for service in &route.repointable {
        if let Some(objection) = gitops::check_service_owner(service) {
            objections.push(objection);
        } else if responds {
            objections.extend(gitops::check_helm(service));
        }
    }
    objections
}

fn select_by_name_hint(service: &Service, pod: &str) -> Text {
    let Meta {
        name, namespace, ..
    } = &service.meta;
    let command = kubectl(
        "set selector service {} {}={} -n {}",
        &[name, &POD_NAME_LABEL, &pod, namespace],
    );
    text!(
        "select the pod by its name, also in the manifest: {}",
        command
    )
}

pub(crate) fn new_service_hint(situation: &Situation<'_>, primary: &Pod) -> Text {
    let name = format!("{}-rw", situation.workload.database_name());
    let namespace = situation.namespace();
    let pods = situation.rows().filter_map(|row| situation.pod(&row.pod));
    let declared = pods
        .filter_map(|pod| Some((pod, situation.container(pod)?)))
        .find_map(|(pod, server)| {
            pod.containers
                .iter()
                .find(|container| container.name == server)?
                .ports
                .first()
                .copied()
        });
    let port = declared
        .or(situation
            .engine
            .promoter
            .as_ref()
            .map(|promoter| promoter.default_port))
        .unwrap_or_default();
    // A Service that leads to the primary shows which port its clients use, and where it listens.
    let services = situation.snapshot.services.iter();
    let mut ports = services
        .filter(|service| service.selects(primary))
        .flat_map(|service| &service.ports)
        .filter_map(|one| Some((one.port, one.target_in(&primary.containers)?)));
    let mapping = match ports.find(|(outer, target)| *outer == port || *target == port) {
        Some((outer, target)) if outer != target => format!("{outer}:{target}"),
        Some(_) | None => port.to_string(),
    };
    let create = kubectl(
        "create service clusterip {} --tcp={} -n {}",
        &[&name, &mapping, namespace],
    );
    let select = kubectl(
        "set selector service {} {}={} -n {}",
        &[&name, &POD_NAME_LABEL, &primary.meta.name, namespace],
    );
    text!(
        "create a Service for writes, and connect all writers to it first: {}",
        create.and(select)
    )
}

/// Only the name of the pod changes in a selector, and a candidate in another StatefulSet may lack
/// the other labels.
fn check_other_labels(service: &Service, candidate: &Pod) -> Option<Objection> {
    let mut others = service
        .selector
        .iter()
        .filter(|(key, _)| *key != POD_NAME_LABEL);
    let (key, value) =
        others.find(|(key, value)| candidate.meta.labels.get(*key) != Some(value))?;
    let reason = format!(
        "service/{} also selects {key}={value}, which {} does not have",
        service.meta.name, candidate.meta.name
    );
    let objection = Rule::Clients.permanent(reason).requirement(CLIENTS_FOLLOW);
    Some(objection.fix(select_by_name_hint(
        service,
        service.selector.get(POD_NAME_LABEL)?,
    )))
}

/// Finds the Services and labels that send writes to a member other than the primary.
pub(crate) fn repair_routing(
    situation: &Situation<'_>,
    primary: &MemberServer,
    abandoned: Option<&Plan>,
) -> ClientRouting {
    let mut clients = ClientRouting::default();
    if situation.is_sharded() {
        return clients;
    }
    let Some(to) = situation.pod(&primary.name()) else {
        return clients;
    };
    if situation.snapshot.gap(Resource::Services).is_some() {
        return plan_routing(situation, None, primary);
    }
    let others = situation.rows().filter(|row| row.pod != primary.name());
    for from in others.filter_map(|row| situation.pod(&row.pod)) {
        let is_misrouted = |service: &&Service| {
            service.meta.namespace == from.meta.namespace
                && is_for_writes(service)
                && service.selector.get(POD_NAME_LABEL) == Some(&from.meta.name)
        };
        for service in situation.snapshot.services.iter().filter(is_misrouted) {
            clients.steps.extend(update_selector_step(service, to));
            clients.objections.extend(check_other_labels(service, to));
            clients
                .objections
                .extend(gitops::check_service_owner(service));
        }
        clients.steps.extend(
            role_labels(situation, from, to)
                .into_iter()
                .flat_map(|key| swap_label_steps(key, from, to)),
        );
    }
    if clients.steps.is_empty() {
        clients.steps.extend(lost_role_labels(situation, to));
    }
    for step in abandoned.map_or_default(|plan| routing_of(plan, &primary.name())) {
        // Without a label of the selector, the pod would no longer belong to its StatefulSet.
        if let Effect::Label { key, .. } = &step.effect
            && is_in_selector(situation.statefulsets(), key)
        {
            continue;
        }
        if clients
            .steps
            .iter()
            .all(|planned| planned.effect.to_string() != step.effect.to_string())
        {
            clients.steps.push(Step {
                when: When::UnlessApplied,
                ..step
            });
        }
    }

    let redirected = clients
        .steps
        .iter()
        .find_map(|step| redirected_service(situation, &step.effect, to));
    clients.service = redirected.or_else(|| service_of(situation, &primary.name()));
    clients
}

/// The steps that give the primary the role labels that its Services select. A new pod has only the
/// labels of its template.
fn lost_role_labels(situation: &Situation<'_>, primary: &Pod) -> Vec<Step> {
    if !situation.topology.has_manual_roles() {
        return Vec::new();
    }
    let snapshot = situation.snapshot;
    let namespace = &primary.meta.namespace;

    let mut lost = BTreeSet::new();
    for service in &snapshot.services {
        let is_selected = |pod: &Pod| {
            pod.meta.namespace == *namespace && service.selects_labels(&pod.meta.labels)
        };
        if service.meta.namespace != *namespace || snapshot.pods.iter().any(is_selected) {
            continue;
        }
        let missing: Vec<_> = service
            .selector
            .iter()
            .filter(|(key, value)| primary.meta.labels.get(*key) != Some(value))
            .collect();
        // Only the other labels of the selector show that the Service is meant for this database.
        if let [(key, value)] = missing[..]
            && service.selector.len() > 1
            && is_primary_label(key, value)
            && !is_in_selector(situation.statefulsets(), key)
        {
            lost.insert((key, value));
        }
    }

    let mut steps = Vec::new();
    for (key, value) in lost {
        steps.extend(routing_step(&Effect::Label {
            pod: ObjectRef::of(&primary.meta),
            key: key.clone(),
            from: primary.meta.labels.get(key).cloned(),
            to: Some(value.clone()),
        }));
    }
    steps
}

/// The steps that direct the clients of a promotion to its old or its new primary. Only its plan
/// shows that a Service with any name is meant for writes.
fn routing_of(plan: &Plan, primary: &PodName) -> Vec<Step> {
    let Goal::Promote { from, to, .. } = &plan.goal else {
        return Vec::new();
    };
    // The journal may be forged, so only the effects are taken from it.
    let routing = plan.steps().filter_map(|step| routing_step(&step.effect));
    let mut steps: Vec<Step> = if to == primary {
        routing.collect()
    } else if from.as_ref() == Some(primary) {
        routing.rev().filter_map(|step| step.reversed()).collect()
    } else {
        Vec::new()
    };
    steps.retain(|step| routes_to(&step.effect, primary));
    steps
}

/// Whether an effect sends writes to `primary`, or no longer to another member.
#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "the other effects redirect no clients"
)]
fn routes_to(effect: &Effect, primary: &PodName) -> bool {
    match effect {
        Effect::SetServiceSelector { to, .. } => *to == primary.0,
        Effect::ReplaceEndpoint { to, .. } => to.pod.name == primary.0,
        Effect::Label { pod, key, to, .. } => {
            to.as_ref()
                .is_some_and(|value| is_primary_label(key, value))
                == (pod.name == primary.0)
        }
        _ => false,
    }
}

/// Notes on the Services whose selector changes. It cannot be detected whether a manifest will be
/// applied later.
fn manifest_notes(services: &[&Service], steps: &[Step]) -> impl Iterator<Item = Text> {
    steps.iter().filter_map(|step| {
        let Effect::SetServiceSelector {
            service: ObjectRef { name, uid },
            to,
            ..
        } = &step.effect
        else {
            return None;
        };
        let is_in_chart = services
            .iter()
            .any(|service| service.meta.uid == *uid && gitops::helm_release(service).is_some());
        let risk = if is_in_chart {
            format!(
                "unless the chart selects {to} there, {}",
                gitops::HELM_UPGRADE
            )
        } else {
            format!(
                "if that has a manifest, select {to} there too: applying the old one stops writes"
            )
        };
        Some(text!("clients connect through service/{name}; {risk}"))
    })
}

/// Notes on Services whose name suggests a connection pooler that was not queried.
fn pooler_notes(snapshot: &Snapshot, services: &[&Service]) -> impl Iterator<Item = Text> {
    let has_answered = |output: &&ProbeOutput| {
        output.id == POOLER_PROBE && matches!(output.answer, Answer::Ended { exit_code: 0, .. })
    };
    let known: Vec<&Pod> = snapshot
        .probes
        .iter()
        .filter(has_answered)
        .filter_map(|output| *snapshot.pod(&output.pod_uid).value()?)
        .collect();
    let others = services.iter().filter(|service| {
        !known
            .iter()
            .any(|pod| service.selects_labels(&pod.meta.labels))
    });
    let names = others.map(|service| service.meta.name.as_str());
    let poolers: BTreeSet<&str> = names
        .filter(|name| name.split('-').any(|word| PROXIES.contains(&word)))
        .collect();
    poolers.into_iter().map(|name| {
        text!(
            "service/{name} looks like a connection pooler: it may keep sessions to the old primary"
        )
    })
}

/// Finds how clients reached a failed primary.
pub(crate) fn plan_failover_routing(
    situation: &Situation<'_>,
    old_primary: &PodName,
    to: &MemberServer,
) -> ClientRouting {
    let mut clients = plan_routing(
        situation,
        Some(&pod_or_template(situation, old_primary)),
        to,
    );
    let labels_old_primary = |step: &Step| {
        let Effect::Label { pod, .. } = &step.effect else {
            return false;
        };
        pod.name == old_primary.0
    };
    (clients.before_fencing, clients.steps) =
        clients.steps.into_iter().partition(labels_old_primary);
    clients
}

/// Fails if a Service sends writes to a member by its name.
pub(crate) fn no_writes_routed(situation: &Situation<'_>, member: &PodName) -> Verdict {
    if let Some(gap) = situation.snapshot.gap(Resource::Services) {
        return Verdict::unknown(format!("Services are unknown ({})", gap.why));
    }
    // The member may be out of range, and then only the routes of the others have its Service.
    let selecting = situation
        .routes
        .repointable()
        .find(|service| service.selector.get(POD_NAME_LABEL) == Some(&member.0));
    selecting.map_or(Verdict::Passes, |service| {
        Verdict::broken(format!(
            "service/{} selects {member} again, which discards all its writes when it becomes a \
             replica; if it is running, save them first, then select the primary",
            service.meta.name
        ))
    })
}

/// A note on the client sessions that end.
pub(crate) fn sessions_note(situation: &Situation<'_>, from: &PodName) -> Option<Text> {
    let row = situation.row_of(from)?;
    let sessions = row
        .sessions
        .value()
        .filter(|sessions| sessions.total() > 0)?;
    let idle = match sessions.idle_in_transaction {
        0 => String::new(),
        number => format!(", {number} idle in transaction, which is rolled back"),
    };
    Some(text!(
        "client sessions on {from} that must reconnect: {} ({} active{idle})",
        sessions.total(),
        sessions.active
    ))
}

/// The labels that only the primary has, or that send writes to both. Those in the StatefulSet's
/// selector must not change.
fn role_labels<'p>(situation: &Situation<'_>, from: &'p Pod, candidate: &Pod) -> Vec<&'p str> {
    let is_selected = |key: &str| {
        let mut services = situation
            .snapshot
            .services
            .iter()
            .filter(|service| service.meta.namespace == from.meta.namespace);
        services.any(|service| {
            service.selector.contains_key(key) && service.selects_labels(&from.meta.labels)
        })
    };
    let differs = |key: &str| {
        from.meta.labels.get(key) != candidate.meta.labels.get(key)
            || (is_selected(key) && situation.topology.has_manual_roles())
    };
    let primary_labels = from
        .meta
        .labels
        .iter()
        .filter(|(key, value)| is_primary_label(key, value));
    primary_labels
        .map(|(key, _)| key.as_str())
        .filter(|key| differs(key) && !is_in_selector(situation.statefulsets(), key))
        .collect()
}

/// The step that replaces the old primary's address by the candidate's, for a Service without
/// selector.
fn replace_endpoint_step(
    snapshot: &Snapshot,
    service: &Service,
    from: &Pod,
    to: &Pod,
) -> Option<(AddressList, Step)> {
    let list = address_list(snapshot, service, from, to)?;
    let from = EndpointTarget::of(from)?;
    let to = EndpointTarget::of(to)?;
    let effect = Effect::ReplaceEndpoint {
        service: service.meta.name.clone(),
        list: list.clone(),
        from,
        to,
    };
    Some((list, routing_step(&effect)?))
}

/// `None` if the Service selects that pod already.
fn update_selector_step(service: &Service, to: &Pod) -> Option<Step> {
    routing_step(&Effect::SetServiceSelector {
        service: ObjectRef::of(&service.meta),
        key: POD_NAME_LABEL.to_owned(),
        from: service
            .selector
            .get(POD_NAME_LABEL)
            .filter(|from| **from != to.meta.name)?
            .clone(),
        to: to.meta.name.clone(),
    })
}

/// Swaps the values of a label, on the old primary first, so that no Service ever selects two
/// primaries.
fn swap_label_steps(key: &str, from: &Pod, to: &Pod) -> Vec<Step> {
    let value = |pod: &Pod| pod.meta.labels.get(key).cloned();
    let label = |pod: &Pod, other: &Pod| Effect::Label {
        pod: ObjectRef::of(&pod.meta),
        key: key.to_owned(),
        from: value(pod),
        to: value(other),
    };
    if value(from) == value(to) {
        let remove = Effect::Label {
            pod: ObjectRef::of(&from.meta),
            key: key.to_owned(),
            from: value(from),
            to: None,
        };
        return Vec::from_iter(routing_step(&remove));
    }
    [label(from, to), label(to, from)]
        .iter()
        .filter_map(routing_step)
        .collect()
}

/// The step for an effect that redirects clients; `None` for any other effect.
fn routing_step(effect: &Effect) -> Option<Step> {
    let (applied, undo_effect) = result_and_inverse(effect)?;
    let (undone, _) = result_and_inverse(&undo_effect)?;
    // A controller may have to copy an address to the EndpointSlice first.
    let awaited = |check: &Check| {
        if let Effect::ReplaceEndpoint { .. } = effect {
            vec![check.clone()]
        } else {
            Vec::new()
        }
    };
    Some(Step {
        when: When::Always,
        requires: Vec::new(),
        effect: effect.clone(),
        ensures: awaited(&applied),
        applied_when: AppliedWhen::Observed(applied),
        undo: Undo::by(
            undo_effect,
            AppliedWhen::Observed(undone.clone()),
            awaited(&undone),
        ),
        timeout: REQUEST_TIMEOUT,
    })
}

/// The check that an effect has redirected clients, and the effect that directs them back.
#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "the other effects redirect no clients"
)]
fn result_and_inverse(effect: &Effect) -> Option<(Check, Effect)> {
    Some(match effect.clone() {
        Effect::SetServiceSelector {
            service,
            key,
            from,
            to,
        } => (
            Check::Route(RouteIs::Selecting {
                service: service.clone(),
                key: key.clone(),
                value: to.clone(),
            }),
            Effect::SetServiceSelector {
                service,
                key,
                from: to,
                to: from,
            },
        ),
        Effect::Label { pod, key, from, to } => (
            Check::Pod(
                pod.clone(),
                PodIs::Labelled {
                    key: key.clone(),
                    value: to.clone(),
                },
            ),
            Effect::Label {
                pod,
                key,
                from: to,
                to: from,
            },
        ),
        Effect::ReplaceEndpoint {
            service,
            list,
            from,
            to,
        } => (
            Check::Route(RouteIs::Addressing {
                service: service.clone(),
                list: list.clone(),
                to: PodName(to.pod.name.clone()),
                not: from.address.clone(),
            }),
            Effect::ReplaceEndpoint {
                service,
                list,
                from: to,
                to: from,
            },
        ),
        _ => return None,
    })
}
