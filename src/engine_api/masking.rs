//! Masks the names and states that a topology has from servers, whichever engine has parsed them.
//! Ordinary users of a database choose some of them.

use crate::model::{CopyState, Known, Topology};
use crate::phrase::{Quote, mask, name_or_quote};

pub(super) fn mask_texts(topology: &mut Topology) {
    let mut texts: Vec<&mut String> = Vec::new();
    let mut identifiers: Vec<&mut String> = Vec::new();
    match &mut topology.version {
        Known::Value(version) => identifiers.push(version),
        Known::Unknown(why) => texts.push(why),
    }
    texts.extend(&mut topology.upstream);
    texts.extend(&mut topology.title);
    texts.extend(&mut topology.cluster);
    texts.extend(topology.sync.as_mut().map(|rule| &mut rule.setting));
    if let Known::Value(names) = &mut topology.members_without_pod {
        texts.extend(names);
    }

    for member in &mut topology.members {
        let fields = [
            &mut member.name,
            &mut member.shown_as,
            &mut member.share,
            &mut member.replication,
            &mut member.position,
            &mut member.unshared,
            &mut member.system_id,
        ];
        texts.extend(fields.into_iter().flatten());
        identifiers.extend(&mut member.source);
        identifiers.extend(&mut member.slot);
        texts.extend(member.followers.iter_mut().flatten());
        texts.extend(member.follower_addresses.iter_mut().map(|(name, _)| name));
        if let Known::Unknown(why) = &mut member.role {
            texts.push(why);
        }
    }
    for slot in &mut topology.slots {
        identifiers.push(&mut slot.name);
        texts.extend(&mut slot.state);
    }
    for part in &mut topology.parts {
        texts.extend(&mut part.name);
        for copy in &mut part.copies {
            if let CopyState::Behind(why) = &mut copy.state {
                texts.push(why);
            }
        }
    }
    for finding in &mut topology.findings {
        texts.push(&mut finding.predicate);
        texts.extend(&mut finding.evidence);
        finding.why.mask();
        for option in &mut finding.options {
            option.action.mask();
            option.brief.mask();
        }
    }
    // Reasons keep their backticks, because engines name settings and commands in them.
    for objection in &mut topology.objections {
        objection.reason = mask(&objection.reason);
    }

    for name in identifiers {
        *name = name_or_quote(name.as_str());
    }
    for text in texts {
        Quote::new(text).unmarked().clone_into(text);
    }
}
