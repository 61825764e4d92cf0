//! The labels of the objects that this program creates.
//!
//! Admission policies require the labels of the members, and Services, operators and GitOps tools
//! select by the same labels. Policies mostly test that a key exists, and selectors its value. So a
//! label that identifies the workload keeps its key, and gets another value.

use std::collections::BTreeMap;

use super::{
    Namespace, REVISION_LABEL, Selector, Workload, WorkloadName, is_mesh_switch, is_opt_out,
    standalone_claim,
};
use crate::phrase::{Text, kubectl, text};

pub type Labels = BTreeMap<String, String>;

/// The label that every created object has.
pub const MANAGED_BY: &str = "app.kubernetes.io/managed-by";

/// The value of [`MANAGED_BY`].
pub const MANAGER: &str = "kubectl-stateful";

/// The annotation of a StatefulSet with further labels: `team=payments,tier=gold`.
pub const LABELS_ANNOTATION: &str = "kubectl-stateful.io/labels";

/// Replaces a value that would get the object selected. It is not the name of this program: an Argo
/// CD application that installs its roles may have that name, and would prune the object.
const STAND_IN: &str = "kubectl-stateful-helper";

/// Labels, without their prefix, by which programs find a workload without an object that shows
/// their selector: Argo CD, Patroni, the discovery of peers.
const IDENTIFYING: &[&str] = &[
    "app",
    "application",
    "cluster",
    "cluster-name",
    "component",
    "instance",
    "name",
    "release",
    "role",
];

/// Labels, without their prefix, whose values policies test. Kustomize also puts them in selectors.
const ORGANISATIONAL: &[&str] = &[
    "cost-center",
    "department",
    "env",
    "environment",
    "owner",
    "part-of",
    "project",
    "team",
    "tenant",
];

/// The domains of labels that get an object pruned, or mark a member.
const NEVER_INHERITED: &[&str] = &[
    "applyset.kubernetes.io",
    "argocd.argoproj.io",
    "kapp.k14s.io",
    "statefulset.kubernetes.io",
    "toolkit.fluxcd.io",
];

/// The domains of labels that add a sidecar or credentials to a pod.
const INJECTING: &[&str] = &[
    "admission.datadoghq.com",
    "azure.workload.identity",
    "consul.hashicorp.com",
    "istio.io",
    "kuma.io",
    "linkerd.io",
];

/// The kind of an object that is created.
#[derive(Clone, Copy, Debug)]
pub enum CreatedObject<'a> {
    Pod {
        /// The selectors that must not match it.
        avoided: &'a [Selector],
        /// The selector of the Service that must match it, if it has the name of a member.
        selected_by: &'a Labels,
    },
    /// A PVC, a snapshot, a journal or a lock.
    Other,
}

/// Decides the labels of an object that is created for a workload. `given` has the labels by which
/// this program finds the object, those of the PVC that it is made from, and those that put a pod
/// into the mesh of its member.
pub fn created_labels(workload: &Workload, object: CreatedObject<'_>, given: &Labels) -> Labels {
    let mut labels = match object {
        CreatedObject::Pod { .. } => Labels::new(),
        CreatedObject::Other => workload.meta.labels.clone(),
    };
    labels.extend(workload.template.labels.clone());
    labels.extend(given.clone());
    labels.retain(|key, _| is_inherited(key));
    for (key, value) in &mut labels {
        if identifies(workload, key) {
            STAND_IN.clone_into(value);
        }
    }

    let configured = configured_labels(workload);
    labels.extend(configured.clone());
    labels.insert(MANAGED_BY.to_owned(), MANAGER.to_owned());
    if let CreatedObject::Pod { selected_by, .. } = object {
        labels.extend(selected_by.clone());
        labels.retain(|key, value| !is_in(INJECTING, key) || is_opt_out(value));
    }

    // The owner of a StatefulSet must not be able to forge the labels of a run. No label is added
    // after these.
    labels.retain(|key, _| !is_own(key));
    let is_pod = matches!(object, CreatedObject::Pod { .. });
    for (key, value) in given {
        if is_own(key) || (is_pod && is_mesh_switch(key)) {
            labels.insert(key.clone(), value.clone());
        }
    }

    if let CreatedObject::Pod {
        avoided,
        selected_by,
    } = object
    {
        // A change can make an earlier selector with `NotIn` match. The loop ends, because each
        // label is at most replaced once and removed once.
        while avoided
            .iter()
            .any(|selector| escape(selector, &configured, selected_by, &mut labels))
        {}
    }
    labels
}

