//! CPU and memory without a restart: the pods first, then their template, while `OnDelete` keeps
//! the controller from replacing them.
//! <https://kubernetes.io/docs/tasks/configure-pod-container/resize-container-resources/>

use std::collections::BTreeMap;

use jiff::Timestamp;

use super::restart::freeze_step;
use super::restart::storage::members;
use crate::engine_api::FixedSettings;
use crate::model::{
    Command, ContainerName, Objection, Overrides, PodName, Request, Rule, UpdateStrategy, Workload,
    is_same_quantity, parse_quantity,
};
use crate::phrase::{Text, text};
use crate::plan::{
    AppliedWhen, Check, Effect, Goal, OnFailure, Phase, Plan, ResizeEffect, Resized, Resources,
    RunId, SetHas, Step, Summary, Timeout, Undo, UndoRules, WorkloadRef,
};
use crate::planner::parts::objections::{check_not_deleting, check_required_reads, check_revision};
use crate::planner::parts::owner::{self, Touched};
use crate::planner::{CONTROLLER_TIMEOUT, Refusal, Situation};

/// A request for other CPU and memory.
#[derive(Clone, Debug)]
pub struct ContainerResize {
    pub container: ContainerName,
    /// The new requests, and the limits that the user has given.
    pub to: Resources,
    /// The overrides (`--allow`).
    pub overrides: Overrides,
    /// The timeout of each step, if set.
    pub step_timeout: Option<Timeout>,
}

/// The current requests and limits of a container.
#[derive(Clone, Debug)]
pub struct ContainerSizes {
    /// Those of the template.
    pub template: Resources,
    /// Those of each pod.
    pub pods: BTreeMap<PodName, Resources>,
    /// The resources for which its `resizePolicy` restarts it.
    pub restarts_for: Vec<String>,
}

/// Adds the limits that the user has left out. A limit that equals its request changes with the
/// request; any other limit stays.
fn with_limits(mut to: Resources, old: &Resources) -> Resources {
    for (name, request) in &to.requests {
        let Some(limit) = old.limits.get(name) else {
            continue;
        };
        let follows = old
            .requests
            .get(name)
            .is_some_and(|old| is_same_quantity(old, limit));
        to.limits
            .entry(name.clone())
            .or_insert_with(|| if follows { request } else { limit }.clone());
    }
    to
}

fn by_rollout(set: &Workload) -> Text {
    let command = |request| Command::plugin(&set.meta.namespace, request).line();
    let release = Request::Rollout {
        set: set.name(),
        revision: None,
    };
    text!(
        "run {}, change the template, and run {}",
        command(Request::FreezeRollout(set.name())),
        command(release)
    )
}

fn objections(set: &Workload, sizes: &ContainerSizes, to: &Resources) -> Vec<Objection> {
    let amount = |value: Option<&String>| parse_quantity(value?);
    let mut found = Vec::new();
    for (name, request) in &to.requests {
        let old = &sizes.template;
        let limit = to.limits.get(name);
        if !old.requests.contains_key(name) || (limit.is_some() && !old.limits.contains_key(name)) {
            let missing = if old.requests.contains_key(name) {
                "limit"
            } else {
                "request"
            };
            let rule = "a value that is added in place could not be removed again";
            found.push(
                Rule::Resources
                    .permanent(format!("the template has no {name} {missing}"))
                    .requirement(rule)
                    .fix(by_rollout(set)),
            );
        }

        if let Some(limit) = limit.filter(|limit| parse_quantity(limit) < parse_quantity(request)) {
            let reason = format!("the {name} limit would be {limit}, less than {request}");
            found.push(
                Rule::Resources
                    .permanent(reason)
                    .requirement("a request cannot exceed its limit")
                    .fix(format!("pass --{name} REQUEST:LIMIT")),
            );
        }

        if sizes.restarts_for.contains(name) {
            let reason = format!("the resizePolicy restarts the container for {name}");
            found.push(
                Rule::Resources
                    .permanent(reason)
                    .requirement("members restart only in the order of roles")
                    .fix(by_rollout(set)),
            );
        }
    }

    let new = amount(to.limits.get("memory"));
    if let Some((pod, _)) = sizes
        .pods
        .iter()
        .find(|(_, old)| new.is_some() && new < amount(old.limits.get("memory")))
    {
        let objection =
            Rule::LessMemory.permanent(format!("the memory limit of {pod} would be lower"));
        found.push(objection.fix("lower these settings first"));
    }
    found
}

