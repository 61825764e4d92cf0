//! Reads and changes single objects. Changes are patches, never decoded objects, and are not
//! retried here. A conditional one fails with [`ClusterError::Outdated`] if the object has changed
//! since it was read; nothing was written then.
//!
//! Outside this module, an [`Api`] changes only objects in a namespace, and creates only
//! [`Confined`] ones. All other writes need an [`Ownership`](super::Ownership).

use std::marker::PhantomData;

use http::{HeaderValue, Method, Request, header};
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::authentication::v1::SelfSubjectReview;
use k8s_openapi::api::authorization::v1::SelfSubjectAccessReview;
use k8s_openapi::api::autoscaling::v1::Scale;
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::{ConfigMap, Event, Pod, Service};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use k8s_openapi::{ClusterResourceScope, Metadata, NamespaceResourceScope, Resource};
use kube::client::Body;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::list::{json_items, path};
use super::{Cluster, ClusterError, JSON, Scope, Stored};
use crate::model::{Namespace, Uid};
use crate::phrase::text;

/// The field manager, as recorded in `managedFields`.
pub(crate) const MANAGER: &str = "kubectl-stateful";

const MERGE_PATCH: &str = "application/merge-patch+json";

const JSON_PATCH: &str = "application/json-patch+json";

/// Whether a change is only validated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RequestMode {
    Apply,
    /// The server validates the change but does not apply it.
    DryRun,
}

impl RequestMode {
    fn query(self, manager: &str) -> String {
        let dry = if self == Self::DryRun {
            "&dryRun=All"
        } else {
            ""
        };
        format!("?fieldManager={manager}{dry}")
    }

    /// The field `dryRun` of `DeleteOptions`.
    fn dry_run(self) -> Value {
        if self == Self::DryRun {
            json!(["All"])
        } else {
            json!([])
        }
    }
}

/// A kind whose objects take neither a node nor a PV with the rights of their creator.
pub(crate) trait Confined: Resource<Scope = NamespaceResourceScope> {}

impl Confined for ConfigMap {}
impl Confined for Event {}
impl Confined for Lease {}
impl Confined for Service {}
impl Confined for StatefulSet {}

/// The objects of one kind, in one namespace unless the kind is cluster-scoped.
pub(crate) struct Api<'c, K> {
    cluster: &'c Cluster,
    path: String,
    mode: RequestMode,
    manager: String,
    kind: PhantomData<K>,
}

