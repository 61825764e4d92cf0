//! PostgreSQL with asynchronous replication through slots, the results of the engine's scripts, and
//! a client that writes.

use std::collections::BTreeSet;

use kubectl_stateful::execute::SendError;
use kubectl_stateful::plan::Operation;

use super::effects::{Sent, refuse, retry};
use super::world::{World, number};

/// A data directory.
#[derive(Clone, Default, PartialEq)]
pub(super) struct Data {
    /// The IDs of all writes.
    pub(super) wal: Vec<u32>,
    pub(super) timeline: u32,
    pub(super) has_standby_signal: bool,
    pub(super) settings: Settings,
    saved_settings: Option<Settings>,
    pub(super) slots: BTreeSet<u32>,
}

#[derive(Clone, Copy, Default, PartialEq)]
pub(super) struct Settings {
    pub(super) upstream: Option<u32>,
    pub(super) is_read_only: bool,
}

#[derive(Clone, Copy, Default, PartialEq)]
pub(super) struct Server {
    started: u32,
    pub(super) is_standby: bool,
    pub(super) is_frozen: bool,
    /// The settings at the last start or reload.
    settings: Settings,
    streams_from: Option<u32>,
}

/// A client that finds every writable member, with or without a Service.
#[derive(Clone, Default, PartialEq)]
pub(crate) struct Writer {
    pub(super) acknowledged: Vec<u32>,
    /// The writes that only the primary had when it failed.
    pub(super) announced_loss: Vec<u32>,
    /// Whether a person has started a second primary. The writer then stops, and only volumes are
    /// checked.
    pub(super) has_manual_split_brain: bool,
    /// The first safety property that did not hold.
    pub(crate) violation: Option<&'static str>,
}

pub(super) const TWO_PRIMARIES: &str = "two members accept writes";

impl World {
    pub(super) fn data(&self, member: u32) -> &Data {
        self.volumes[&self.claims[&member].volume.unwrap()]
            .data
            .as_ref()
            .unwrap()
    }

    fn directory(&mut self, member: u32) -> &mut Option<Data> {
        &mut self
            .volumes
            .get_mut(&self.claims[&member].volume.unwrap())
            .unwrap()
            .data
    }

    pub(super) fn data_mut(&mut self, member: u32) -> &mut Data {
        self.directory(member).as_mut().unwrap()
    }

    /// The server of a member, if it responds.
    pub(super) fn server(&self, member: u32) -> Option<Server> {
        self.pods
            .get(&member)?
            .server
            .filter(|server| !server.is_frozen)
    }

    pub(super) fn server_mut(&mut self, member: u32) -> &mut Server {
        self.pod(member).server.as_mut().unwrap()
    }

    pub(super) fn members(&self, matches: impl Fn(Server) -> bool) -> Vec<u32> {
        let matches = |server: Server| !server.is_frozen && matches(server);
        self.pods
            .iter()
            .filter_map(|(member, pod)| pod.server.is_some_and(matches).then_some(*member))
            .collect()
    }

    pub(super) fn writable(&self) -> Vec<u32> {
        self.members(|server| !server.is_standby && !server.settings.is_read_only)
    }

    fn standbys_of(&self, member: u32) -> Vec<u32> {
        self.members(|server| server.streams_from == Some(member))
    }

    /// On an empty volume, the first member runs `initdb`, and later ones clone the primary.
    pub(super) fn start_server(&mut self, member: u32) {
        if self.directory(member).is_none() {
            match self.writable().first() {
                Some(&primary) => {
                    self.data_mut(primary).slots.insert(member);
                    self.clone_from_primary(member, primary);
                }
                None if self.writer.acknowledged.is_empty() => {
                    *self.directory(member) = Some(Data::default());
                }
                None => return,
            }
        }
        let Data {
            has_standby_signal: is_standby,
            settings,
            ..
        } = *self.data(member);
        self.pod(member).server = Some(Server {
            started: self.next_id(),
            is_standby,
            settings,
            ..Server::default()
        });
    }

    pub(super) fn clone_from_primary(&mut self, member: u32, primary: u32) {
        let Data { wal, timeline, .. } = self.data(primary).clone();
        let settings = Settings {
            upstream: Some(primary),
            is_read_only: false,
        };
        *self.directory(member) = Some(Data {
            wal,
            timeline,
            has_standby_signal: true,
            settings,
            ..Data::default()
        });
    }

    /// A server that responds sends all WAL first.
    pub(super) fn shut_down(&mut self, member: u32) {
        if self.server(member).is_some() {
            self.standbys_of(member)
                .into_iter()
                .for_each(|standby| self.receive_wal(standby));
        }
        self.pod(member).server = None;
    }

