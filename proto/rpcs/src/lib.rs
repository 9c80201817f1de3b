//! The table of RPCs: a row for each that clients, operators and peer clusters know, built or not.
//!
//! A row is a name and a kind (`kinds`), which states how such an RPC is treated. What the descriptors tell is not
//! repeated: request and answer, and where the namespace, the task token and the workflow id stand. Code generation
//! (`proto-codegen`), the frontend and the list in `docs/reference/compatibility.md` follow the rows, so that
//! a further RPC is its row and the file that serves it.

mod admin;
pub mod http;
mod kinds;
mod nexus;
mod operator;
mod workflow;

/// A gRPC service and its RPCs.
#[derive(Clone, Copy, Debug)]
pub struct Service {
    /// Its full name.
    pub name: &'static str,
    /// Its part of the table.
    pub rpcs: &'static [Rpc],
}

/// The public API.
pub const WORKFLOW_SERVICE: Service = Service {
    name: "temporal.api.workflowservice.v1.WorkflowService",
    rpcs: workflow::RPCS,
};

/// The operators' API.
pub const OPERATOR_SERVICE: Service = Service {
    name: "temporal.api.operatorservice.v1.OperatorService",
    rpcs: operator::RPCS,
};

/// What peer clusters and debugging tools call.
pub const ADMIN_SERVICE: Service = Service {
    name: "temporal.server.api.adminservice.v1.AdminService",
    rpcs: admin::RPCS,
};

/// What Nexus calls over HTTP become, and what clusters pass them on as.
pub const NEXUS_SERVICE: Service = Service {
    name: "meridian.nexus.v1.NexusService",
    rpcs: nexus::RPCS,
};

/// What holds for a call that has no row: administrators of the cluster may make it.
pub const UNKNOWN: Rpc = kinds::ADMIN;

/// All services of the table.
pub const SERVICES: [Service; 4] = [
    WORKFLOW_SERVICE,
    OPERATOR_SERVICE,
    ADMIN_SERVICE,
    NEXUS_SERVICE,
];

/// A row of the table.
#[derive(Clone, Copy, Debug)]
pub struct Rpc {
    /// The name, as the API spells it.
    pub name: &'static str,
    /// Whether it is built. What is not answers UNIMPLEMENTED, and no code is generated for it.
    pub is_served: bool,
    /// Whether all that it does is to say why it does nothing.
    pub is_refusing: bool,
    /// Who serves it.
    pub server: Server,
    /// The policies under which it is passed on to the active cluster.
    pub forwarded: Forwarded,
    /// The limit that counts it.
    pub quota: QuotaClass,
    /// Its priority when not all calls can be served.
    pub priority: Priority,
    /// How it waits.
    pub long_poll: LongPoll,
    /// Whether it waits while its namespace is handed over.
    pub waits_for_handover: bool,
    /// Which of its responses a synchronous namespace checks with the standby.
    pub fence: Fence,
    /// Whether a gateway may send it again when its outcome is unknown.
    pub repeat: Repeat,
    /// Whether an error is answered as success.
    pub is_best_effort: bool,
    /// The kind of token in its `task_token`, if it has one.
    pub token: Token,
    /// What it is about, for an authorizer.
    pub scope: Scope,
    /// What it does there, for an authorizer.
    pub access: Access,
    /// Whether the audit log tells of it.
    pub is_audited: bool,
    /// The capability flag that tells clients whether it is served, by its name in the API.
    pub flag: Option<&'static str>,
}

/// Who serves an RPC.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Server {
    /// The frontend, on the common path of calls on a namespace: `impl Serve` for the request.
    Namespace,
    /// The frontend, for the whole cluster or about a namespace's own record: `impl ServeHere` for the request.
    Here,
    /// The owner of the shard that the request names.
    Shard,
    /// The owner of the workflow that the request names, in a namespace that it names by name.
    Workflow,
    /// The service that keeps dead letters.
    DeadLetters,
    /// A function written out in the service: a stream, or an RPC that reads headers.
    Custom,
}

/// The policies under which an RPC is passed on to the cluster where its namespace is active.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Forwarded {
    /// `selected-apis-forwarding` and `all-apis-forwarding`.
    Selected,
    /// `all-apis-forwarding`.
    All,
    /// None.
    Never,
}