impl<K: Resource + DeserializeOwned> Api<'_, K> {
    pub(crate) fn with_mode(self, mode: RequestMode) -> Self {
        Self { mode, ..self }
    }

    pub(super) fn with_manager(self, manager: String) -> Self {
        Self { manager, ..self }
    }

    /// Verb and resource, for messages.
    fn action(verb: &str) -> String {
        format!("{verb} {}", K::URL_PATH_SEGMENT)
    }

    pub(crate) async fn get(&self, name: &str) -> Result<Stored<K>, ClusterError> {
        self.cluster
            .get_object(&format!("{}/{name}", self.path), &Self::action("get"))
            .await
    }

    /// Reads an object; `None` if it does not exist.
    pub(crate) async fn find(&self, name: &str) -> Result<Option<Stored<K>>, ClusterError> {
        match self.get(name).await {
            Err(ClusterError::NotFound(_)) => Ok(None),
            found => found.map(Some),
        }
    }

    pub(crate) async fn list(&self) -> Result<Vec<Stored<K>>, ClusterError> {
        self.list_at(&self.path).await
    }

    /// Lists the objects that have a label with this value.
    pub(crate) async fn list_labelled(
        &self,
        label: &str,
        value: &str,
    ) -> Result<Vec<Stored<K>>, ClusterError> {
        self.list_selected("labelSelector", &format!("{label}={value}"))
            .await
    }

    /// Lists the objects that match a `labelSelector` or a `fieldSelector`.
    pub(crate) async fn list_selected(
        &self,
        parameter: &str,
        selector: &str,
    ) -> Result<Vec<Stored<K>>, ClusterError> {
        let query = form_urlencoded::Serializer::new(String::new())
            .append_pair(parameter, selector)
            .finish();
        self.list_at(&format!("{}?{query}", self.path)).await
    }

    async fn list_at(&self, path: &str) -> Result<Vec<Stored<K>>, ClusterError> {
        let action = Self::action("list");
        match json_items(&self.cluster.get(path, JSON, &action).await?) {
            Ok((items, None)) => items
                .into_iter()
                .map(|item| self.cluster.decode(item, &action))
                .collect(),
            Ok((_, Some(_))) => Err(self
                .cluster
                .unexpected_response(&action, "the list is incomplete")),
            Err(why) => Err(self.cluster.unexpected_response(&action, why)),
        }
    }

    /// Sends the creation of an object as a dry run, whatever the mode is.
    pub(crate) async fn dry_run_create(&self, manifest: &Value) -> Result<Stored<K>, ClusterError> {
        self.post(manifest, RequestMode::DryRun).await
    }

    /// Sends a whole new version of an object as a dry run, in which an unknown field is an error.
    /// The errors of a patch would quote the object.
    pub(crate) async fn dry_run_replace(
        &self,
        name: &str,
        object: &Value,
    ) -> Result<Stored<K>, ClusterError> {
        let query = RequestMode::DryRun.query(&self.manager);
        let uri = format!("{}/{name}{query}&fieldValidation=Strict", self.path);
        let action = Self::action("update");
        let response = self.cluster.write(Method::PUT, &uri, JSON, object, &action);
        self.cluster.decode(response.await?, &action)
    }

    pub(super) async fn send_create(&self, manifest: &Value) -> Result<Stored<K>, ClusterError> {
        self.post(manifest, self.mode).await
    }

    async fn post(&self, manifest: &Value, mode: RequestMode) -> Result<Stored<K>, ClusterError> {
        let uri = format!("{}{}", self.path, mode.query(&self.manager));
        let action = Self::action("create");
        self.cluster.decode(
            self.cluster
                .write(Method::POST, &uri, JSON, manifest, &action)
                .await?,
            &action,
        )
    }

    async fn send_patch<T: DeserializeOwned>(
        &self,
        name: &str,
        content_type: &'static str,
        patch: &Value,
        action: &str,
    ) -> Result<Stored<T>, ClusterError> {
        let uri = format!("{}/{name}{}", self.path, self.mode.query(&self.manager));
        self.cluster.decode(
            self.cluster
                .write(Method::PATCH, &uri, content_type, patch, action)
                .await?,
            action,
        )
    }

    pub(super) async fn send_delete(
        &self,
        name: &str,
        uid: &str,
        mut options: Value,
    ) -> Result<(), ClusterError> {
        options["apiVersion"] = json!("v1");
        options["kind"] = json!("DeleteOptions");
        options["preconditions"]["uid"] = json!(uid);
        options["dryRun"] = self.mode.dry_run();
        let mut path = format!("{}/{name}", self.path);
        if self.mode == RequestMode::DryRun {
            // The API server reads the query only if there is no body. A proxy may drop the body of
            // a DELETE, which has no defined meaning:
            // https://www.rfc-editor.org/rfc/rfc9110#name-delete
            path.push_str("?dryRun=All");
        }
        match self
            .cluster
            .write(
                Method::DELETE,
                &path,
                JSON,
                &options,
                &Self::action("delete"),
            )
            .await
        {
            Ok(_) | Err(ClusterError::NotFound(_)) => Ok(()),
            Err(error) => Err(error),
        }
    }
}

impl<K: Confined + DeserializeOwned> Api<'_, K> {
    pub(crate) async fn create(&self, manifest: &Value) -> Result<Stored<K>, ClusterError> {
        self.send_create(manifest).await
    }
}

impl<K: Resource<Scope = NamespaceResourceScope> + DeserializeOwned> Api<'_, K> {
    /// Sends a merge patch. It is conditional if it has a uid or a resource version.
    pub(crate) async fn patch(&self, name: &str, patch: &Value) -> Result<Stored<K>, ClusterError> {
        self.send_patch(name, MERGE_PATCH, patch, &Self::action("patch"))
            .await
    }

    /// Sends a JSON patch, which tests the values that it is based on.
    pub(crate) async fn patch_json(
        &self,
        name: &str,
        operations: &Value,
    ) -> Result<Stored<K>, ClusterError> {
        self.send_patch(name, JSON_PATCH, operations, &Self::action("patch"))
            .await
    }

    /// Deletes an object, if it has this uid. A missing object is not an error.
    pub(crate) async fn delete(&self, name: &str, uid: &str) -> Result<(), ClusterError> {
        self.delete_with(name, uid, json!({})).await
    }

    /// Like [`Self::delete`], with further fields of `DeleteOptions`.
    pub(crate) async fn delete_with(
        &self,
        name: &str,
        uid: &str,
        options: Value,
    ) -> Result<(), ClusterError> {
        self.send_delete(name, uid, options).await
    }
}