    fn replicate(&mut self) {
        self.members(|server| server.is_standby)
            .into_iter()
            .for_each(|standby| self.receive_wal(standby));
    }

    fn receive_wal(&mut self, member: u32) {
        let upstream = self
            .server_mut(member)
            .settings
            .upstream
            .filter(|upstream| self.server(*upstream).is_some());
        let upstream = upstream.filter(|upstream| {
            let (own, source) = (self.data(member), self.data(*upstream));
            source.slots.contains(&member)
                && source.timeline >= own.timeline
                && source.wal.starts_with(&own.wal)
        });
        self.server_mut(member).streams_from = upstream;
        if let Some(source) = upstream.map(|upstream| self.data(upstream)) {
            let received = (source.wal.clone(), source.timeline);
            let own = self.data_mut(member);
            (own.wal, own.timeline) = received;
        }
    }

    /// Checks the safety properties, replicates, and writes once. Standbys receive the write with
    /// the next tick.
    pub(super) fn replicate_and_write(&mut self) {
        let writable = if self.writer.has_manual_split_brain {
            Vec::new()
        } else {
            self.writable()
        };
        let is_complete = |data: &Data| data.wal.starts_with(&self.writer.acknowledged);
        // The volume of a terminating PVC is deleted as soon as its pod stops.
        let kept = self
            .volumes
            .iter()
            .filter(|(id, volume)| volume.has_retain_policy || self.uses(volume.claim.0, **id));
        let is_stored = kept
            .filter_map(|(_, volume)| volume.data.as_ref())
            .any(is_complete);
        let has_stale_primary = writable
            .iter()
            .any(|primary| !is_complete(self.data(*primary)));
        self.replicate();
        let violation = match writable[..] {
            _ if !is_stored && !self.writer.acknowledged.is_empty() => {
                "no volume has the newest data"
            }
            [] => return,
            [_, _, ..] => TWO_PRIMARIES,
            [_] if has_stale_primary => "the primary lacks an acknowledged write",
            [primary] => {
                let id = self.next_id();
                self.data_mut(primary).wal.push(id);
                return self.writer.acknowledged.push(id);
            }
        };
        self.writer.violation.get_or_insert(violation);
    }

    pub(super) fn promote(&mut self, member: u32) {
        let data = self.data_mut(member);
        (data.has_standby_signal, data.settings.is_read_only) = (false, false);
        data.timeline += 1;
        let (wal, settings) = (data.wal.clone(), data.settings);
        let server = self.server_mut(member);
        *server = Server {
            started: server.started,
            settings,
            ..Server::default()
        };
        self.writer
            .acknowledged
            .retain(|id| !self.writer.announced_loss.contains(id) || wal.contains(id));
    }

    pub(super) fn reload(&mut self, member: u32) {
        self.server_mut(member).settings = self.data(member).settings;
    }

    pub(super) fn connect(&self, member: u32) -> Result<Server, SendError> {
        self.server(member).ok_or_else(|| {
            SendError::RetryLater(format!("db-{member} does not accept connections").into())
        })
    }

    /// Applies the result of a script. `tests/scripts` runs the scripts themselves.
    pub(super) fn run_script(&mut self, member: u32, operation: &Operation) -> Sent {
        let server = self.connect(member)?;
        let arguments = &operation.arguments;
        let name = operation.name.strip_prefix("postgres.").unwrap();
        match name {
            "create-slots" | "drop-slots" => {
                self.change_slots(member, &arguments.join(" "), name == "create-slots");
            }
            "configure-standby" => {
                self.connect(number(&arguments[0]))
                    .map(drop)
                    .or_else(|_| refuse("the connection test failed"))?;
                let data = self.data_mut(member);
                data.saved_settings.get_or_insert(data.settings);
                data.settings = Settings {
                    upstream: Some(number(&arguments[0])),
                    is_read_only: arguments[4] == "fast",
                };
                data.has_standby_signal = true;
            }
            "restore-primary" => {
                let data = self.data_mut(member);
                (data.settings, data.has_standby_signal) =
                    (data.saved_settings.take().unwrap_or(data.settings), false);
                self.reload(member);
                if server.is_standby {
                    self.shut_down(member);
                    return retry("restarting as the primary");
                }
            }
            "stop" | "stop-on-request" | "wait-for-standby" | "cancel-promotion"
                if server.is_standby => {}
            "stop" | "stop-on-request" if self.data(member).has_standby_signal => {
                self.shut_down(member);
            }
            "stop" | "stop-on-request" => return refuse("standby.signal is missing"),
            "cancel-promotion" => return refuse("it is already the primary"),
            "wait-for-standby" => {
                self.data_mut(member).has_standby_signal = true;
                self.pod(member).server = None;
                return refuse("the old primary restarted as a second primary");
            }
            "promote" | "promote-at-wal-end" if server.is_standby => {
                // A standby that still has a connection to a stopped server has just received its
                // shutdown checkpoint.
                if name != "promote"
                    && server
                        .streams_from
                        .is_none_or(|old| self.server(old).is_some())
                {
                    return refuse("the shutdown checkpoint was not replayed");
                }
                self.promote(member);
            }
            "change-primary" => {
                self.data_mut(member).settings.upstream = Some(number(&arguments[0]));
                self.reload(member);
            }
            "clean-up-standby" => {
                let data = self.data_mut(member);
                (data.settings.is_read_only, data.saved_settings) = (false, None);
                self.reload(member);
                self.change_slots(member, &arguments.join(" "), false);
                if arguments
                    .iter()
                    .any(|slot| self.data(member).slots.contains(&number(slot)))
                {
                    return retry("a slot is still active");
                }
            }
            "verify-write" if !self.writable().iter().any(|one| self.routes_to(*one)) => {
                return retry("read-only");
            }
            "promote" | "promote-at-wal-end" | "verify-write" | "conninfo" | "show-conninfo"
            | "disconnect-clients" => {}
            other => panic!("{other} is not simulated"),
        }
        Ok(())
    }

