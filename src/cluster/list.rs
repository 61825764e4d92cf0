//! Reads lists of objects in pages.

use bytes::Bytes;
use k8s_openapi::Resource;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde::Deserialize;
use serde_json::Value;

use super::{Cluster, ClusterError, JSON, METADATA, PROTOBUF};
use crate::model::{Namespace, Snapshot};
use crate::wire::{self, Object};

/// Objects per page: large enough to make round trips negligible, small enough to keep a page below
/// a few megabytes. In protobuf, a pod with managedFields has 6 KB, a PVC or PV a quarter of that.
fn page_size<K: Resource>() -> u32 {
    match K::KIND {
        "PersistentVolumeClaim"
        | "PersistentVolume"
        | "Service"
        | "PodDisruptionBudget"
        | "Event" => 2000,
        _ => 500,
    }
}

/// Maximum number of times a list restarts after its continue token has expired.
const MAX_RESTARTS: u32 = 2;

/// The namespaces to read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Scope {
    /// Every namespace.
    All,
    /// One namespace.
    One(Namespace),
}

impl Scope {
    /// Whether objects in `namespace` are read.
    pub fn covers(&self, namespace: &Namespace) -> bool {
        match self {
            Self::All => true,
            Self::One(one) => one == namespace,
        }
    }
}

/// Selectors that the server applies.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Filter<'a> {
    /// A label selector.
    pub(crate) labels: Option<&'a str>,
    /// A field selector.
    pub(crate) fields: Option<&'a str>,
}

/// One page of a list, and the token for the next one.
pub(crate) struct Page<T> {
    pub(crate) content: T,
    pub(crate) continue_token: Option<String>,
}

impl Cluster {
    /// Reads all objects of a kind into the snapshot. If one cannot be decoded, the snapshot gets a
    /// gap.
    pub(crate) async fn list<T: Object>(
        &self,
        scope: &Scope,
        filter: Filter<'_>,
        snapshot: &mut Snapshot,
    ) -> Result<(), ClusterError> {
        let mut accept = PROTOBUF;
        let mut restarts = 0;
        loop {
            match self.list_once::<T>(scope, filter, accept).await {
                Ok(mut part) => {
                    // A client can store a string that is not UTF-8. Protobuf returns it unchanged,
                    // which would make the list incomplete for all namespaces; JSON replaces it.
                    if accept == PROTOBUF
                        && !part.has_read(T::RESOURCE)
                        && let Ok(again) = Box::pin(self.list_once::<T>(scope, filter, JSON)).await
                        && again.has_read(T::RESOURCE)
                    {
                        part = again;
                    }
                    snapshot.merge(part);
                    return Ok(());
                }
                Err(ClusterError::Server { code: 406, .. }) if accept == PROTOBUF => accept = JSON,
                Err(ClusterError::Expired) if restarts < MAX_RESTARTS => restarts += 1,
                Err(error) => return Err(error),
            }
        }
    }

    /// Reads a list once. Each page is decoded on another thread while the server prepares the next
    /// one.
    async fn list_once<T: Object>(
        &self,
        scope: &Scope,
        filter: Filter<'_>,
        accept: &'static str,
    ) -> Result<Snapshot, ClusterError> {
        let mut part = Snapshot::default();
        let mut next = Some(
            self.fetch_page::<T::Api>(scope, filter, None, accept)
                .await?,
        );
        while let Some(body) = next.take() {
            let Page {
                content,
                continue_token,
            } = split_page(&body)
                .map_err(|why| self.unexpected_response(&action::<T::Api>(), why))?;
            drop(body);
            let read = async {
                match &continue_token {
                    Some(continue_token) => self
                        .fetch_page::<T::Api>(scope, filter, Some(continue_token), accept)
                        .await
                        .map(Some),
                    None => Ok(None),
                }
            };
            let (decoded, read) =
                tokio::join!(tokio::task::spawn_blocking(|| decode::<T>(content)), read);
            part.merge(decoded.map_err(|error| ClusterError::Malformed(error.to_string()))?);
            next = read?;
        }
        Ok(part)
    }

    /// Reads one page of objects as JSON.
    pub(crate) async fn list_values<K: Resource>(
        &self,
        scope: &Scope,
        filter: Filter<'_>,
        continue_token: Option<&str>,
    ) -> Result<Page<Vec<Value>>, ClusterError> {
        let body = self
            .fetch_page::<K>(scope, filter, continue_token, JSON)
            .await?;
        let (items, continue_token) =
            json_items(&body).map_err(|why| self.unexpected_response(&action::<K>(), why))?;
        Ok(Page {
            content: items.into_iter().map(|item| with_kind::<K>(item)).collect(),
            continue_token,
        })
    }