impl<K: Metadata<Ty = ObjectMeta> + DeserializeOwned> Api<'_, K> {
    /// Reads an object, if it has this uid.
    ///
    /// # Errors
    /// [`ClusterError::NotFound`] if it was deleted, or deleted and recreated.
    pub(crate) async fn get_same(&self, name: &str, uid: &Uid) -> Result<Stored<K>, ClusterError> {
        let found = self.get(name).await?;
        if found.uid() != uid.as_str() {
            return Err(ClusterError::NotFound(text!(
                "{}/{name} was deleted and recreated",
                K::URL_PATH_SEGMENT
            )));
        }
        Ok(found)
    }

    /// Reads an object; `None` if it was deleted, or deleted and recreated.
    pub(crate) async fn find_same(
        &self,
        name: &str,
        uid: &Uid,
    ) -> Result<Option<Stored<K>>, ClusterError> {
        Ok(self
            .find(name)
            .await?
            .filter(|found| found.uid() == uid.as_str()))
    }

    pub(super) async fn send_conditional_patch(
        &self,
        read: &Stored<K>,
        mut patch: Value,
    ) -> Result<Stored<K>, ClusterError> {
        patch["metadata"]["resourceVersion"] = json!(read.version());
        self.send_patch(read.name(), MERGE_PATCH, &patch, &Self::action("patch"))
            .await
    }
}

impl<K: Metadata<Ty = ObjectMeta, Scope = NamespaceResourceScope> + DeserializeOwned> Api<'_, K> {
    /// Sends a merge patch that applies only if the object has not changed since it was read.
    pub(crate) async fn patch_unchanged(
        &self,
        read: &Stored<K>,
        patch: Value,
    ) -> Result<Stored<K>, ClusterError> {
        self.send_conditional_patch(read, patch).await
    }

    /// Sets annotations of the object that was read, and removes those that are null. Fails if
    /// another object has its name by now.
    pub(crate) async fn annotate(
        &self,
        read: &Stored<K>,
        annotations: Value,
    ) -> Result<(), ClusterError> {
        let patch = json!({"metadata": {"uid": read.uid(), "annotations": annotations}});
        self.patch(read.name(), &patch).await.map(drop)
    }
}

impl Api<'_, StatefulSet> {
    pub(crate) async fn scale(&self, name: &str) -> Result<Stored<Scale>, ClusterError> {
        self.cluster
            .get_object(
                &format!("{}/{name}/scale", self.path),
                "get statefulsets/scale",
            )
            .await
    }

    pub(crate) async fn patch_scale(
        &self,
        name: &str,
        patch: &Value,
    ) -> Result<Stored<Scale>, ClusterError> {
        self.send_patch(
            &format!("{name}/scale"),
            MERGE_PATCH,
            patch,
            "patch statefulsets/scale",
        )
        .await
    }
}

