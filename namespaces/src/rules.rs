//! Rules about namespaces and clusters, without I/O, clock or randomness: what may be registered and
//! changed, who owns a version, and what a message from another cluster does to the copy here.

mod attributes;
pub(crate) mod authority;
mod change;
mod copy;
mod delete;
mod directory;
mod durability;
pub(crate) mod endpoint;
pub(crate) mod failover;
mod handover;
mod merge;
mod partial;
mod register;
mod replicas;
mod replicated_deletion;
pub(crate) mod settings;
pub(crate) mod size;
pub(crate) mod task_queue;
mod transition;
mod update;
mod version;
mod workflow_rule;

pub use attributes::{add_search_attributes, remove_search_attributes};
pub use authority::{Authority, ProtectedChange};
pub use change::{Bounds, Change, Stamp};
pub use copy::{NewCopy, advance_copy, register_copy};
pub(crate) use delete::drop_replica;
pub use delete::{delete, deleted_names, wiped};
pub use directory::{
    OwnCluster, SHARDS_MAX, Topology, boot, check_directory, check_multiples, check_owner,
    check_remote, check_removal,
};
pub use endpoint::{Endpoint, EndpointChange, Endpoints, ShadowedEndpoints};
pub use merge::{Merge, merge};
pub use partial::filled;
pub(crate) use register::NOT_MASTER;
pub use register::{Registration, register};
pub use replicated_deletion::ReplicatedDeletion;
pub(crate) use replicated_deletion::{is_obsolete, merge_deletion, remember_deletions};
pub use task_queue::{configure_task_queue, merge_task_queue, task_queues_for_temporal};
pub use transition::{Activation, Expected, HANDOVER_MAX, NewPair, Transition};
pub use update::{ALLOCATED, Update, deprecate, update};
pub use version::{VERSION_MAX, next_version, same_cluster};
pub use workflow_rule::{
    RuleCondition, RuleField, create_workflow_rule, delete_workflow_rule, no_such_workflow_rule,
};

#[cfg(test)]
mod samples;
