//! Changes objects. Changes are conditional, are not retried here, and never write a decoded object back. All of them can fail with
//! [`ClusterError::Outdated`] if the object changes between reading and writing; nothing was written then.

use bytes::Bytes;
use http::{HeaderValue, Method, Request, header};
use kube::client::Body;
use serde_json::{Value, json};

use super::list::json_items;
use super::{Address, Cluster, ClusterError, JSON};
use crate::model::{Namespace, WRITES_ANNOTATION};
use crate::plan::{ObjectRef, Permission, Plan, WorkloadRef};

/// The field manager, as recorded in `managedFields`.
pub(super) const MANAGER: &str = "kubectl-stateful";

const MERGE_PATCH: &str = "application/merge-patch+json";

const JSON_PATCH: &str = "application/json-patch+json";

/// Whether a change is only validated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RequestMode {
    /// The change is applied.
    Apply,
    /// The server validates the change but does not apply it.
    DryRun,
}

impl RequestMode {
    fn query(self) -> String {
        let dry = if self == Self::DryRun { "&dryRun=All" } else { "" };
        format!("?fieldManager={MANAGER}{dry}")
    }
}

/// A change of one entry in a map of an object; `None` if the entry does not exist.
struct MapEntry<'a> {
    path: [&'static str; 2],
    key: &'a str,
    from: Option<&'a str>,
    to: Option<&'a str>,
}

impl MapEntry<'_> {
    /// The patch for this version of the object; `None` if it has the new value already.
    fn patch(&self, address: &Address, object: &Value) -> Result<Option<Value>, ClusterError> {
        let [outer, inner] = self.path;
        let found = object.get(outer).and_then(|outer| outer.get(inner)?.get(self.key)?.as_str());
        if found == self.to {
            return Ok(None);
        }
        if found != self.from {
            let quote =
                |value: Option<&str>| value.map_or_else(|| "not set".to_owned(), |value| format!("\"{value}\""));
            return Err(ClusterError::Conflict(format!(
                "{} of {}/{} is {}, not {}: another user or controller changed it",
                self.key,
                address.resource,
                object["metadata"]["name"].as_str().unwrap_or_default(),
                quote(found),
                quote(self.from)
            )));
        }
        let mut patch = json!({"metadata": {"resourceVersion": object.pointer("/metadata/resourceVersion")}});
        patch[outer][inner] = json!({self.key: self.to});
        Ok(Some(patch))
    }
}

impl Cluster {
    /// Sets `spec.replicas` of a StatefulSet, if it has the planned uid and number of replicas.
    ///
    /// # Errors
    /// [`ClusterError::Conflict`] if another user or controller changed it in the meantime.
    pub(crate) async fn scale(
        &self,
        workload: &WorkloadRef,
        from: u32,
        to: u32,
        mode: RequestMode,
    ) -> Result<(), ClusterError> {
        let WorkloadRef { namespace, name, uid } = workload;
        let path = format!("/apis/apps/v1/namespaces/{namespace}/statefulsets/{name}/scale");
        let scale = self.get(&path, JSON, "get statefulsets/scale").await?;
        let scale: Value = serde_json::from_slice(&scale)
            .map_err(|error| self.unexpected_response("get statefulsets/scale", error))?;
        if scale.pointer("/metadata/uid").and_then(Value::as_str) != Some(uid.as_str()) {
            return Err(ClusterError::NotFound(format!("statefulset/{name} was deleted and recreated")));
        }
        let found = scale.pointer("/spec/replicas").and_then(Value::as_u64).unwrap_or(0);
        if found != u64::from(from) {
            let message = format!("replicas is {found}, not {from}: another user or controller changed it");
            return Err(ClusterError::Conflict(message));
        }
        let version = scale.pointer("/metadata/resourceVersion").cloned().unwrap_or_default();
        let body = json!({"metadata": {"resourceVersion": version}, "spec": {"replicas": to}});
        let path = format!("{path}{}", mode.query());
        self.send_write(Method::PATCH, &path, MERGE_PATCH, Some(&body), "patch statefulsets/scale").await?;
        Ok(())
    }