impl Cluster {
    pub(crate) fn namespaced<K: Resource<Scope = NamespaceResourceScope>>(
        &self,
        namespace: &Namespace,
    ) -> Api<'_, K> {
        self.api(&Scope::One(namespace.clone()))
    }

    pub(crate) fn cluster_scoped<K: Resource<Scope = ClusterResourceScope>>(&self) -> Api<'_, K> {
        self.api(&Scope::All)
    }

    fn api<K: Resource>(&self, scope: &Scope) -> Api<'_, K> {
        Api {
            cluster: self,
            path: path::<K>(scope),
            mode: RequestMode::Apply,
            manager: MANAGER.to_owned(),
            kind: PhantomData,
        }
    }

    /// Lists the pods of all namespaces on a node.
    pub(crate) async fn pods_on(&self, node: &str) -> Result<Vec<Stored<Pod>>, ClusterError> {
        let pods = self.api::<Pod>(&Scope::All);
        // Version 0 is served from the cache of the API server, which has an index of the nodes.
        let query = form_urlencoded::Serializer::new(String::new())
            .append_pair("fieldSelector", &format!("spec.nodeName={node}"))
            .append_pair("resourceVersion", "0")
            .finish();
        pods.list_at(&format!("{}?{query}", pods.path)).await
    }

    /// Evicts a pod, if it has this uid. A missing pod is not an error. Returns `false` if a PDB
    /// does not allow the eviction now.
    pub(crate) async fn evict(
        &self,
        namespace: &Namespace,
        name: &str,
        uid: &str,
        grace_seconds: Option<u32>,
        mode: RequestMode,
    ) -> Result<bool, ClusterError> {
        let mut eviction = json!({
            "apiVersion": "policy/v1",
            "kind": "Eviction",
            "metadata": {"name": name, "namespace": namespace},
            "deleteOptions": {"preconditions": {"uid": uid}, "dryRun": mode.dry_run()},
        });
        if let Some(seconds) = grace_seconds {
            eviction["deleteOptions"]["gracePeriodSeconds"] = json!(seconds);
        }
        let mut path = format!("{}/{name}/eviction", self.namespaced::<Pod>(namespace).path);
        if mode == RequestMode::DryRun {
            // Admission webhooks see only the option of the request, and may have side effects.
            path.push_str(&mode.query(MANAGER));
        }
        match self
            .write(Method::POST, &path, JSON, &eviction, "create pods/eviction")
            .await
        {
            Ok(_) | Err(ClusterError::NotFound(_)) => Ok(true),
            // An overloaded API server returns 429, too.
            Err(ClusterError::Server {
                code: 429, message, ..
            }) if message.contains("disruption budget") => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// Sends a review: the server fills in its status, and stores nothing.
    pub(crate) async fn review<K: Resource + DeserializeOwned>(
        &self,
        mut review: Value,
    ) -> Result<Stored<K>, ClusterError> {
        review["apiVersion"] = json!(K::API_VERSION);
        review["kind"] = json!(K::KIND);
        let action = Api::<K>::action("create");
        self.decode(
            self.write(
                Method::POST,
                &path::<K>(&Scope::All),
                JSON,
                &review,
                &action,
            )
            .await?,
            &action,
        )
    }

    /// Whether the user may send a request with these `resourceAttributes`.
    pub(crate) async fn may(&self, attributes: Value) -> Result<bool, ClusterError> {
        let review = json!({"spec": {"resourceAttributes": attributes}});
        let review = self.review::<SelfSubjectAccessReview>(review).await?;
        Ok(review.status.as_ref().is_some_and(|status| status.allowed))
    }

    /// The user name, as the API server reports it.
    pub(crate) async fn user(&self) -> Result<String, ClusterError> {
        let review = self.review::<SelfSubjectReview>(json!({})).await?;
        let name = review
            .status
            .as_ref()
            .and_then(|status| status.user_info.as_ref()?.username.clone());
        name.ok_or_else(|| {
            self.unexpected_response("create selfsubjectreviews", "it has no user name")
        })
    }

    async fn get_object<K: DeserializeOwned>(
        &self,
        path: &str,
        action: &str,
    ) -> Result<Stored<K>, ClusterError> {
        self.decode(
            self.parse(&self.get(path, JSON, action).await?, action)?,
            action,
        )
    }

    /// Sends one change, once. After an error, the caller must find out whether the change was
    /// applied.
    async fn write(
        &self,
        method: Method,
        path: &str,
        content_type: &'static str,
        body: &Value,
        action: &str,
    ) -> Result<Value, ClusterError> {
        let mut request = Request::builder()
            .method(method)
            .uri(path)
            .body(Body::from(body.to_string().into_bytes()))
            .map_err(|error| ClusterError::Malformed(format!("{action}: invalid path: {error}")))?;
        request
            .headers_mut()
            .insert(header::ACCEPT, HeaderValue::from_static(JSON));
        request
            .headers_mut()
            .insert(header::CONTENT_TYPE, HeaderValue::from_static(content_type));
        self.parse(&self.send(request, action).await?, action)
    }

    fn parse(&self, response: &[u8], action: &str) -> Result<Value, ClusterError> {
        serde_json::from_slice(response).map_err(|error| self.unexpected_response(action, error))
    }

    fn decode<K: DeserializeOwned>(
        &self,
        object: Value,
        action: &str,
    ) -> Result<Stored<K>, ClusterError> {
        // The error of the decoder would quote the value, which may be a secret.
        Stored::decode(object)
            .ok_or_else(|| self.unexpected_response(action, "an object does not match its schema"))
    }
}
