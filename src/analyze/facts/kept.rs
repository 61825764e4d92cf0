//! Whether the data of a retained volume exists anywhere else.

use super::NodeIndex;
use super::reach::NodeAccess;
use crate::engines;
use crate::model::{
    PodName, RETAINED_DATA_LABEL, Resource, RetainedData, SUCCESSOR_LABEL, Snapshot, Volume,
    Workload,
};

/// Follows data from a retained volume to the volumes that have replaced it.
#[derive(Clone, Copy)]
pub(crate) struct KeptVolumes<'n, 'a> {
    pub(crate) snapshot: &'a Snapshot,
    pub(crate) nodes: &'n NodeIndex<'a>,
}

impl<'a> KeptVolumes<'_, 'a> {
    /// The data of a volume as it is now. It is superseded only while the database has it.
    pub(crate) fn data(self, volume: &Volume) -> RetainedData {
        // A failover has fenced such a volume, after it promoted a replica with its data.
        let has_data = |heir: &Volume| {
            heir.is_fenced()
                || (heir.phase == "Bound" && !heir.is_unused() && self.is_reachable(heir))
        };
        let data = labelled(volume);
        if data == RetainedData::Superseded && !self.heirs(volume).any(has_data) {
            return RetainedData::Unique;
        }
        data
    }

    /// The volume in use that has got the data of a retained one, whichever member has it by now.
    pub(crate) fn successor(self, volume: &Volume) -> Option<&'a Volume> {
        self.heirs(volume).find(|heir| !heir.is_unused())
    }

    /// Whether a volume was superseded, and no volume that has got its data can be mounted any
    /// more.
    pub(crate) fn is_only_reachable_copy(
        self,
        set: &Workload,
        member: &PodName,
        volume: &Volume,
    ) -> bool {
        labelled(volume) == RetainedData::Superseded
            && self.is_reachable(volume)
            && !self.heirs(volume).any(|heir| self.is_reachable(heir))
            && !self.has_reachable_replica(set, member)
    }

    /// Whether a member has a volume, and can mount all of them.
    pub(crate) fn reaches_own_volumes(self, set: &Workload, member: &PodName) -> bool {
        let mut volumes = self.snapshot.volumes_of(set, member).peekable();
        volumes.peek().is_some() && volumes.all(|(_, volume)| self.is_reachable(volume))
    }

    /// Without an engine, nothing shows that the members have the same data.
    fn has_reachable_replica(self, set: &Workload, member: &PodName) -> bool {
        let has_other_member = |set: &&Workload| {
            let mut pods = set.ordinals().map(|ordinal| set.pod_name(ordinal));
            pods.any(|pod| pod != *member && self.reaches_own_volumes(set, &pod))
        };
        !engines::recognise(set, None).0.is_generic()
            && self.snapshot.database_of(set).iter().any(has_other_member)
    }

    fn is_reachable(self, volume: &Volume) -> bool {
        !self.snapshot.has_read(Resource::Nodes)
            || !matches!(
                self.nodes.access(volume),
                NodeAccess::Gone | NodeAccess::NotReady(_)
            )
    }

    /// The volumes that have got the data of this one, in the order of time.
    fn heirs(self, volume: &Volume) -> impl Iterator<Item = &'a Volume> + use<'a> {
        let all = &self.snapshot.volumes;
        let next = move |earlier: &Volume| {
            let uid = earlier.meta.labels.get(SUCCESSOR_LABEL)?;
            all.iter().find(|one| one.meta.uid.as_str() == uid)
        };
        let later = move |heir: &&'a Volume| {
            if labelled(heir).passes_data_on() {
                next(heir)
            } else {
                None
            }
        };
        // Labels that somebody has changed may form a cycle.
        std::iter::successors(next(volume), later).take(all.len())
    }
}

fn labelled(volume: &Volume) -> RetainedData {
    let word = volume.meta.labels.get(RETAINED_DATA_LABEL);
    RetainedData::from_label(word.map(String::as_str))
}
