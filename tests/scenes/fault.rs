//! Faults of one changing request.

use std::sync::mpsc::Sender;

use serde_json::json;

use super::cluster::{ApiError, Cluster};
use super::request::{ApiRequest, Target};
use super::server::{Reply, ServerState};

/// A fault of a changing request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fault {
    /// The program is killed (SIGKILL).
    Killed(When),
    /// The connection is closed without a response.
    Disconnected(When),
    /// The change is applied, but the API server does not get the response of etcd in time.
    TimedOut,
    /// The API server has too many requests.
    Busy,
    /// The user has lost the permission.
    Forbidden,
    /// Another client modifies the object at the same time.
    Modified,
}

/// Whether the change is applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum When {
    /// The fault happens before the server applies the change.
    BeforeChange,
    /// The server applies the change, but does not respond.
    BeforeResponse,
}

impl Fault {
    pub(crate) const ALL: [Self; 8] = [
        Self::Killed(When::BeforeChange),
        Self::Killed(When::BeforeResponse),
        Self::Disconnected(When::BeforeChange),
        Self::Disconnected(When::BeforeResponse),
        Self::TimedOut,
        Self::Busy,
        Self::Forbidden,
        Self::Modified,
    ];
}

/// A fault, and the change at which it happens.
pub(crate) struct PlannedFault {
    /// The number of changes before it.
    pub(crate) after: usize,
    pub(crate) fault: Fault,
    /// Notified when the program must be killed.
    pub(crate) kill: Sender<()>,
}

/// A state of the cluster, and who is notified that the program must be killed in it.
pub(crate) type KillCondition = (fn(&Cluster) -> bool, Sender<()>);

/// Replaces the normal response.
pub(crate) enum FaultResponse {
    Response(Reply),
    /// The connection is closed.
    Disconnect,
    Hang,
}

/// A state of the cluster, and what another user does once it is reached.
pub(crate) type Interference = (fn(&Cluster) -> bool, fn(&mut Cluster));

impl ServerState {
    /// Injects the planned fault if it is due at this request.
    pub(crate) fn inject_fault(&mut self, request: &ApiRequest) -> Option<FaultResponse> {
        if let Some((_, act)) = self
            .interference
            .take_if(|(is_due, _)| is_due(&self.cluster))
        {
            act(&mut self.cluster);
        }
        if let Some((_, kill)) = self
            .kill_when
            .as_ref()
            .filter(|(is_reached, _)| is_reached(&self.cluster))
        {
            // The program may have exited.
            let _ = kill.send(());
            return Some(FaultResponse::Hang);
        }
        let planned = self.fault.as_mut().filter(|_| request.is_change())?;
        if planned.after > 0 {
            planned.after -= 1;
            return None;
        }
        let PlannedFault {
            fault,
            kill,
            after: _,
        } = self.fault.take()?;
        if let Fault::Killed(When::BeforeResponse)
        | Fault::Disconnected(When::BeforeResponse)
        | Fault::TimedOut = fault
        {
            self.answer(request);
        }
        Some(match fault {
            Fault::Killed(_) => {
                // The program may have exited.
                let _ = kill.send(());
                FaultResponse::Hang
            }
            Fault::Disconnected(_) => FaultResponse::Disconnect,
            Fault::TimedOut => FaultResponse::Response(
                ApiError::new(500, "", "etcdserver: request timed out").into(),
            ),
            Fault::Busy => FaultResponse::Response(Reply(
                429,
                json!("Too many requests, please try again later."),
            )),
            Fault::Forbidden => {
                let target = Target::of(&request.path, &self.cluster.namespace)?;
                let lost = target
                    .permissions(&request.method)
                    .iter()
                    .map(ToString::to_string)
                    .collect();
                let before = std::mem::replace(&mut self.forbidden, lost);
                let refused = self.answer(request);
                self.forbidden = before;
                FaultResponse::Response(refused?.into())
            }
            Fault::Modified => {
                let Target { kind, name, .. } = Target::of(&request.path, &self.cluster.namespace)?;
                let object = format!("{}/{}", kind.resource, name?);
                self.cluster.change(
                    &object,
                    json!({"metadata": {"annotations": {"example.com/seen": "yes"}}}),
                );
                return None;
            }
        })
    }
}
