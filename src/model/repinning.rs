//! The commands that give a PV another value in its node affinity. That field is immutable, so the
//! object is created again; the volume itself is not touched.
//! <https://kubernetes.io/docs/concepts/storage/persistent-volumes/#node-affinity>

use super::VolumeName;
use crate::phrase::{CommandLine, command, kubectl};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Repinning {
    pub volume: VolumeName,
    /// The position in `nodeSelectorTerms`.
    pub term: usize,
    /// The position in the `matchExpressions` of that term.
    pub expression: usize,
    pub value: String,
}

impl Repinning {
    /// For a PV with the policy Retain. The new manifest is saved before the PV is deleted, so that
    /// a failure does not lose it.
    pub(super) fn recreation(&self) -> CommandLine {
        let Self {
            volume,
            term,
            expression,
            value,
        } = self;
        let file = command("pv-{}.yaml", &[volume]);
        let edit = kubectl(
            concat!(
                r#"patch pv {} --dry-run=client -o yaml --type json -p '[{"op":"replace","path":"#,
                r#""/spec/nodeAffinity/required/nodeSelectorTerms/{}/matchExpressions/{}/values","#,
                r#""value":["{}"]}]'"#
            ),
            &[volume, term, expression, value],
        );
        // A finalizer keeps a bound PV.
        let release = kubectl(
            r#"patch pv {} --type merge -p '{"metadata":{"finalizers":null}}'"#,
            &[volume],
        );
        edit.followed_by(&format!("> {file}"))
            .and(kubectl("delete pv {} --wait=false", &[volume]))
            .and(release)
            .and(kubectl("create -f {}", &[&file]))
    }
}