/// The limit that counts a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum QuotaClass {
    /// None.
    Free,
    /// That of calls.
    Call,
    /// That of lists and counts, and that of calls.
    Visibility,
    /// That of calls that are open at the same time, and that of calls.
    Long,
    /// That of operators, which applications cannot use up.
    Operator,
    /// That of changes of namespaces, each of which every other cluster has to fetch.
    NamespaceChange,
}

/// Which calls go before which, in the order of Temporal's API priorities, with one difference: there starts
/// go with completions and before polls, so that enough of them leave workers nothing. Here they come after
/// whatever brings work that exists to its end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Priority {
    /// What workers answer: completions, failures, heartbeats. A refused one is work that is lost, or done again.
    Progress,
    /// Polls of workers. They go after the answers: a task is better not taken than taken and not completed.
    Poll,
    /// Events from outside, other changes, and histories for replay.
    Event,
    /// New workflows. They need a namespace that is registered and not deprecated.
    Start,
    /// Reads of states.
    Status,
    /// Calls that can wait, such as a long poll on a history.
    Low,
}

/// How a call waits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LongPoll {
    /// Not at all.
    No,
    /// For a task: a wait given up without care could lose one.
    Task,
    /// For something to read: may be dropped and made again.
    Read,
}

/// The responses that a synchronous namespace sends only if its standby has not taken over. Changes
/// of the namespace's own record wait for the other cluster instead.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fence {
    /// Successes and rejections. Every kind that writes inherits this, because it can succeed
    /// without a write for the standby to confirm.
    Always,
    /// Only rejections. A success always follows a confirmed write of this request, concerns only
    /// the caller's connection to this cluster, or is a read that may be outdated.
    Rejections,
}

/// Whether a call may be sent again, to any cluster, although it may already have taken effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Repeat {
    /// No, for this reason. Every kind that writes inherits this without a reason, which a test
    /// rejects for the RPCs that a gateway serves.
    Never(&'static str),
    /// Yes: it reads or polls, or a second arrival has the same effect and response.
    Always,
    /// Yes, because a second arrival has no further effect. Its response can differ, for this reason.
    Harmless(&'static str),
    /// Yes, with the id that a gateway gives to the call. The repeat gets the first response.
    WithCallId,
    /// Like [`Self::WithCallId`]. A request that has all these fields needs no call id, so it may
    /// also be sent again to a cluster before 0.7.0. Dots separate the names of nested fields.
    WithIds(&'static [&'static str]),
}

/// The kind of token in a request's `task_token`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Token {
    /// That of a workflow task or an activity.
    Task,
    /// That of a query.
    Query,
    /// That of a Nexus task.
    Nexus,
}

/// What an RPC is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    /// The whole cluster.
    Cluster,
    /// One namespace.
    Namespace,
}

/// The access that an RPC needs in its scope.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// It reads.
    ReadOnly,
    /// It writes.
    Write,
    /// It administers.
    Admin,
}

/// Whether clients are told that they may use what the flag stands for: when every RPC that has it is served. A flag
/// that no row has does not compile in a `const`.
pub const fn capability(flag: &str) -> bool {
    let (mut known, mut served) = (false, true);
    let mut service = 0;
    while service < SERVICES.len() {
        let rpcs = SERVICES[service].rpcs;
        let mut at = 0;
        while at < rpcs.len() {
            if let Some(own) = rpcs[at].flag
                && is_same(own, flag)
            {
                known = true;
                served &= rpcs[at].is_served;
            }
            at += 1;
        }
        service += 1;
    }
    assert!(known, "no row of the table of RPCs has this flag");
    served
}

const fn is_same(one: &str, other: &str) -> bool {
    let (one, other) = (one.as_bytes(), other.as_bytes());
    let mut at = 0;
    while at < one.len() && at < other.len() && one[at] == other[at] {
        at += 1;
    }
    at == one.len() && at == other.len()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flag_is_up_when_what_it_stands_for_is_served() {
        let flagged: Vec<_> = SERVICES
            .iter()
            .flat_map(|s| s.rpcs)
            .filter(|r| r.flag.is_some())
            .collect();
        assert!(!flagged.is_empty());
        for rpc in flagged {
            let up = capability(rpc.flag.expect("filtered"));
            assert!(!up || rpc.is_served, "{} is not served", rpc.name);
        }
    }
}
