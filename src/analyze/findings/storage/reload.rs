//! The way of a single PostgreSQL onto a PVC, from an emptyDir or from a volume of its image. No
//! other pod can mount those, so the data travels as a dump.

use itertools::Itertools;
use serde_json::{Value, json};

use crate::analyze::facts::context::SetContext;
use crate::analyze::facts::owners;
use crate::analyze::findings::cures::is_plain_path;
use crate::model::{
    Call, Command, ContainerSpec, EphemeralKind, Resource, StorageClass, UpdateStrategy,
};
use crate::phrase::{command, is_plain, kubectl, stateful_exec};

/// The default of most charts. `remedies.yaml` names it.
const SIZE: &str = "8Gi";

/// The new data directory on a PVC that exists. An earlier one must not have this name.
const NEW_DIRECTORY: &str = "pgdata-restored";

/// One line that dumps, gives the template a new PVC, and restores.
pub(crate) fn onto_claim(context: &SetContext<'_>, server: &ContainerSpec) -> Option<Command> {
    let set = context.workload;
    let claim = format!("{}-data", set.meta.name);
    let has_default_class = !context.index.has_read(Resource::Classes)
        || context.index.classes().iter().any(StorageClass::is_default);
    if !has_default_class || context.index.claim(context.namespace(), &claim).is_some() {
        return None;
    }

    let patch = template_patch(context, server, &claim)?;
    let manifest = json!({
        "apiVersion": "v1",
        "kind": "PersistentVolumeClaim",
        "metadata": {"name": claim, "labels": set.template.labels},
        "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": SIZE}}},
    });
    reload(context, server, Some(&manifest), &patch)
}

/// One line that dumps, moves the data directory into the PVC that the server mounts, and restores.
/// Only the official image is known to take that directory from `PGDATA`.
pub(crate) fn into_own_claim(context: &SetContext<'_>, server: &ContainerSpec) -> Option<Command> {
    let mounts = server.mounts.iter();
    let (_, path) = mounts
        .filter(|(volume, _)| context.workload.has_claim_for(volume))
        .exactly_one()
        .ok()?;
    if server.image_base() != "postgres" || !is_plain_path(path) {
        return None;
    }
    let directory = format!("{}/{NEW_DIRECTORY}", path.trim_end_matches('/'));
    let variable = json!({"name": "PGDATA", "value": directory});
    let container = json!({"name": server.name.as_str(), "env": [variable]});
    let change = json!({"spec": {"template": {"spec": {"containers": [container]}}}});
    reload(context, server, None, &change)
}

/// Dumps, creates the object of a `manifest`, patches the StatefulSet, and restores. `None` unless
/// the controller would then replace the pod, and would report when its server is ready.
fn reload(
    context: &SetContext<'_>,
    server: &ContainerSpec,
    manifest: Option<&Value>,
    patch: &Value,
) -> Option<Command> {
    let set = context.workload;
    let namespace = context.namespace();
    let pod = set.pod_name(set.first_ordinal);
    if !server.readiness_probe
        || !matches!(
            set.update,
            UpdateStrategy::RollingUpdate { partition: 0, .. }
        )
        || owners::of(set).is_some_and(|owner| owner.reverts)
    {
        return None;
    }
    if !manifest.into_iter().chain([patch]).all(has_only_names) {
        return None;
    }

    // `set -C` keeps a second attempt from replacing the dump with that of an empty database.
    let file = command("{}.{}.sql", &[&pod, &namespace]);
    let dump = stateful_exec(&pod, &namespace, "pg_dumpall").followed_by(&format!(
        "| (set -C; umask 77; cat > {file}) && tail {file} | grep -q 'cluster dump complete'"
    ));
    let prepare = match manifest {
        Some(manifest) => dump
            .followed_by(&format!("&& echo '{manifest}'"))
            .pipe(kubectl("create -f - -n {}", &[&namespace])),
        None => dump,
    };
    let name = &set.meta.name;
    let line = prepare
        .and(kubectl("patch sts {} -n {}", &[name, &namespace]))
        .followed_by(&format!("-p '{patch}'"))
        .and(kubectl(
            "rollout status sts {} --timeout 10m -n {}",
            &[name, &namespace],
        ))
        .and(stateful_exec(&pod, &namespace, "psql").followed_by(&format!("< {file}")));
    Some(Call::Line(line).into())
}

/// Whether each text in a document is a name or a path. JSON does not escape the apostrophe that
/// would end it in a shell.
fn has_only_names(document: &Value) -> bool {
    match document {
        Value::String(text) => text.is_empty() || is_plain(text) || is_plain_path(text),
        Value::Array(items) => items.iter().all(has_only_names),
        Value::Object(fields) => fields
            .iter()
            .all(|(key, field)| is_plain(key) && has_only_names(field)),
        Value::Null | Value::Bool(_) | Value::Number(_) => true,
    }
}

/// Replaces the emptyDir that has the data directory.
fn template_patch(context: &SetContext<'_>, server: &ContainerSpec, claim: &str) -> Option<Value> {
    let directory = server
        .data_directory
        .as_deref()
        .unwrap_or("/var/lib/postgresql/data");
    let (volume, path) = server
        .mounts
        .iter()
        .filter(|(_, path)| std::path::Path::new(directory).starts_with(path))
        .exactly_one()
        .ok()?;
    let volumes = &context.workload.template.ephemeral_volumes;
    let kind = volumes.iter().find(|own| own.name == *volume)?.kind;
    if kind != EphemeralKind::EmptyDir || !is_plain_path(directory) {
        return None;
    }

    let source = json!({"claimName": claim});
    let replaced = json!({"name": volume, "emptyDir": null, "persistentVolumeClaim": source});
    let mut spec = json!({"volumes": [replaced]});
    // `initdb` refuses a directory with lost+found.
    if directory == path.as_str() && !server.sub_paths.contains_key(path) {
        let mount = json!({"mountPath": path, "subPath": "data"});
        spec["containers"] = json!([{"name": server.name.as_str(), "volumeMounts": [mount]}]);
    }
    Some(json!({"spec": {"template": {"spec": spec}}}))
}