/// Plans the resize of a container in all pods and in their template.
///
/// # Errors
/// If any check refuses it.
pub fn resize_containers(
    situation: &Situation<'_>,
    request: &ContainerResize,
    sizes: &ContainerSizes,
    id: RunId,
    now: Timestamp,
) -> Result<Plan, Refusal> {
    let set = situation.workload;
    let container = &request.container;
    let to = with_limits(request.to.clone(), &sizes.template);
    let mut found = check_required_reads(situation);
    found.extend(
        check_not_deleting(situation)
            .into_iter()
            .chain(check_revision(situation))
            .chain(objections(set, sizes, &to)),
    );
    found.extend(owner::check(situation, Touched::Setting("the resources")));
    found.extend(owner::check(
        situation,
        Touched::Manifest(
            "if it reverts the template, the controller restarts the pods from the highest ordinal",
        ),
    ));

    let accepted = request.overrides.accept(found).map_err(|objections| {
        Refusal::new(format!("{}, resize", situation.display()), objections)
    })?;
    let previous = |old: &Resources| {
        let mut old = old.clone();
        old.requests
            .retain(|name, _| to.requests.contains_key(name));
        old.limits.retain(|name, _| to.limits.contains_key(name));
        old
    };
    let step = |effect, back| {
        let undo = Undo::by(Effect::Resize(back), AppliedWhen::Idempotent, Vec::new());
        Step::idempotent(
            Effect::Resize(effect),
            undo,
            request.step_timeout.unwrap_or(CONTROLLER_TIMEOUT),
        )
    };
    let resize_pod = |member: &PodName| {
        let effect = |to| ResizeEffect::Pod {
            member: member.clone(),
            container: container.clone(),
            to,
        };
        Some(step(
            effect(to.clone()),
            effect(previous(sizes.pods.get(member)?)),
        ))
    };
    let updated = Check::Set(SetHas::UpdatedPods(WorkloadRef::of(set)));
    let undo = UndoRules {
        // During a later rollout, the pods could not be marked as updated.
        requires_if_finished: vec![updated.clone()],
        notes: vec![
            "if the server has grown beyond its previous memory limit, it may be killed".into(),
        ],
        ..UndoRules::default()
    };

    // A pending resize could take effect at any time.
    let pods = Phase {
        on_failure: OnFailure::RollBack,
        undo,
        ..Phase::of(members(situation).iter().filter_map(resize_pod))
    };
    let from = previous(&sizes.template);
    let effect = |from: &Resources, to: &Resources| ResizeEffect::PodTemplate {
        container: container.clone(),
        from: from.clone(),
        to: to.clone(),
    };
    let template = Step {
        ensures: vec![updated],
        ..step(effect(&from, &to), effect(&to, &from))
    };
    let steps = if set.update == UpdateStrategy::OnDelete {
        vec![template]
    } else {
        let freeze = freeze_step(set, true);
        let undo = Undo::by(
            freeze.effect.clone(),
            freeze.applied_when.clone(),
            freeze.ensures.clone(),
        );
        vec![
            freeze,
            template,
            Step {
                undo,
                ..freeze_step(set, false)
            },
        ]
    };
    let summary = format!("container {container}: {from} -> {to}; nothing restarts");
    let plan = situation.plan(id, now, Goal::Resize(Resized::Containers), accepted);
    Ok(Plan {
        summary: Summary::of_result(summary),
        notes: notes(situation, &to),
        ..plan
    }
    .with_phases([pods, Phase::of(steps)]))
}

fn notes(situation: &Situation<'_>, to: &Resources) -> Vec<Text> {
    let FixedSettings { memory, cpu } = situation.engine.fixed_settings;
    let settings: Vec<&str> = to
        .requests
        .keys()
        .map(|name| if name == "cpu" { cpu } else { memory })
        .collect();
    let source = match &situation.database.head.owner {
        Some(owner) if owner.reverts => "Git",
        Some(_) => "the Helm values",
        None => "its manifest",
    };
    vec![
        text!(
            "the server does not adjust these settings by itself: {}",
            settings.join(", ")
        ),
        text!("set the same resources in {source}: applying the old ones restarts the pods"),
    ]
}
