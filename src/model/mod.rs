//! The domain model. No I/O and no client; nothing here depends on how an object is stored or
//! transmitted.

mod amount;
mod apply;
mod attachment;
mod code;
mod command;
mod configuration;
mod contents;
mod finding;
mod known;
mod labels;
mod limits;
mod location;
mod manifest;
mod mesh;
mod meta;
mod names;
mod network_policy;
mod node;
mod objection;
mod obstacle;
mod part;
mod pause;
mod places;
mod pod;
mod quantity;
mod recipient;
mod related_objects;
mod repinning;
mod retained;
mod revision;
mod rows;
mod rules;
mod run;
mod saved;
mod scheduling;
mod script;
mod snapshot;
mod source;
mod standalone;
mod storage;
mod subject;
mod template_edit;
mod topology;
mod unreachable;
mod workload;

pub use amount::{AMOUNT_ANNOTATION, Amount, FileMark, Measurement, WrittenFile, WrittenPlaces};
pub use apply::Applied;
pub use attachment::{Attachment, CsiDriver, CsiNode};
pub use code::{Code, Variant};
pub use command::{Call, Change, Command, DumpMethod, Request, Verb};
pub use configuration::{
    Applies, Configuration, Difference, Entry, EntryKey, EntryKind, Place, entry_names,
};
pub use contents::{FileKind, LargestFiles};
pub use finding::{Excerpt, Finding, FindingRef, Form, Remedy, Severity, Source, Wording};
pub use known::Known;
pub use labels::{
    CreatedObject, LABELS_ANNOTATION, Labels, MANAGED_BY, MANAGER, created_labels, labels_hint,
};
pub use limits::{MAX_MEMBERS, Oversized};
pub use manifest::{
    CLAIM_TEMPLATES, Coverage, IMMUTABLE_FIELDS, Manifests, RELEASE_ANNOTATION, RawObjects,
    SetSpec, SetSpecs, Sources, changed_paths, label_changes, new_labels, relabelled,
    renamed_templates,
};
pub use mesh::{has_proxy_of, is_mesh_proxy, is_mesh_switch, is_opt_out};
pub use meta::{Condition, Meta, OwnerReference, Requirement, Selector};
pub use names::{
    ClaimName, ContainerName, Namespace, NodeName, PodName, Uid, VolumeName, WorkloadName,
    deserialize_name, is_name,
};
pub use network_policy::{NetworkPolicy, Peer, PolicyRule, blocking_connection, blocking_dns};
pub use node::{
    HOSTNAME_LABEL, Node, OUT_OF_SERVICE_LABELS, OUT_OF_SERVICE_TAINT, OUT_OF_SERVICE_VALUE,
    RELOCATION_TAINT, Taint, ZONE_LABEL, relocation_taint_value,
};
pub use objection::{Accepted, Measure, Objection, ObjectionKind, Overrides, Verdict};
pub use obstacle::{ExecVerb, Obstacle};
pub use part::{CopyState, Needs, Part, PartCopy, Shortage};
pub use pause::{WayOut, WritePause, Writes};
pub use places::{
    DataPlace, File, Files, PlaceContent, PlaceKind, SCRATCH_ANNOTATION, SCRATCH_MEMORY, Survey,
    declare_scratch,
};
pub use pod::{
    ContainerLog, ContainerState, DEFAULT_CONTAINER, DEFAULT_HELPER_IMAGE, End, FENCE_FINALIZER,
    HELPER_LABEL, HOLD_FINALIZER, Phase, Pod, REVISION_LABEL, helper_pod_name, is_at,
    is_terminal_phase, writer_pod_name,
};
pub(crate) use quantity::{is_same_quantity, parse_bytes, parse_quantity};
pub use recipient::{Recipient, RecipientKind, RecipientTable};
pub use related_objects::{
    AddressList, AddressListKind, Autoscaler, EARLY_ROUTE_ANNOTATION, Endpoint, Event, Pdb,
    Service, ServicePort, WRITES_ANNOTATION,
};
pub use repinning::Repinning;
pub use retained::{
    RETAINED_DATA_LABEL, RETAINED_LABEL, RetainedData, SUCCESSOR_LABEL, retained_for,
};
pub use revision::{ChangedField, LastChange, Revision, TemplateDifference, is_other_program};
pub use rows::{RowComparison, RowCounts};
pub use rules::{Allow, Rule};
pub use run::{Ending, MigratedVolume, RunState, UnfinishedRun, newer_program};
pub(crate) use saved::SavedCopy;
pub use scheduling::{
    Amounts, AntiAffinityTerm, Lifetime, SchedulingRules, Spread, Toleration, peak_amount,
};
pub use script::{Outcome, Script};
pub use snapshot::{Answer, Gap, POOLER_PROBE, Probe, ProbeOutput, Resource, Snapshot};
pub use source::VolumeSource;
pub use standalone::{STANDALONE_OWNER, standalone_claim, standalone_uid};
pub use storage::{
    Claim, ClaimReference, DATA_SINCE_ANNOTATION, Expansion, FENCE_LABEL, KEEPER_LABEL, NodeTerm,
    POSITION_ANNOTATION, PROVISIONED_BY, PVC_PROTECTION, RENAMED_FROM_ANNOTATION, ResizeStatus,
    SAVED_LABEL, SWAPPED_LABEL, SavedState, StorageClass, TAKEN_FROM_ANNOTATION, UNREADABLE,
    Volume, VolumeUsage, copy_claim_name, keeper_name, kept_claim, original_claim,
    saved_claim_name,
};
pub use subject::{Nouns, Subject};
pub use template_edit::{ConnectionsArgument, TemplateEdit};
pub use topology::{
    Authority, Connections, Consumer, Lag, Member, OlderDirectory, Positioning, Recognised, Role,
    RoleVariable, Separation, Sessions, Slot, SyncRule, SyncState, Topology,
};
pub use unreachable::{Heartbeat, StrandedPod};
pub use workload::{
    ClaimPolicy, ClaimTemplate, ContainerSpec, DATA_ACCEPTED_ANNOTATION, DATABASE_ANNOTATION,
    Database, Deployment, EphemeralKind, EphemeralVolume, PodManagement, PodTemplate,
    STRATEGY_ANNOTATION, UpdateStrategy, Workload, WorkloadStatus, image_base, image_tag,
    in_same_statefulset, mount_containing, parse_ordinal, split_ordinal,
};