/// What to do if a policy requires a label that the workload does not have.
pub fn labels_hint(namespace: &Namespace, workload: &WorkloadName) -> Text {
    let (kind, name) = match standalone_claim(workload.as_str()) {
        Some(claim) => ("pvc", claim),
        None => ("statefulset", workload.as_str()),
    };
    let annotate = kubectl(
        "annotate {} {} -n {} --overwrite {}=KEY=VALUE",
        &[&kind, &name, namespace, &LABELS_ANNOTATION],
    );
    text!(
        "if the policy requires labels, list them, separated by commas: {}",
        annotate
    )
}

fn is_own(key: &str) -> bool {
    key.starts_with("kubectl-stateful.io/")
}

fn is_in(domains: &[&str], key: &str) -> bool {
    key.split_once('/')
        .is_some_and(|(prefix, _)| domains.iter().any(|domain| prefix.ends_with(domain)))
}

fn is_inherited(key: &str) -> bool {
    key != REVISION_LABEL && !is_in(NEVER_INHERITED, key) && !is_in(INJECTING, key)
}

fn without_prefix(key: &str) -> &str {
    key.split_once('/').map_or(key, |(_, name)| name)
}

fn is_organisational(key: &str) -> bool {
    ORGANISATIONAL.contains(&without_prefix(key))
}

fn identifies(workload: &Workload, key: &str) -> bool {
    if IDENTIFYING.contains(&without_prefix(key)) {
        return true;
    }
    workload.selector.labels.contains_key(key) && !is_organisational(key)
}

/// The labels of the annotation. An invalid one is ignored: the API server would refuse the lock,
/// and a typing error would block a failover.
fn configured_labels(workload: &Workload) -> Labels {
    let Some(setting) = workload.meta.annotations.get(LABELS_ANNOTATION) else {
        return Labels::new();
    };
    setting
        .split(',')
        .filter_map(|label| label.trim().split_once('='))
        .filter(|(key, value)| is_valid(key, value))
        .map(|(key, value)| (key.to_owned(), value.to_owned()))
        .collect()
}

/// <https://kubernetes.io/docs/concepts/overview/working-with-objects/labels/>
fn is_valid(key: &str, value: &str) -> bool {
    let is_alphanumeric = |letter: char| letter.is_ascii_alphanumeric();
    let is_word = |word: &str| {
        word.len() <= 63
            && word.starts_with(is_alphanumeric)
            && word.ends_with(is_alphanumeric)
            && word
                .chars()
                .all(|letter| is_alphanumeric(letter) || "-_.".contains(letter))
    };
    let is_domain = |prefix: &str| {
        prefix.len() <= 253
            && prefix.split('.').all(is_word)
            && !prefix.contains(|letter: char| letter == '_' || letter.is_ascii_uppercase())
    };
    key.split_once('/')
        .is_none_or(|(prefix, _)| is_domain(prefix))
        && is_word(without_prefix(key))
        && (value.is_empty() || is_word(value))
}

