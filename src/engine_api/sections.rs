//! Output with several sections, each printed by one command (`engines/sections.sh`).

use std::collections::BTreeMap;

use serde::de::DeserializeOwned;

use super::answer;
use crate::model::{Pod, ProbeOutput};

/// The last line. Without it the output is incomplete.
const END: &str = "# end\n";

/// The sections of one pod's output. A command that failed has none.
pub(crate) struct Sections<'a>(BTreeMap<&'a str, &'a str>);

impl<'a> Sections<'a> {
    /// Parses the output of probe `id` in a pod. Fails if it is incomplete, or if two outputs were
    /// mixed up.
    pub(crate) fn read(outputs: &[&'a ProbeOutput], pod: &Pod, id: &str) -> Result<Self, String> {
        let text = answer::stdout_of(outputs, pod, id)?;
        if text.is_empty() {
            return Err("empty output".to_owned());
        }
        let body = text
            .strip_suffix(END)
            .filter(|text| text.is_empty() || text.ends_with('\n'));
        let body = body.ok_or("incomplete output")?;
        let sections = body
            .strip_prefix("# ")
            .into_iter()
            .flat_map(|text| text.split("\n# "));
        Ok(Self(answer::unique_by_name(
            sections.map(|part| part.split_once('\n').unwrap_or((part, ""))),
        )?))
    }

    /// Returns a section as text.
    pub(crate) fn text(&self, name: &str) -> Result<&'a str, String> {
        self.0
            .get(name)
            .copied()
            .ok_or_else(|| format!("no response for {name}"))
    }

    /// Parses a section as JSON.
    pub(crate) fn json<T: DeserializeOwned>(&self, name: &str) -> Result<T, String> {
        serde_json::from_str(self.text(name)?).map_err(answer::unexpected)
    }
}
