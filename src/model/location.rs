//! Where a PV has its data.
//!
//! Some provisioners name a directory after its PVC, as nfs-subdir and local-path do with
//! `pathPattern`. A new PVC of that name then gets the same directory, even if another PV uses it.
//! <https://github.com/rancher/local-path-provisioner#storage-classes>

use super::storage::{COPY_PREFIX, copied_claim};
use super::{Objection, Rule, Volume};

impl Volume {
    /// Whether another PV refers to the same directory or disk.
    pub fn shares_location_with(&self, other: &Self) -> bool {
        // Hand-written PVs often repeat a hostPath that each node has for itself, or an export
        // that their pods divide with `subPath`.
        if self.is_static && other.is_static && self.node_terms.is_empty() {
            return false;
        }
        !self.location.is_empty()
            && self.meta.name != other.meta.name
            && self.location == other.location
            && self.driver() == other.driver()
            && self.node_terms == other.node_terms
    }

    /// Whether its location says where its files are. The drivers for file servers mount what the
    /// attributes of a PV name, and the handle of a hand-written one need not repeat that.
    pub fn has_exact_location(&self) -> bool {
        let is_free_form = self.is_static && self.location.contains('#');
        !self.location.is_empty() && !is_free_form
    }

    /// Objects to a deletion that erases its files, if one of the `kept` PVs has them too.
    pub fn check_erasable<'v>(
        &self,
        deleted: &str,
        kept: impl IntoIterator<Item = &'v Self>,
    ) -> Option<Objection> {
        let mut kept = kept.into_iter();
        let other = kept.find(|other| self.shares_location_with(other))?;
        Some(Rule::SharedLocation.permanent(format!(
            "deleting {deleted} would erase pv/{} too: both are at {}",
            other.meta.name, other.location
        )))
    }

    /// Whether its provisioner would give its location to a new PVC of this name, in the namespace
    /// of its own PVC.
    pub fn is_named_after(&self, claim: &str) -> bool {
        // The name of a provisioned PV has the uid of its first PVC, which no other PVC gets.
        let unique = self.meta.name.trim_start_matches("pvc-");
        if self.is_static || self.location.contains(unique) {
            return false;
        }

        // The location may have the name only as part of a longer one: `wal-data-db-0`.
        if let Some(own) = &self.claim
            && own.name.as_str() != claim
            && has_name(own.name.as_str(), claim)
            && has_name(&self.location, own.name.as_str())
        {
            return false;
        }
        let is_of_copy = self.location.match_indices(COPY_PREFIX).any(|(start, _)| {
            copied_claim(&self.location[start..]).is_some_and(|rest| rest.starts_with(claim))
        });
        has_name(&self.location, claim) && !is_of_copy
    }
}

/// Whether a text has a name without a letter or digit on either side.
fn has_name(text: &str, name: &str) -> bool {
    text.match_indices(name).any(|(start, _)| {
        !text[..start].ends_with(char::is_alphanumeric)
            && !text[start + name.len()..].starts_with(char::is_alphanumeric)
    })
}

#[cfg(test)]
mod tests {
    use crate::model::{ClaimReference, Meta, NodeTerm, Volume};

    fn volume(name: &str, claim: &str, location: &str) -> Volume {
        Volume {
            meta: Meta {
                name: name.to_owned(),
                ..Meta::default()
            },
            claim: Some(ClaimReference {
                name: claim.into(),
                ..ClaimReference::default()
            }),
            location: location.to_owned(),
            ..Volume::default()
        }
    }

    #[test]
    fn only_a_location_that_a_new_pvc_would_get_is_named_after_it() {
        for (own, location, expected) in [
            ("data-db-1", "/srv/shop/data-db-1", true),
            ("data-db-0", "nas:/export/shop-data-db-1", true),
            ("data-db-1", "/opt/pvc-7f3a_shop_data-db-1", false),
            ("data-db-1", "vol-0abc", false),
            ("data-db-0", "/srv/shop/data-db-10", false),
            ("wal-data-db-1", "/srv/shop/wal-data-db-1", false),
            (
                "data-db-1",
                "/srv/shop/kubectl-stateful-5e1f0a-data-db-1",
                false,
            ),
        ] {
            let mut found = volume("pvc-7f3a", own, location);
            assert_eq!(found.is_named_after("data-db-1"), expected, "{location}");
            found.is_static = true;
            assert!(!found.is_named_after("data-db-1"), "{location}");
        }
    }

    #[test]
    fn an_equal_path_is_not_always_one_location() {
        let mut first = volume("pv-0", "data-db-0", "/mnt/data");
        let mut second = volume("pv-1", "data-db-1", "/mnt/data");
        assert!(first.shares_location_with(&second));
        assert!(!first.shares_location_with(&first));

        let elsewhere = Volume {
            node_terms: vec![NodeTerm::default()],
            ..second.clone()
        };
        assert!(!first.shares_location_with(&elsewhere));

        first.is_static = true;
        second.is_static = true;
        assert!(!first.shares_location_with(&second));
    }
}