/// Changes one label on which a matching selector depends, and returns whether there was one. A
/// selector for all pods, for the pods of this program, or for the `required` labels, has none.
fn escape(
    selector: &Selector,
    configured: &Labels,
    required: &Labels,
    labels: &mut Labels,
) -> bool {
    if !selector.matches(labels) {
        return false;
    }
    let is_reserved = |key: &str| key == MANAGED_BY || is_own(key) || required.contains_key(key);
    let keys_with = |operator: &'static str| {
        selector
            .expressions
            .iter()
            .filter(move |requirement| requirement.operator == operator)
            .map(|requirement| &requirement.key)
    };

    // The label that a policy is least likely to test, and that decides about no sidecar.
    let replaceable = selector
        .labels
        .keys()
        .chain(keys_with("In"))
        .filter(|key| !is_reserved(key) && labels[*key] != STAND_IN)
        .min_by_key(|key| {
            (
                is_mesh_switch(key),
                configured.contains_key(*key),
                is_organisational(key),
            )
        });
    if let Some(key) = replaceable {
        labels.insert(key.clone(), STAND_IN.to_owned());
        return true;
    }

    let Some(key) = keys_with("Exists").find(|key| !is_reserved(key)) else {
        return false;
    };
    labels.remove(key);
    true
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::Requirement;

    /// Parses `a=b c=*`, where the star is the stand-in.
    fn parse(text: &str) -> Labels {
        text.split_whitespace()
            .map(|label| label.split_once('=').unwrap())
            .map(|(key, value)| (key.to_owned(), value.replace('*', STAND_IN)))
            .collect()
    }

    fn managed(text: &str) -> Labels {
        parse(&format!("{text} {MANAGED_BY}={MANAGER}"))
    }

    fn workload(template: &str, setting: &str) -> Workload {
        let mut set = Workload::default();
        set.template.labels = parse(template);
        set.meta
            .annotations
            .insert(LABELS_ANNOTATION.to_owned(), setting.to_owned());
        set
    }

    fn of_pod(set: &Workload, avoided: &[Selector], selected_by: &str, given: &str) -> Labels {
        let selected_by = &parse(selected_by);
        let pod = CreatedObject::Pod {
            avoided,
            selected_by,
        };
        created_labels(set, pod, &parse(given))
    }

    fn selector(labels: &str, expressions: &[(&str, &str, &str)]) -> Selector {
        let expressions = expressions
            .iter()
            .map(|&(key, operator, value)| Requirement {
                key: key.to_owned(),
                operator: operator.to_owned(),
                values: vec![value.to_owned()],
            });
        Selector {
            labels: parse(labels),
            expressions: expressions.collect(),
        }
    }

    #[test]
    fn an_object_has_the_keys_of_the_workload_but_not_its_identity() {
        let mut set = workload(
            "shard=a team=pay tier=gold sidecar.istio.io/inject=true",
            "",
        );
        set.selector = selector("shard=a team=pay", &[]);
        set.meta.labels = parse(
            "app.kubernetes.io/instance=shop app.kubernetes.io/managed-by=Helm \
             argocd.argoproj.io/instance=shop kustomize.toolkit.fluxcd.io/name=shop",
        );
        assert_eq!(
            created_labels(&set, CreatedObject::Other, &parse("app=db backup=daily")),
            managed("app=* app.kubernetes.io/instance=* backup=daily shard=* team=pay tier=gold")
        );
    }

    #[test]
    fn the_setting_overrides_inherited_labels_but_cannot_forge_a_run() {
        let setting = "app=tools, example.com/cost=7,typo,a b=c,d=e!,Example.com/f=g,\
                       kubectl-stateful.io/run=2,kubectl-stateful.io/successor-uid=u";
        let given = parse("kubectl-stateful.io/run=1");
        assert_eq!(
            created_labels(&workload("app=db", setting), CreatedObject::Other, &given),
            managed("app=tools example.com/cost=7 kubectl-stateful.io/run=1")
        );
    }

    #[test]
    fn a_pod_escapes_every_selector_that_depends_on_a_label() {
        let set = workload("team=pay tier=gold zone=a metrics=on", "app=db");
        let selectors = [
            // It matches only after the next one has changed `tier`.
            selector("zone=a", &[("tier", "NotIn", "gold")]),
            selector("team=pay tier=gold", &[]),
            selector("", &[("app", "In", "db")]),
            selector("", &[("metrics", "Exists", "")]),
            selector("", &[]),
            selector("app.kubernetes.io/managed-by=kubectl-stateful", &[]),
        ];
        assert_eq!(
            of_pod(&set, &selectors, "", ""),
            managed("app=* team=pay tier=* zone=*")
        );
    }

    #[test]
    fn a_pod_keeps_the_label_with_which_the_members_opt_out_of_a_mesh() {
        let labels = "sidecar.istio.io/inject=false team=pay";
        let mut set = workload(labels, "");
        set.selector = selector(labels, &[]);
        let selectors = [selector(labels, &[])];
        assert_eq!(
            of_pod(&set, &selectors, "", "sidecar.istio.io/inject=false"),
            managed("sidecar.istio.io/inject=false team=*")
        );
    }

    #[test]
    fn no_source_of_labels_gets_a_pod_a_sidecar_a_token_or_the_mark_of_a_run() {
        for label in [
            "sidecar.istio.io/inject=true",
            "istio.io/rev=canary",
            "azure.workload.identity/use=true",
            "kubectl-stateful.io/run=2",
        ] {
            for (template, setting, service) in [(label, "", ""), ("", label, ""), ("", "", label)]
            {
                let labels = of_pod(&workload(template, setting), &[], service, "");
                assert_eq!(labels, managed(""), "{template}/{setting}/{service}");
            }
        }
    }

    #[test]
    fn a_pod_with_the_name_of_a_member_keeps_only_what_its_service_selects() {
        let set = workload("app=db role=voter tier=gold", "");
        let selectors = [selector("app=db", &[]), selector("app=db tier=gold", &[])];
        assert_eq!(
            of_pod(&set, &selectors, "app=db", ""),
            managed("app=db role=* tier=*")
        );
    }
}
