//! The fields whose change the API server rejects. Its own error does not name them.

use super::{Kind, Prediction, Update};
use crate::model::{CLAIM_TEMPLATES, ClaimTemplate, Command, Request, Severity};
use crate::phrase::{list, quantity};

pub(super) fn predict(update: &Update<'_>) -> Option<Prediction> {
    let Update {
        old_spec, new_spec, ..
    } = update;
    let fields = old_spec.immutable_differences(new_spec);
    if fields.is_empty() {
        return None;
    }

    let message = format!("the API server rejects the change of {}", list(&fields));
    let details = fields
        .iter()
        .flat_map(|field| old_spec.describe(new_spec, field));
    let mut finding = Prediction::new(
        Severity::Critical,
        Kind::ImmutableField,
        update.old,
        message,
    )
    .details(details);

    // `resize` and `migrate` change the template too.
    let mut remaining = (*old_spec).clone();
    for (index, old) in update.old.claim_templates.iter().enumerate() {
        let mut templates = update.new.claim_templates.iter();
        if let Some(new) = templates.find(|new| new.name == old.name)
            && let Some((action, command)) = change_volumes(update, old, new)
        {
            finding = finding.option(action, command);
            let spec = &mut remaining.0[CLAIM_TEMPLATES][index]["spec"];
            spec["resources"]["requests"]["storage"] = new.size_bytes.map(quantity).into();
            if let Some(class) = &new.class {
                spec["storageClassName"] = class.as_str().into();
            }
        }
    }
    if remaining.immutable_differences(new_spec).is_empty() {
        return Some(finding);
    }
    let mut pods = update.running.pods.iter();
    let needs_restart = update.old.service != update.new.service
        || pods.any(|pod| update.new.has_outdated_volumes(pod));
    let action = if needs_restart {
        "before the upgrade, apply that; the members must restart for it"
    } else {
        "before the upgrade, apply that while the pods keep running"
    };
    Some(finding.option(action, update.running.recreate()))
}

/// The command that gives the PVCs and their template another size or class.
fn change_volumes(
    update: &Update<'_>,
    old: &ClaimTemplate,
    new: &ClaimTemplate,
) -> Option<(&'static str, Command)> {
    let set = update.old;
    let class = if new.class == old.class {
        None
    } else {
        new.class.as_ref().filter(|class| !class.is_empty())
    };
    let bytes = if new.size_bytes == old.size_bytes {
        None
    } else {
        new.size_bytes
    };
    let template = (set.claim_templates.len() > 1).then(|| old.name.clone());
    if class.is_none() && bytes > old.size_bytes {
        let request = Request::Resize {
            set: set.name(),
            bytes: bytes?,
            template,
        };
        let action = "before the upgrade, expand the volumes";
        return Some((action, update.running.plugin(request)));
    }

    if class.is_none() && bytes.is_none() {
        return None;
    }
    let request = Request::MigrateVolumes {
        set: set.name(),
        class: class.cloned(),
        bytes,
        template,
    };
    let action = "before the upgrade, copy the data to such volumes";
    Some((action, update.running.plugin(request)))
}
