//! Requests to the API server.

use std::fmt;

use hyper::header::{ACCEPT, CONTENT_TYPE, HeaderName};
use hyper::{Method, http::request::Parts};
use serde_json::Value;

use super::cluster::{Kind, Patch, Selection};

/// A request.
#[derive(Clone, Debug)]
pub(crate) struct ApiRequest {
    pub(crate) method: Method,
    pub(crate) path: String,
    query: Vec<(String, String)>,
    content_type: String,
    pub(crate) accept: String,
    /// The body; null if there is none.
    pub(crate) body: Value,
}

impl ApiRequest {
    pub(crate) fn new(parts: &Parts, body: &[u8]) -> Self {
        let header = |name: HeaderName| {
            parts
                .headers
                .get(name)
                .and_then(|value| value.to_str().ok())
                .unwrap_or_default()
                .to_owned()
        };
        Self {
            method: parts.method.clone(),
            path: parts.uri.path().to_owned(),
            query: form_urlencoded::parse(parts.uri.query().unwrap_or_default().as_bytes())
                .into_owned()
                .collect(),
            content_type: header(CONTENT_TYPE),
            accept: header(ACCEPT),
            body: serde_json::from_slice(body).unwrap_or_default(),
        }
    }

    /// Returns all values of a parameter.
    pub(crate) fn parameters(&self, name: &str) -> Vec<String> {
        self.query
            .iter()
            .filter(|(key, _)| key == name)
            .map(|(_, value)| value.clone())
            .collect()
    }

    pub(crate) fn parameter(&self, name: &str) -> Option<&str> {
        self.query
            .iter()
            .find(|(key, _)| key == name)
            .map(|(_, value)| value.as_str())
    }

    /// Whether it is a dry run.
    pub(crate) fn is_dry_run(&self) -> bool {
        let dry = [&self.body["dryRun"], &self.body["deleteOptions"]["dryRun"]];
        self.parameter("dryRun") == Some("All") || dry.iter().any(|dry| dry[0] == "All")
    }

    /// Whether it changes an object. Access reviews do not.
    pub(crate) fn is_change(&self) -> bool {
        self.method != Method::GET && !self.is_dry_run() && !self.path.contains("/selfsubject")
    }

    /// Parses the selectors of a list request; `None` if one is not supported.
    pub(crate) fn selection(&self) -> Option<Selection> {
        let mut selection = Selection::default();
        let terms = |name| {
            self.parameter(name)
                .into_iter()
                .flat_map(|selector| selector.split(','))
        };
        for term in terms("labelSelector") {
            if let Some(key) = term.strip_prefix('!') {
                selection.without.push(key.to_owned());
                continue;
            }
            if term.contains(['!', '(', ' ']) {
                return None;
            }
            let (key, value) = term
                .split_once('=')
                .map_or((term, None), |(key, value)| (key, Some(value)));
            selection.labels.push((
                key.to_owned(),
                value.map(|value| value.trim_start_matches('=').to_owned()),
            ));
        }
        for term in terms("fieldSelector") {
            let (field, value) = term
                .split_once('=')
                .filter(|(field, _)| !field.ends_with('!'))?;
            selection
                .fields
                .push((format!("/{}", field.replace('.', "/")), value.to_owned()));
        }
        Some(selection)
    }

    /// Parses the patch; `None` if its type is not supported.
    pub(crate) fn patch(&self) -> Option<Patch> {
        match self.content_type.as_str() {
            "application/merge-patch+json" => Some(Patch::Merge(self.body.clone())),
            // `kubectl uncordon` and `kubectl taint` replace whole fields.
            "application/strategic-merge-patch+json"
                if self.body["spec"].as_object().is_some_and(|spec| {
                    spec.keys()
                        .all(|key| ["taints", "unschedulable"].contains(&key.as_str()))
                }) =>
            {
                Some(Patch::Merge(self.body.clone()))
            }
            "application/strategic-merge-patch+json"
                if self.body["spec"]["template"].is_object() =>
            {
                Some(Patch::Containers(
                    self.body["spec"]["template"]["spec"].clone(),
                ))
            }
            "application/strategic-merge-patch+json" => {
                let removed = &self.body["metadata"]["$deleteFromPrimitiveList/finalizers"];
                Some(Patch::RemoveFinalizers(removed.as_array()?.clone()))
            }
            "application/json-patch+json" => {
                let operations = self.body.as_array()?;
                let is_known = |one: &Value| one["op"] == "test" || one["op"] == "replace";
                operations
                    .iter()
                    .all(is_known)
                    .then(|| Patch::Operations(operations.clone()))
            }
            _ => None,
        }
    }
}

