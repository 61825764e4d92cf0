//! The permissions that effects need.

/// A permission in the StatefulSet's namespace.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Permission {
    /// `patch`.
    pub verb: &'static str,
    /// `apps`, or empty for the core group.
    pub group: &'static str,
    /// `statefulsets`.
    pub resource: &'static str,
    /// `scale`, or empty.
    pub subresource: &'static str,
}

impl Permission {
    /// Creates a permission; `resource` may be `RESOURCE/SUBRESOURCE`.
    pub fn new(verb: &'static str, group: &'static str, resource: &'static str) -> Self {
        let (resource, subresource) = resource.split_once('/').unwrap_or((resource, ""));
        Self {
            verb,
            group,
            resource,
            subresource,
        }
    }
}

impl std::fmt::Display for Permission {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let slash = if self.subresource.is_empty() { "" } else { "/" };
        write!(
            f,
            "{} {}{slash}{}",
            self.verb, self.resource, self.subresource
        )
    }
}
