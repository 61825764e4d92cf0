//! Reads what `status` shows, and no more: a list sends no request for single objects.

use std::collections::BTreeSet;

use super::{Draft, Output, StatusView, require_any_examined};
use crate::cluster::{Cluster, ClusterError, Scope};
use crate::collect::{
    Collected, Diagnostics, Keep, ReadRequest, probe_members, read_cluster, read_deployments,
    read_diagnostics, review_volume_access,
};
use crate::engine_api::Places;
use crate::failure::Failure;
use crate::journal;
use crate::model::{Gap, Resource, Snapshot};
use crate::phrase::{Text, text};
use crate::terminal::Progress;
use crate::workflow::target::{deleted_by_runs, no_controller};

/// Without --probe, the databases of a namespace are queried if they have at most so many members.
const MAX_QUERIED_MEMBERS: u32 = 50;

impl StatusView<'_> {
    pub(super) async fn collect(
        &self,
        cluster: &Cluster,
        draft: Draft,
    ) -> Result<Collected, Failure> {
        let request = self.read_request(cluster, self.skip_reason(0).as_deref());
        // A progress line would be drawn into the screen of `--watch`.
        let progress = if self.request.watch {
            Progress::none()
        } else {
            self.context.ui.progress("reading the cluster's objects")
        };
        let report_progress = |message: &str| progress.set(message);
        let collected = read_cluster(
            cluster,
            &request,
            Keep::Nothing,
            (self.context.now)(),
            &report_progress,
        )
        .await;
        self.report_deleted_sets(cluster, &collected).await?;
        let mut collected = collected?;
        collected.snapshot.skip_oversized();
        read_deployments(cluster, &request.scope, Keep::Nothing, &mut collected).await?;

        let sets = collected.snapshot.workloads.iter();
        let members = sets.map(|set| set.replicas).fold(0, u32::saturating_add);
        let skip_reason = self.skip_reason(members);
        let reads_details = skip_reason.is_none();
        let request = self.read_request(cluster, skip_reason.as_deref());

        // JSON has commands, which an unfinished run may block.
        if reads_details || matches!(self.request.output, Some(Output::Json | Output::Yaml)) {
            journal::read_unfinished(
                cluster,
                self.context.namespaces.of_journals.as_ref(),
                &mut collected.snapshot,
                self.context.now,
            )
            .await;
        }

        let draft = match draft {
            Draft::OnTerminal => self.draft(&collected.snapshot)?,
            Draft::Never => None,
        };
        self.logins.recall(&mut collected.snapshot);
        let probing = Box::pin(async {
            probe_members(cluster, &request, &mut collected, &report_progress).await;
            self.logins
                .test(cluster, &request, &self.criteria(), &mut collected.snapshot)
                .await;
        });
        match draft {
            None => probing.await,
            Some(draft) => self.context.ui.show_draft_during(&draft, probing).await?,
        }
        if reads_details {
            // Time does not mend the errors of a server that works.
            let diagnostics = if self.request.wait {
                Diagnostics::WithOutput
            } else {
                Diagnostics::WithAllLogs
            };
            read_diagnostics(
                cluster,
                &request.scope,
                &self.criteria(),
                diagnostics,
                Keep::Nothing,
                &mut collected,
            )
            .await?;
        }
        if self.shows_details(&collected.snapshot) {
            review_volume_access(cluster, &mut collected.snapshot).await;
        }
        drop(progress);
        require_any_examined(&collected.snapshot)?;

        let traffic = cluster.traffic();
        self.context.ui.detail(&format!(
            "{} requests, {} bytes received",
            traffic.requests, traffic.bytes
        ));
        Ok(collected)
    }

    /// Reports the StatefulSets that are missing because their recreation was interrupted. Only
    /// then are their journals read.
    async fn report_deleted_sets(
        &self,
        cluster: &Cluster,
        collected: &Result<Collected, ClusterError>,
    ) -> Result<(), Failure> {
        match collected {
            Err(ClusterError::NotFound(_)) => {
                let deleted = deleted_by_runs(
                    self.context,
                    cluster,
                    &self.context.namespaces.scope(cluster),
                )
                .await;
                if let Some(set) = deleted.iter().find(|set| self.names.contains(&set.name)) {
                    return Err(no_controller(set));
                }
            }
            Ok(Collected { snapshot, .. }) => {
                let orphaned = snapshot
                    .pods
                    .iter()
                    .filter(|pod| pod.meta.owners.is_empty());
                let namespaces: BTreeSet<_> =
                    orphaned.map(|pod| pod.meta.namespace.clone()).collect();
                for namespace in namespaces {
                    let scope = Scope::One(namespace);
                    for set in deleted_by_runs(self.context, cluster, &scope).await {
                        let missing = no_controller(&set);
                        self.context.ui.warn(&text!(
                            "{}; {}",
                            missing.message,
                            Text::join(&missing.hints, "; ")
                        ));
                    }
                }
            }
            Err(_) => {}
        }
        Ok(())
    }

    /// The screen to show while the databases are being queried; `None` if the output is not a
    /// terminal.
    fn draft(&self, snapshot: &Snapshot) -> Result<Option<String>, Failure> {
        let text = matches!(self.request.output, None | Some(Output::Wide));
        if !self.context.ui.is_terminal()
            || !text
            || !self.shows_details(snapshot)
            || self.request.no_headers
        {
            return Ok(None);
        }
        let mut partial = snapshot.clone();
        for resource in [Resource::Usage, Resource::Probes] {
            partial.record_gap(Gap::skipped(resource, "query in progress"));
        }
        Ok(Some(self.render(&partial, &self.context.ui.screen())?.0))
    }

    /// Why no request is sent for single pods and nodes, if that is so for a selection with this
    /// number of members. The list of a cluster needs none, however large that is.
    fn skip_reason(&self, members: u32) -> Option<String> {
        let is_requested = !self.names.is_empty()
            || self.request.probe
            || self.request.check
            || self.request.wait
            || self.request.node.is_some()
            || self.request.output == Some(Output::Prometheus);
        if is_requested {
            None
        } else if self.context.namespaces.is_all {
            Some("not queried for all namespaces (use --probe)".to_owned())
        } else if self.request.output == Some(Output::Name) {
            Some("not queried for a list of names".to_owned())
        } else if members > MAX_QUERIED_MEMBERS {
            Some(format!(
                "not queried for more than {MAX_QUERIED_MEMBERS} members (use --probe)"
            ))
        } else {
            None
        }
    }

    fn read_request(&self, cluster: &Cluster, skip_reason: Option<&str>) -> ReadRequest {
        let node = self.request.node.clone();
        let scope = if node.is_some() {
            self.context.namespaces.widest_scope()
        } else {
            self.context.namespaces.scope(cluster)
        };
        ReadRequest {
            names: self.names.clone(),
            labels: self.request.selector.clone(),
            configuration: Some(Places::Estimated),
            rejected_logins: Some(self.logins.to_skip()),
            usage: skip_reason.is_none() && !self.request.no_usage,
            // They decide whether a member could move.
            attachments: node.is_some(),
            node,
            ..self.request.queries.request(scope, skip_reason)
        }
    }
}
