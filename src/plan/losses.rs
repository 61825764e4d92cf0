//! The words for the places that a plan deletes with their pods.

use itertools::Itertools;

use crate::model::{
    DataPlace, Namespace, Objection, PlaceContent, PlaceKind, PodName, Rule, declare_scratch,
};
use crate::phrase::{bytes, few, list, text};

/// "emptyDir data of db-0 and db-1 (4Mi)". The size is the sum for those members.
pub(super) fn describe(places: &[DataPlace]) -> String {
    let groups = places.iter().map(DataPlace::title).unique().map(|title| {
        let same = places.iter().filter(|place| place.title() == title);
        let same = same.collect_vec();
        let members = few(&same.iter().map(|place| &place.member).collect_vec());
        (
            same[0].kind,
            format!("{title} of {members}{}", amount(&same)),
        )
    });
    join(groups)
}

/// Names every directory. A server may have hundreds of tables and settings, so only a few of
/// those are named.
fn join(places: impl Iterator<Item = (PlaceKind, String)>) -> String {
    let (mut directories, mut entries) = (Vec::new(), Vec::new());
    for (kind, words) in places {
        if matches!(kind, PlaceKind::MemoryTable | PlaceKind::Unsaved) {
            entries.push(words);
        } else {
            directories.push(words);
        }
    }
    if !entries.is_empty() {
        directories.push(few(&entries));
    }
    list(&directories)
}

/// The size of places that have the same name.
fn amount(places: &[&DataPlace]) -> String {
    let sizes = places.iter().filter_map(|place| place.content.bytes());
    let is_measured = |place: &&DataPlace| place.content.bytes().is_some() && !place.is_larger;
    match (sizes.reduce(u64::saturating_add), places[0].content) {
        (Some(size), _) if places.iter().all(is_measured) => format!(" ({})", bytes(size)),
        (Some(size), _) => format!(" (more than {})", bytes(size)),
        (None, PlaceContent::Data { .. }) if places[0].kind != PlaceKind::Unsaved => {
            " (size unknown)".to_owned()
        }
        (None, PlaceContent::Unreadable) => " (could not be read)".to_owned(),
        (None, _) => String::new(),
    }
}

/// The objection to the loss of these places of one member.
pub(super) fn objection(member: &PodName, lost: &[&DataPlace], namespace: &Namespace) -> Objection {
    let with_amount = |place: &&DataPlace| {
        let words = format!("{}{}", place.title(), amount(&[place]));
        (place.kind, words)
    };
    let places = join(lost.iter().map(with_amount));
    let are_all = |kind| lost.iter().all(|place| place.kind == kind);
    if are_all(PlaceKind::UnpinnedVolume) {
        let reason = format!("{member} may get another node, and start empty: {places}");
        return Rule::Ephemeral
            .permanent(reason)
            .requirement("a member must start with its data")
            .about(member.clone())
            .fix("pin that PV to its node: docs/findings.md#volume-unpinned");
    }

    let reason = format!("{member} would lose what is not on a PVC: {places}");
    let objection = Rule::Ephemeral.permanent(reason).about(member.clone());
    let cure = if are_all(PlaceKind::Unsaved) {
        "put these values into the template"
    } else {
        "move that data to a PVC"
    };
    if lost.iter().any(|place| place.declaration.is_empty()) {
        return objection.fix(cure);
    }
    let entries = lost.iter().flat_map(|place| &place.declaration);
    let (set, _ordinal) = member.as_str().rsplit_once('-').unwrap_or_default();
    let annotate = declare_scratch(set, namespace, entries.map(String::as_str));
    objection.fix(text!("{cure}; if it may be lost, {}", annotate))
}
