//! What Helm deletes: the objects of a release that its next version lacks.

use std::collections::BTreeSet;

use serde::Serialize;

use crate::model::{Claim, Coverage, Manifests, Meta, RELEASE_ANNOTATION, Snapshot, Workload};

/// Helm releases of which the manifests are the next version.
pub(super) struct Releases<'a>(BTreeSet<&'a str>);

fn has(manifests: &Manifests, kind: &str, object: &Meta) -> bool {
    let key = (kind.to_owned(), object.name.clone());
    manifests.raw.contains_key(&key)
}

impl<'a> Releases<'a> {
    /// Those that the manifests replace as a whole.
    pub(super) fn replaced(manifests: &'a Manifests, snapshot: &'a Snapshot) -> Self {
        if manifests.sources.coverage == Coverage::WholeRelease {
            Self::touched(manifests, snapshot)
        } else {
            Self(BTreeSet::new())
        }
    }

    fn touched(manifests: &'a Manifests, snapshot: &'a Snapshot) -> Self {
        let sets = snapshot.workloads.iter().map(|set| &set.meta);
        let sets = sets.filter(|meta| has(manifests, "StatefulSet", meta));
        let services = snapshot.services.iter().map(|service| &service.meta);
        let services = services.filter(|meta| has(manifests, "Service", meta));
        let applied = sets
            .chain(services)
            .filter_map(|meta| Some(meta.annotations.get(RELEASE_ANNOTATION)?.as_str()));
        let workloads = manifests.objects.workloads.iter();
        Self(
            applied
                .chain(workloads.filter_map(Workload::release))
                .collect(),
        )
    }

    /// Whether Helm deletes an object if the manifests lack it.
    pub(super) fn own(&self, object: &Meta) -> bool {
        let release = object.annotations.get(RELEASE_ANNOTATION);
        release.is_some_and(|release| self.0.contains(release.as_str()))
    }

    /// Whether Helm deletes a PVC, because it has created it and the manifests lack it.
    pub(super) fn delete(&self, claim: &Claim, manifests: &Manifests) -> bool {
        let release = claim.release.as_deref();
        release.is_some_and(|release| self.0.contains(release))
            && !has(manifests, "PersistentVolumeClaim", &claim.meta)
    }
}

/// What is known about the objects that the manifests lack.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Deletions {
    /// Whether the manifests count as a whole Helm release, so that each deletion is a finding.
    pub checked: bool,
    /// Otherwise, the objects of their release that Helm would delete if they were.
    pub not_in_manifests: Vec<String>,
    /// Whether Helm has written the manifests, and it takes only that assumption.
    #[serde(skip)]
    pub is_suspected: bool,
}

impl Deletions {
    /// `snapshot` has all objects of the namespace.
    pub fn of(manifests: &Manifests, snapshot: &Snapshot) -> Self {
        let coverage = manifests.sources.coverage;
        let checked = coverage == Coverage::WholeRelease;
        let releases = Releases::touched(manifests, snapshot);

        let claims = snapshot.claims.iter();
        let claims = claims.filter(|claim| releases.delete(claim, manifests));
        let mut missing: Vec<String> = claims
            .map(|claim| format!("pvc/{}", claim.meta.name))
            .collect();
        let sets = snapshot.workloads.iter();
        let deployments = snapshot.deployments.iter().flatten();
        let others = (sets.map(|one| ("StatefulSet", &one.meta)))
            .chain(deployments.map(|one| ("Deployment", &one.meta)))
            .chain(snapshot.services.iter().map(|one| ("Service", &one.meta)));
        for (kind, meta) in others {
            if releases.own(meta) && !has(manifests, kind, meta) {
                missing.push(format!("{}/{}", kind.to_lowercase(), meta.name));
            }
        }
        if checked {
            missing.clear();
        }
        Self {
            checked,
            is_suspected: coverage == Coverage::OneTemplate && !missing.is_empty(),
            not_in_manifests: missing,
        }
    }
}