    async fn fetch_page<K: Resource>(
        &self,
        scope: &Scope,
        filter: Filter<'_>,
        continue_token: Option<&str>,
        accept: &'static str,
    ) -> Result<Bytes, ClusterError> {
        let mut query = form_urlencoded::Serializer::new(String::new());
        query.append_pair("limit", &page_size::<K>().to_string());
        let pairs = [
            ("labelSelector", filter.labels),
            ("fieldSelector", filter.fields),
            ("continue", continue_token),
        ];
        for (name, value) in pairs
            .into_iter()
            .filter_map(|(name, value)| Some((name, value?)))
        {
            query.append_pair(name, value);
        }
        let path = format!("{}?{}", path::<K>(scope), query.finish());
        self.get(&path, accept, &action::<K>()).await
    }

    /// Reads the names of the objects of a kind, from the first page only.
    pub(crate) async fn names<K: Resource>(
        &self,
        scope: &Scope,
    ) -> Result<Vec<String>, ClusterError> {
        let body = self
            .fetch_page::<K>(scope, Filter::default(), None, METADATA)
            .await?;
        let (items, _) =
            json_items(&body).map_err(|why| self.unexpected_response(&action::<K>(), why))?;
        let name = |item: &Value| ObjectMeta::deserialize(item.get("metadata")?).ok()?.name;
        Ok(items.iter().filter_map(name).collect())
    }
}

/// The path of a list. Cluster-scoped kinds ignore the namespace.
pub(super) fn path<K: Resource>(scope: &Scope) -> String {
    let root = if K::GROUP.is_empty() {
        format!("/api/{}", K::VERSION)
    } else {
        format!("/apis/{}", K::API_VERSION)
    };
    match scope {
        Scope::One(namespace) if is_namespaced::<K>() => {
            format!("{root}/namespaces/{namespace}/{}", K::URL_PATH_SEGMENT)
        }
        Scope::One(_) | Scope::All => format!("{root}/{}", K::URL_PATH_SEGMENT),
    }
}

fn is_namespaced<K: Resource>() -> bool {
    !matches!(
        K::KIND,
        "CSINode" | "Namespace" | "Node" | "PersistentVolume" | "StorageClass" | "VolumeAttachment"
    )
}

/// Verb and resource, for messages.
fn action<K: Resource>() -> String {
    format!("list {}", K::URL_PATH_SEGMENT)
}

/// The objects of a page, not decoded yet.
enum Items {
    Protobuf(Vec<Bytes>),
    Json(Vec<Value>),
}

/// Splits a page into its objects, or returns why it is not a page.
fn split_page(body: &Bytes) -> Result<Page<Items>, String> {
    if body.first() == Some(&b'{') {
        let (items, continue_token) = json_items(body)?;
        return Ok(Page {
            content: Items::Json(items),
            continue_token,
        });
    }
    let (items, continue_token) = wire::open_protobuf_page(body.clone()).map_err(|error| {
        if looks_like_a_web_page(body) {
            "a web page".to_owned()
        } else {
            error.to_string()
        }
    })?;
    Ok(Page {
        content: Items::Protobuf(items),
        continue_token,
    })
}

/// Decodes the objects of a page. The errors become gaps.
fn decode<T: Object>(items: Items) -> Snapshot {
    let mut snapshot = Snapshot::default();
    match items {
        Items::Protobuf(items) => {
            for item in items {
                _ = wire::read_protobuf::<T>(item, &mut snapshot);
            }
        }
        Items::Json(items) => {
            for item in items {
                _ = wire::read_json::<T>(item, &mut snapshot);
            }
        }
    }
    snapshot
}

fn looks_like_a_web_page(body: &Bytes) -> bool {
    body.iter().find(|byte| !byte.is_ascii_whitespace()) == Some(&b'<')
}

/// Splits a JSON list into its items and the token for the next page.
pub(super) fn json_items(body: &Bytes) -> Result<(Vec<Value>, Option<String>), String> {
    // One deeply nested object must not hide the others.
    let mut list: Value = serde_json::from_slice(body)
        .or_else(|_| serde_json::from_slice(&wire::without_deep_values(body)))
        .map_err(|error| format!("not JSON: {error}"))?;
    let continue_token = list
        .pointer("/metadata/continue")
        .and_then(Value::as_str)
        .filter(|token| !token.is_empty());
    let continue_token = continue_token.map(str::to_owned);
    match list.get_mut("items").map(Value::take) {
        Some(Value::Array(items)) => Ok((items, continue_token)),
        Some(Value::Null) => Ok((Vec::new(), continue_token)),
        _ => Err("not a list".to_owned()),
    }
}

/// Adds the kind, which items of a list do not have, so that objects of all kinds can be saved in
/// one file.
fn with_kind<K: Resource>(mut item: Value) -> Value {
    if let Value::Object(fields) = &mut item {
        fields.insert("apiVersion".to_owned(), K::API_VERSION.into());
        fields.insert("kind".to_owned(), K::KIND.into());
    }
    item
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_deeply_nested_item_does_not_hide_the_others() {
        let deep = format!("{}0{}", r#"{"f:\"}":"#.repeat(500), "}".repeat(500));
        let body = Bytes::from(format!(r#"{{"items":[{deep},{{"name":"db"}}]}}"#));
        assert!(serde_json::from_slice::<Value>(&body).is_err());
        let (items, _) = json_items(&body).unwrap();
        assert_eq!(items[1]["name"], "db");
    }
}
