//! The way of a single PostgreSQL from an emptyDir to a PVC. No other pod can mount an emptyDir, so
//! the data travels as a dump.

use itertools::Itertools;
use serde_json::{Value, json};

use crate::analyze::facts::context::SetContext;
use crate::analyze::facts::owners;
use crate::analyze::findings::cures::is_plain_path;
use crate::model::{
    Call, Command, ContainerSpec, EphemeralKind, Resource, StorageClass, UpdateStrategy,
};
use crate::phrase::{command, kubectl, stateful_exec};

/// The default of most charts. `remedies.yaml` names it.
const SIZE: &str = "8Gi";

/// One line that dumps, gives the template a new PVC, and restores. `None` unless the controller
/// would replace the pod with one that has this PVC, and would report when its server is ready.
pub(crate) fn onto_claim(context: &SetContext<'_>, server: &ContainerSpec) -> Option<Command> {
    let set = context.workload;
    let namespace = context.namespace();
    let pod = set.pod_name(set.first_ordinal);
    let claim = format!("{}-data", set.meta.name);
    let has_default_class = !context.index.has_read(Resource::Classes)
        || context.index.classes().iter().any(StorageClass::is_default);
    if !has_default_class
        || !server.readiness_probe
        || !matches!(
            set.update,
            UpdateStrategy::RollingUpdate { partition: 0, .. }
        )
        || owners::of(set).is_some_and(|owner| owner.reverts)
        || context.index.claim(namespace, &claim).is_some()
    {
        return None;
    }

    let patch = template_patch(context, server, &claim)?;
    let manifest = json!({
        "apiVersion": "v1",
        "kind": "PersistentVolumeClaim",
        "metadata": {"name": claim, "labels": set.template.labels},
        "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": SIZE}}},
    });
    // JSON does not escape the apostrophe that would end it in a shell.
    if format!("{patch}{manifest}").contains('\'') {
        return None;
    }

    // `set -C` keeps a second attempt from replacing the dump with that of an empty database.
    let file = command("{}.{}.sql", &[&pod, &namespace]);
    let dump = format!(
        "pg_dumpall | (set -C; umask 77; cat > {file}) && tail {file} | grep -q 'cluster dump \
         complete' && echo '{manifest}'"
    );
    let name = &set.meta.name;
    let line = stateful_exec(&pod, &namespace, &dump)
        .pipe(kubectl("create -f - -n {}", &[&namespace]))
        .and(kubectl("patch sts {} -n {}", &[name, &namespace]))
        .followed_by(&format!("-p '{patch}'"))
        .and(kubectl(
            "rollout status sts {} --timeout 10m -n {}",
            &[name, &namespace],
        ))
        .and(stateful_exec(&pod, &namespace, &format!("psql < {file}")));
    Some(Call::Line(line).into())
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
