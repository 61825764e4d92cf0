//! Service meshes: the labels and annotations by which a pod joins one, and their proxies.

struct Mesh {
    switches: &'static [&'static str],
    /// The containers that it injects. Without any, joining it adds no container to a pod.
    proxies: &'static [&'static str],
}

const MESHES: [Mesh; 5] = [
    Mesh {
        switches: &["istio.io/rev", "sidecar.istio.io/inject"],
        proxies: &["istio-proxy"],
    },
    Mesh {
        switches: &["istio.io/dataplane-mode"],
        proxies: &[],
    },
    Mesh {
        switches: &["linkerd.io/inject"],
        proxies: &["linkerd-proxy"],
    },
    Mesh {
        switches: &["kuma.io/sidecar-injection"],
        proxies: &["kuma-sidecar"],
    },
    Mesh {
        switches: &["consul.hashicorp.com/connect-inject"],
        proxies: &["consul-dataplane", "envoy-sidecar"],
    },
];

/// Whether a container has the name of one that a mesh injects.
pub fn is_mesh_proxy(container: &str) -> bool {
    MESHES.iter().any(|mesh| mesh.proxies.contains(&container))
}

/// Whether a pod joins a mesh, or stays out of it, by this label or annotation.
pub fn is_mesh_switch(key: &str) -> bool {
    MESHES.iter().any(|mesh| mesh.switches.contains(&key))
}

/// Whether this value of a label or an annotation turns an injection off.
pub fn is_opt_out(value: &str) -> bool {
    matches!(value, "false" | "disabled" | "none")
}

/// Whether a pod with these containers has what the mesh of a switch injects. The switch itself
/// proves nothing: it can be added after admission.
pub fn has_proxy_of(switch: &str, containers: &[&str]) -> bool {
    let Some(mesh) = MESHES.iter().find(|mesh| mesh.switches.contains(&switch)) else {
        return false;
    };
    mesh.proxies.is_empty() || mesh.proxies.iter().any(|name| containers.contains(name))
}
