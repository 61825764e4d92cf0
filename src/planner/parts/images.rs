//! The image of helper pods that only need a shell.

use itertools::Itertools;

use crate::model::{DEFAULT_HELPER_IMAGE, PodName};
use crate::planner::Situation;

#[derive(Default)]
pub(crate) struct Images {
    /// `None` for that of the server.
    pub(crate) first: Option<String>,
    /// The ones to try if it has no shell.
    pub(crate) spare: Vec<String>,
}

/// Prefers the images of the member, which its node has already and its policies admit.
pub(crate) fn choose(
    situation: &Situation<'_>,
    member: &PodName,
    given: Option<&String>,
) -> Images {
    let only = |first: Option<&String>| Images {
        first: first.cloned(),
        spare: Vec::new(),
    };
    let Some(server) = situation.server_template(member) else {
        return only(given);
    };
    let pod = situation.pod(member);
    let survey = pod.and_then(|pod| situation.snapshot.survey_of(pod));
    let has_shell = |name| survey.is_some_and(|survey| survey.mounts.contains_key(name));
    let has_none = |name| survey.is_some_and(|survey| survey.without_shell.contains(name));
    // The probes of every engine are scripts.
    if given.is_some()
        || has_shell(&server.name)
        || !(situation.engine.is_generic() || has_none(&server.name))
    {
        return only(given);
    }

    let template = &situation.set_of(member.as_str()).template;
    let containers = template
        .containers
        .iter()
        .map(|one| (&one.name, &one.image));
    let init = template
        .init_images
        .iter()
        .map(|(name, image)| (name, image));
    let mut others: Vec<_> = init.chain(containers).collect();
    others.retain(|(name, image)| !has_none(name) && **image != server.image);
    let proven = others.iter().find(|(name, _)| has_shell(name));
    if let Some((_, image)) = proven.filter(|_| has_none(&server.name)) {
        return only(Some(image));
    }

    let default = (server.image != DEFAULT_HELPER_IMAGE).then_some(DEFAULT_HELPER_IMAGE);
    let all = others
        .iter()
        .map(|(_, image)| image.as_str())
        .chain(default);
    let mut spare: Vec<String> = all.unique().map(str::to_owned).collect();
    let first = (has_none(&server.name) && !spare.is_empty()).then(|| spare.remove(0));
    Images { first, spare }
}
