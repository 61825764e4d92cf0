"""Saved clusters of any size, for `--from`."""

import json
import pathlib

CREATED = "2027-01-01T00:00:00Z"
CLAIM = {"accessModes": ["ReadWriteOnce"], "storageClassName": "disks", "resources": {"requests": {"storage": "1Gi"}}}


def make(version, kind, name, metadata=None, **fields):
    metadata = {"name": name, "uid": f"{kind}-{name}", "creationTimestamp": CREATED, **(metadata or {})}
    if kind not in {"Node", "PersistentVolume"}:
        metadata["namespace"] = "shop"
    return {"apiVersion": version, "kind": kind, "metadata": metadata, **fields}


def pod_spec(tag):
    mount = {"name": "data", "mountPath": "/var/lib/postgresql/data"}
    return {"containers": [{"name": "postgres", "image": f"postgres:{tag}", "volumeMounts": [mount]}]}


def manifests(name, members, tag):
    labels = {"app": name}
    spec = {
        "serviceName": name,
        "replicas": members,
        "selector": {"matchLabels": labels},
        "template": {"metadata": {"labels": labels}, "spec": pod_spec(tag)},
        "volumeClaimTemplates": [{"metadata": {"name": "data"}, "spec": CLAIM}],
    }
    budget = {"maxUnavailable": 1, "selector": {"matchLabels": labels}}
    return [
        make("apps/v1", "StatefulSet", name, spec=spec),
        make("v1", "Service", name, spec={"clusterIP": "None", "selector": labels, "ports": [{"port": 5432}]}),
        make("policy/v1", "PodDisruptionBudget", name, spec=budget),
    ]


def member(set_name, ordinal, node):
    name = f"{set_name}-{ordinal}"
    claim, volume = f"data-{name}", f"pv-{name}"
    owner = {"apiVersion": "apps/v1", "kind": "StatefulSet", "name": set_name, "uid": f"StatefulSet-{set_name}"}
    metadata = {"labels": {"app": set_name}, "ownerReferences": [owner | {"controller": True}]}
    volumes = [{"name": "data", "persistentVolumeClaim": {"claimName": claim}}]
    running = {"phase": "Running", "conditions": [{"type": "Ready", "status": "True", "lastTransitionTime": CREATED}]}
    disk = {
        "capacity": {"storage": "1Gi"},
        "claimRef": {"name": claim, "namespace": "shop", "uid": f"PersistentVolumeClaim-{claim}"},
        "csi": {"driver": "disks.example.com", "volumeHandle": volume},
    }
    return [
        make("v1", "Pod", name, metadata, spec=pod_spec("17") | {"nodeName": node, "volumes": volumes}, status=running),
        make("v1", "PersistentVolumeClaim", claim, spec=CLAIM | {"volumeName": volume}, status={"phase": "Bound"}),
        make("v1", "PersistentVolume", volume, spec=disk, status={"phase": "Bound"}),
    ]


def write(sets, members):
    """Writes cluster.json, and next.json with a new image for each StatefulSet."""
    nodes = [f"node-{number}" for number in range(max(3, sets * members // 50))]
    ready = {"conditions": [{"type": "Ready", "status": "True"}]}
    cluster = [make("v1", "Node", node, status=ready) for node in nodes]
    upgrade = []
    for number in range(sets):
        name = f"db{number}"
        cluster += manifests(name, members, "17")
        upgrade += manifests(name, members, "17.1")
        for ordinal in range(members):
            cluster += member(name, ordinal, nodes[(number * members + ordinal) % len(nodes)])
    for file, items in ("cluster.json", cluster), ("next.json", upgrade):
        pathlib.Path(file).write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": items}))