    /// Creates the slots that `text` names, or drops those that are inactive.
    fn change_slots(&mut self, member: u32, text: &str, create: bool) {
        for slot in text.split("db_").skip(1).map(number) {
            if create {
                self.data_mut(member).slots.insert(slot);
            } else if !self.standbys_of(member).contains(&slot) {
                self.data_mut(member).slots.remove(&slot);
            }
        }
    }

    pub(super) fn has_inactive_slot(&self) -> bool {
        self.members(|_| true)
            .into_iter()
            .any(|member| self.data(member).slots.len() > self.standbys_of(member).len())
    }

    pub(super) fn describe_role(&self, member: u32) -> &'static str {
        let Some(server) = self.server(member) else {
            return "down";
        };
        let data = self.data(member);
        match server.streams_from {
            _ if data.has_standby_signal != server.is_standby || data.settings.is_read_only => {
                "misconfigured"
            }
            _ if !server.is_standby => "primary",
            Some(upstream) if self.writable() == [upstream] => "replica",
            _ => "disconnected",
        }
    }

    /// The output of `probe.sql`. Text is several times faster than `json!` in a debug build.
    pub(super) fn probe(&self, member: u32) -> Option<String> {
        let Server {
            started,
            is_standby,
            streams_from,
            settings,
            ..
        } = self.server(member)?;
        let read_only = if settings.is_read_only { "on" } else { "off" };
        let (data, standbys) = (self.data(member), self.standbys_of(member));
        let (timeline, end) = (data.timeline + 1, data.wal.len());
        let slots = data.slots.iter().map(|slot| {
            format!(
                r#"{{"slot_name":"db_{slot}","slot_type":"physical","active":{}}}"#,
                standbys.contains(slot)
            )
        });
        let rows = standbys
            .iter()
            .map(|standby| format!(r#"{{"application_name":"db-{standby}","state":"streaming"}}"#));
        let [slots, rows] = [slots.collect::<Vec<_>>(), rows.collect()].map(|list| list.join(","));
        let receiver = streams_from.map_or("null".to_owned(), |upstream| {
            format!(
                r#"{{"status":"streaming","slot_name":"db_{member}",
              "sender_host":"db-{upstream}.db"}}"#
            )
        });
        let position = if is_standby {
            format!(
                r#""replay_lsn":"0/{end:X}80","replay_paused":false,"recovery_timeline":{timeline}"#
            )
        } else {
            format!(r#""current_lsn":"0/{end:X}80","wal_file":"{timeline:08X}0000000000000000""#)
        };
        Some(format!(
            r#"{{"version":"17.11","user":"postgres","sees_all":true,"system_identifier":"7",
              "started":{started},
"in_recovery":{is_standby},{position},"checkpoint":{{"lsn":"0/{end:X}00"}},
  "wal_receiver":{receiver},
"slots":[{slots}],"standbys":[{rows}],"settings":{{"server_version_num":"170011",
  "primary_slot_name":"db_{member}",
"default_transaction_read_only":"{read_only}","port":"5432",
"recovery_min_apply_delay":"0","max_connections":"100","max_wal_senders":"10",
  "max_worker_processes":"8",
"max_replication_slots":"10","max_locks_per_transaction":"64","max_prepared_transactions":"0"}}}}"#
        ))
    }
}