impl fmt::Display for ApiRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.method, self.path)?;
        self.query
            .iter()
            .try_for_each(|(key, value)| write!(f, " {key}={value}"))
    }
}

/// The object or list of an API path.
#[derive(Debug)]
pub(crate) struct Target {
    pub(crate) kind: &'static Kind,
    pub(crate) name: Option<String>,
    /// The rest of the path after the name.
    pub(crate) subresource: String,
}

impl Target {
    /// Parses a path; `None` if the namespace or the kind is not served. Heartbeats of nodes and
    /// journals may have their own.
    pub(crate) fn of(path: &str, namespace: &str) -> Option<Self> {
        let (api, rest) = match path.strip_prefix("/apis/") {
            Some(path) => path.split_at(path.match_indices('/').nth(1)?.0),
            None => path.strip_prefix("/api/")?.split_at(2),
        };
        let rest = rest.strip_prefix('/')?;
        let inside = |namespace: &str| rest.strip_prefix(&format!("namespaces/{namespace}/"));
        let inside = inside(namespace)
            .or_else(|| inside("kube-node-lease"))
            .or_else(|| inside("ops"));
        let (rest, is_inside) = inside.map_or((rest, false), |rest| (rest, true));
        let mut segments = rest.splitn(3, '/');
        let resource = segments.next()?;
        let kind = Kind::find(|kind| kind.api == api && kind.resource == resource)?;
        let name = segments.next().map(str::to_owned);
        let is_all_namespaces = kind.is_namespaced && name.is_none();
        (is_inside == kind.is_namespaced || is_all_namespaces).then_some(())?;
        Some(Self {
            kind,
            name,
            subresource: segments.next().unwrap_or_default().to_owned(),
        })
    }

    /// Returns the required permissions.
    pub(crate) fn permissions(&self, method: &Method) -> Vec<Permission> {
        let verb = match (method.as_str(), &self.name) {
            ("GET", Some(_)) => "get",
            ("GET", None) => "list",
            ("POST", _) => "create",
            ("PATCH", _) => "patch",
            ("PUT", _) => "update",
            ("DELETE", _) => "delete",
            (other, _) => other,
        };
        let (group, _) = self.kind.group_and_version();
        let subresource = self.subresource.split('/').next().unwrap_or_default();
        // Commands are run with a GET request. From Kubernetes 1.35 on, it also requires `create`.
        let verbs = if subresource == "exec" {
            vec![verb, "create"]
        } else {
            vec![verb]
        };
        verbs
            .into_iter()
            .map(|verb| Permission::new(verb, group, self.kind.resource, subresource))
            .collect()
    }
}

/// A permission, as in a rule of a role.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Permission {
    pub(crate) verb: String,
    /// The API group; empty for the core group.
    pub(crate) group: String,
    /// The resource, with the subresource if there is one: `pods/exec`.
    pub(crate) resource: String,
}

impl Permission {
    pub(crate) fn new(verb: &str, group: &str, resource: &str, subresource: &str) -> Self {
        let slash = if subresource.is_empty() { "" } else { "/" };
        Self {
            verb: verb.to_owned(),
            group: group.to_owned(),
            resource: format!("{resource}{slash}{subresource}"),
        }
    }
}

impl fmt::Display for Permission {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.verb, self.resource)
    }
}