    /// Deletes a PVC, if it has the planned uid. A missing object is not an error.
    pub(crate) async fn delete_claim(
        &self,
        namespace: &Namespace,
        claim: &ObjectRef,
        mode: RequestMode,
    ) -> Result<(), ClusterError> {
        let address = Address::new("/api/v1", namespace, "persistentvolumeclaims", Some(&claim.name));
        self.delete(&address, claim.uid.as_str(), &json!({}), mode).await
    }

    /// Deletes a pod, if it has the planned uid. A missing object is not an error.
    pub(crate) async fn delete_pod(
        &self,
        namespace: &Namespace,
        pod: &ObjectRef,
        grace_seconds: u32,
        mode: RequestMode,
    ) -> Result<(), ClusterError> {
        let address = Address::new("/api/v1", namespace, "pods", Some(&pod.name));
        self.delete(&address, pod.uid.as_str(), &json!({"gracePeriodSeconds": grace_seconds}), mode).await
    }

    /// Evicts a pod, if it has the planned uid. A missing object is not an error. Returns `false` if a PDB does not allow the
    /// eviction now.
    pub(crate) async fn evict(
        &self,
        namespace: &Namespace,
        pod: &ObjectRef,
        mode: RequestMode,
    ) -> Result<bool, ClusterError> {
        let name = format!("{}/eviction", pod.name);
        let address = Address::new("/api/v1", namespace, "pods", Some(&name));
        let dry = if mode == RequestMode::DryRun { json!(["All"]) } else { json!([]) };
        let eviction = json!({
            "apiVersion": "policy/v1",
            "kind": "Eviction",
            "metadata": {"name": pod.name, "namespace": namespace},
            "deleteOptions": {"preconditions": {"uid": pod.uid}, "dryRun": dry},
        });
        match self.send_write(Method::POST, &address.path, JSON, Some(&eviction), "create pods/eviction").await {
            Ok(_) | Err(ClusterError::NotFound(_)) => Ok(true),
            // An overloaded API server returns 429, too.
            Err(ClusterError::Server { code: 429, message, .. }) if message.contains("disruption budget") => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// Changes one label in the selector of a Service, if the Service has the planned uid and selects a member of the same
    /// StatefulSet: `kubectl apply` resets the selector to the member in the manifest.
    ///
    /// # Errors
    /// [`ClusterError::Conflict`] if another user or controller changed it in the meantime.
    pub(crate) async fn set_selector(
        &self,
        namespace: &Namespace,
        service: &ObjectRef,
        key: &str,
        (from, to): (&str, &str),
        mode: RequestMode,
    ) -> Result<(), ClusterError> {
        let address = Address::new("/api/v1", namespace, "services", Some(&service.name));
        let object = self.read_same_object(&address, service).await?;
        let set = |pod: &str| pod.rsplit_once('-').map(|(set, _)| set.to_owned());
        let member =
            object["spec"]["selector"][key].as_str().filter(|found| [set(from), set(to)].contains(&set(found)));
        let entry = MapEntry { path: ["spec", "selector"], key, from: member.or(Some(from)), to: Some(to) };
        let Some(mut patch) = entry.patch(&address, &object)? else { return Ok(()) };
        patch["metadata"]["annotations"] = json!({WRITES_ANNOTATION: "true"});
        self.patch_with_mode(&address, &patch, mode).await.map(|_| ())
    }

    /// Changes a label of a pod, if the pod has the planned uid and the label the planned value.
    ///
    /// # Errors
    /// [`ClusterError::Conflict`] if another user or controller changed it in the meantime.
    pub(crate) async fn set_label(
        &self,
        namespace: &Namespace,
        pod: &ObjectRef,
        key: &str,
        (from, to): (Option<&str>, Option<&str>),
        mode: RequestMode,
    ) -> Result<(), ClusterError> {
        let address = Address::new("/api/v1", namespace, "pods", Some(&pod.name));
        let object = self.read_same_object(&address, pod).await?;
        self.change_map_entry(&address, &object, &MapEntry { path: ["metadata", "labels"], key, from, to }, mode).await
    }

    /// Cordons or uncordons a node, if it has the planned uid.
    ///
    /// # Errors
    /// [`ClusterError::Conflict`] if another user or controller changed it in the meantime, or has cordoned it already.
    pub(crate) async fn cordon(&self, node: &ObjectRef, cordoned: bool, mode: RequestMode) -> Result<(), ClusterError> {
        let address = Address::cluster_scoped("nodes", Some(&node.name));
        let found = self.read_same_object(&address, node).await?;
        let is_cordoned = found.pointer("/spec/unschedulable").and_then(Value::as_bool).unwrap_or(false);
        match (is_cordoned, cordoned) {
            // This run would later uncordon a node that another user has cordoned.
            (true, true) => {
                let message = format!("another user or controller has already cordoned node/{}", node.name);
                return Err(ClusterError::Conflict(message));
            }
            // Already uncordoned.
            (false, false) => return Ok(()),
            (true, false) | (false, true) => {}
        }
        let patch = json!({
            "metadata": {"resourceVersion": found.pointer("/metadata/resourceVersion")},
            "spec": {"unschedulable": if cordoned { json!(true) } else { Value::Null }},
        });
        self.patch_with_mode(&address, &patch, mode).await.map(|_| ())
    }

    /// Sets an annotation of a StatefulSet, if it has the planned uid.
    pub(crate) async fn annotate(
        &self,
        workload: &WorkloadRef,
        key: &str,
        value: &str,
        mode: RequestMode,
    ) -> Result<(), ClusterError> {
        let address = Address::statefulset(workload);
        // The server rejects the patch if the uid differs, because a uid cannot be changed.
        let patch = json!({"metadata": {"uid": workload.uid, "annotations": {key: value}}});
        self.patch_with_mode(&address, &patch, mode).await.map(|_| ())
    }

    /// Changes one entry in a map of an object, if the object is unchanged and the entry has the planned value.
    async fn change_map_entry(
        &self,
        address: &Address,
        object: &Value,
        entry: &MapEntry<'_>,
        mode: RequestMode,
    ) -> Result<(), ClusterError> {
        let Some(patch) = entry.patch(address, object)? else { return Ok(()) };
        self.patch_with_mode(address, &patch, mode).await.map(|_| ())
    }

    /// Creates an Event for a StatefulSet. Errors are ignored: the user may lack the permission, and the change itself does not depend on
    /// it.
    pub(crate) async fn record_event(
        &self,
        workload: &WorkloadRef,
        reason: &str,
        message: &str,
        warning: bool,
        at: jiff::Timestamp,
    ) {
        let at = at.strftime("%Y-%m-%dT%H:%M:%SZ").to_string();
        let event = json!({
            "apiVersion": "v1",
            "kind": "Event",
            "metadata": {"generateName": format!("{}.", workload.name)},
            "involvedObject": {
                "apiVersion": "apps/v1", "kind": "StatefulSet", "namespace": workload.namespace, "name": workload.name,
                "uid": workload.uid,
            },
            "reason": reason,
            "message": message,
            "type": if warning { "Warning" } else { "Normal" },
            "source": {"component": MANAGER},
            "firstTimestamp": at,
            "lastTimestamp": at,
            "count": 1,
        });
        let _ = self.create_object(&Address::new("/api/v1", &workload.namespace, "events", None), &event).await;
    }

    /// Reads the uid of a pod of a StatefulSet; `None` if it does not exist.
    ///
    /// # Errors
    /// [`ClusterError::Conflict`] if a pod of this name has another controller, or none.
    pub(crate) async fn member_uid(&self, plan: &Plan, name: &str) -> Result<Option<String>, ClusterError> {
        let workload = &plan.workload;
        let address = Address::new("/api/v1", &workload.namespace, "pods", Some(name));
        let Some(pod) = self.read_optional(&address).await? else { return Ok(None) };
        let mut owners = pod["metadata"]["ownerReferences"].as_array().into_iter().flatten();
        if !owners.any(|owner| plan.statefulsets().any(|set| owner["uid"] == set.uid.as_str())) {
            return Err(ClusterError::Conflict(format!("pod/{name} does not belong to statefulset/{}", workload.name)));
        }
        Ok(pod["metadata"]["uid"].as_str().map(str::to_owned))
    }

    /// Reads one object, if it has the planned uid.
    ///
    /// # Errors
    /// [`ClusterError::NotFound`] if it was deleted and recreated.
    pub(super) async fn read_same_object(
        &self,
        address: &Address,
        object_ref: &ObjectRef,
    ) -> Result<Value, ClusterError> {
        let object = self.read_object(address).await?;
        if object.pointer("/metadata/uid").and_then(Value::as_str) != Some(object_ref.uid.as_str()) {
            return Err(ClusterError::NotFound(format!(
                "{}/{} was deleted and recreated",
                address.resource, object_ref.name
            )));
        }
        Ok(object)
    }

    /// Reads a StatefulSet, if it has the planned uid.
    ///
    /// # Errors
    /// [`ClusterError::NotFound`] if it was deleted and recreated.
    pub(super) async fn read_statefulset(&self, workload: &WorkloadRef) -> Result<Value, ClusterError> {
        let object_ref = ObjectRef { name: workload.name.to_string(), uid: workload.uid.clone() };
        self.read_same_object(&Address::statefulset(workload), &object_ref).await
    }

    /// Reads one object, or a list.
    pub(crate) async fn read_object(&self, address: &Address) -> Result<Value, ClusterError> {
        let action = format!("get {}", address.resource);
        let body = self.get(&address.path, JSON, &action).await?;
        serde_json::from_slice(&body).map_err(|error| self.unexpected_response(&action, error))
    }

    /// Lists the objects that have a label with this value.
    pub(crate) async fn list_labelled(
        &self,
        address: &Address,
        label: &str,
        value: &str,
    ) -> Result<Vec<Value>, ClusterError> {
        let query = form_urlencoded::Serializer::new(String::new())
            .append_pair("labelSelector", &format!("{label}={value}"))
            .finish();
        self.list_all(&Address { path: format!("{}?{query}", address.path), resource: address.resource }).await
    }

    /// Lists objects as JSON.
    pub(crate) async fn list_all(&self, address: &Address) -> Result<Vec<Value>, ClusterError> {
        let action = format!("list {}", address.resource);
        let body = self.get(&address.path, JSON, &action).await?;
        match json_items(&body) {
            Ok((items, None)) => Ok(items),
            Ok((_, Some(_))) => Err(self.unexpected_response(&action, "the list is incomplete")),
            Err(why) => Err(self.unexpected_response(&action, why)),
        }
    }

    /// Creates an object and returns it as stored by the server.
    pub(crate) async fn create_object(&self, list: &Address, object: &Value) -> Result<Value, ClusterError> {
        self.create_with_mode(list, object, RequestMode::Apply).await
    }

    pub(super) async fn create_with_mode(
        &self,
        list: &Address,
        object: &Value,
        mode: RequestMode,
    ) -> Result<Value, ClusterError> {
        let path = format!("{}{}", list.path, mode.query());
        self.send_write(Method::POST, &path, JSON, Some(object), &format!("create {}", list.resource)).await
    }

    /// Changes an object with a merge patch, which contains the resourceVersion that it is based on.
    pub(crate) async fn patch_object(&self, address: &Address, patch: &Value) -> Result<Value, ClusterError> {
        self.patch_with_mode(address, patch, RequestMode::Apply).await
    }

    pub(super) async fn patch_with_mode(
        &self,
        address: &Address,
        patch: &Value,
        mode: RequestMode,
    ) -> Result<Value, ClusterError> {
        let uri = format!("{}{}", address.path, mode.query());
        self.send_write(Method::PATCH, &uri, MERGE_PATCH, Some(patch), &format!("patch {}", address.resource)).await
    }

    /// Changes an object with a JSON patch, which tests the values that it is based on.
    pub(super) async fn patch_json(
        &self,
        address: &Address,
        operations: &Value,
        mode: RequestMode,
    ) -> Result<Value, ClusterError> {
        let path = format!("{}{}", address.path, mode.query());
        self.send_write(Method::PATCH, &path, JSON_PATCH, Some(operations), &format!("patch {}", address.resource))
            .await
    }

    /// Deletes an object, if it has this uid. A missing object is not an error.
    pub(crate) async fn delete_object(&self, address: &Address, uid: &str) -> Result<(), ClusterError> {
        self.delete(address, uid, &json!({}), RequestMode::Apply).await
    }

    /// Reads one object; `None` if it does not exist.
    pub(crate) async fn read_optional(&self, address: &Address) -> Result<Option<Value>, ClusterError> {
        match self.read_object(address).await {
            Ok(object) => Ok(Some(object)),
            Err(ClusterError::NotFound(_)) => Ok(None),
            Err(error) => Err(error),
        }
    }

    pub(super) async fn delete(
        &self,
        address: &Address,
        uid: &str,
        extra_options: &Value,
        mode: RequestMode,
    ) -> Result<(), ClusterError> {
        let dry = if mode == RequestMode::DryRun { json!(["All"]) } else { json!([]) };
        let mut options =
            json!({"apiVersion": "v1", "kind": "DeleteOptions", "preconditions": {"uid": uid}, "dryRun": dry});
        for (option, value) in extra_options.as_object().into_iter().flatten() {
            options[option] = value.clone();
        }
        let action = format!("delete {}", address.resource);
        match self.send_write(Method::DELETE, &address.path, JSON, Some(&options), &action).await {
            Ok(_) | Err(ClusterError::NotFound(_)) => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// Whether the user has a permission in a namespace.
    pub(crate) async fn is_allowed(
        &self,
        namespace: &Namespace,
        permission: &Permission,
    ) -> Result<bool, ClusterError> {
        let review = json!({
            "apiVersion": "authorization.k8s.io/v1",
            "kind": "SelfSubjectAccessReview",
            "spec": {"resourceAttributes": {
                "namespace": namespace, "verb": permission.verb, "group": permission.group,
                "resource": permission.resource, "subresource": permission.subresource,
            }},
        });
        let path = "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews";
        let response =
            self.send_write(Method::POST, path, JSON, Some(&review), "create selfsubjectaccessreviews").await?;
        Ok(response.pointer("/status/allowed").and_then(Value::as_bool) == Some(true))
    }

    /// The user name, as the API server reports it.
    pub(crate) async fn user(&self) -> Result<String, ClusterError> {
        let review = json!({"apiVersion": "authentication.k8s.io/v1", "kind": "SelfSubjectReview"});
        let path = "/apis/authentication.k8s.io/v1/selfsubjectreviews";
        let response = self.send_write(Method::POST, path, JSON, Some(&review), "create selfsubjectreviews").await?;
        let name = response.pointer("/status/userInfo/username").and_then(Value::as_str);
        name.map(str::to_owned)
            .ok_or_else(|| self.unexpected_response("create selfsubjectreviews", "it has no user name"))
    }

    /// Sends one change, once. After an error, the caller must find out whether the change was applied.
    async fn send_write(
        &self,
        method: Method,
        path: &str,
        content_type: &'static str,
        body: Option<&Value>,
        action: &str,
    ) -> Result<Value, ClusterError> {
        let body = body.map(Value::to_string).unwrap_or_default();
        let mut request = Request::builder()
            .method(method)
            .uri(path)
            .body(Body::from(body.into_bytes()))
            .map_err(|error| ClusterError::Malformed(format!("{action}: invalid path: {error}")))?;
        request.headers_mut().insert(header::ACCEPT, HeaderValue::from_static(JSON));
        request.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static(content_type));
        let response: Bytes = self.send(request, action).await?;
        serde_json::from_slice(&response).map_err(|error| self.unexpected_response(action, error))
    }
}
