//! Assigns each protobuf package to the crate that holds its messages.

/// A group of packages with its own message crate. A package imports only from its own layer and
/// from lower ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Layer {
    /// `proto-messages`: Temporal's public API, stored records, and calls within a cluster.
    Base,
    /// `proto-replication`: the admin service and the messages between clusters.
    Replication,
    /// `proto-failover`: preflight, operations, plans, the ledger, backups, and the routes of gateways.
    Failover,
}

impl Layer {
    pub(crate) const ALL: [Self; 3] = [Self::Base, Self::Replication, Self::Failover];

    /// Returns the layer of a file, given as in an `import`, or of a full name without a leading dot.
    pub(crate) fn of(name: &str) -> Self {
        let path = name.replace('.', "/");
        let contains = |layer: &Self| layer.folders().iter().any(|f| path.starts_with(f));
        Self::ALL.into_iter().find(contains).unwrap_or(Self::Base)
    }

    /// Returns the layer's folders below `proto/internal`.
    pub(crate) fn folders(self) -> &'static [&'static str] {
        match self {
            Self::Base => &[
                "meridian/audit/",
                "meridian/authorization/",
                "meridian/history/",
                "meridian/matching/",
                "meridian/nexus/",
                "meridian/record/",
                "meridian/taskqueue/",
                "temporal/server/api/clock/",
                "temporal/server/api/cluster/",
                "temporal/server/api/common/",
                "temporal/server/api/enums/",
                "temporal/server/api/errordetails/",
                "temporal/server/api/health/",
                "temporal/server/api/history/",
                "temporal/server/api/namespace/",
                "temporal/server/api/persistence/",
                "temporal/server/api/taskqueue/",
                "temporal/server/api/token/",
                "temporal/server/api/workflow/",
            ],
            Self::Replication => &[
                "meridian/replication/",
                "temporal/server/api/adminservice/",
                "temporal/server/api/replication/",
            ],
            Self::Failover => &[
                "meridian/backup/",
                "meridian/failover/",
                "meridian/gateway/",
            ],
        }
    }

    /// Returns the Rust path of the crate with the layer's messages.
    pub(crate) fn crate_path(self) -> &'static str {
        match self {
            Self::Base => "::proto_messages",
            Self::Replication => "::proto_replication",
            Self::Failover => "::proto_failover",
        }
    }
}
