//! How RPCs of a kind are treated. A row names its kind; an RPC that fits none gets a kind of its own here.

use crate::{
    Access, Fence, Forwarded, LongPoll, Priority, QuotaClass, Repeat, Rpc, Scope,
    Server::{Custom, DeadLetters, Here, Namespace, Shard, Workflow},
    Token,
};

/// A row of an RPC that is built.
pub(crate) const fn served(name: &'static str, kind: Rpc) -> Rpc {
    Rpc {
        name,
        is_served: true,
        ..kind
    }
}

/// A row of an RPC that is not built yet.
pub(crate) const fn later(name: &'static str, kind: Rpc) -> Rpc {
    Rpc { name, ..kind }
}

impl Rpc {
    /// Whether its response may be large, as a page of a history or a list is.
    pub fn has_pages(&self) -> bool {
        self.long_poll == LongPoll::Read
            || self.quota == QuotaClass::Visibility
            || self.priority == Priority::Low
    }

    /// Names the capability flag that tells clients whether it is served.
    pub(crate) const fn flag(self, flag: &'static str) -> Self {
        Self {
            flag: Some(flag),
            ..self
        }
    }

    /// Exempts it from rate limits: replication has its own, and no client connects without GetSystemInfo.
    pub(crate) const fn unlimited(self) -> Self {
        Self {
            quota: QuotaClass::Free,
            ..self
        }
    }

    /// Says that its answer is always a refusal: Temporal's own, or the reason why there is no such thing here.
    pub(crate) const fn refusing(self) -> Self {
        Self {
            is_refusing: true,
            repeat: Repeat::Always,
            ..self
        }
    }

    /// Exempts its successes from the fence; see [`Fence::Rejections`] for the valid reasons.
    pub(crate) const fn unfenced_success(self) -> Self {
        Self {
            fence: Fence::Rejections,
            ..self
        }
    }

    /// Marks a write whose second arrival has no further effect, and says why its response can differ.
    pub(crate) const fn harmless(self, why: &'static str) -> Self {
        Self {
            repeat: Repeat::Harmless(why),
            ..self
        }
    }

    /// Says why a write cannot be repeated.
    pub(crate) const fn unrepeatable(self, why: &'static str) -> Self {
        Self {
            repeat: Repeat::Never(why),
            ..self
        }
    }

    /// Marks a call of a writing kind that only reads, or whose repeat has the same effect and response.
    pub(crate) const fn repeatable(self) -> Self {
        Self {
            repeat: Repeat::Always,
            ..self
        }
    }

    /// Marks a write that leaves a receipt, or gets its request id from the gateway's call id.
    pub(crate) const fn once(self) -> Self {
        Self {
            repeat: Repeat::WithCallId,
            ..self
        }
    }

    /// Like [`Self::once`], for a write whose token is valid for one attempt of one task.
    pub(crate) const fn once_per_token(self) -> Self {
        Self {
            repeat: Repeat::WithIds(&["task_token"]),
            ..self
        }
    }

    /// Marks a write that is deduplicated by its `request_id`, also in the other clusters.
    pub(crate) const fn deduplicated(self) -> Self {
        Self {
            repeat: Repeat::WithIds(&["request_id"]),
            ..self
        }
    }

    /// Has the audit log tell of it.
    pub(crate) const fn audited(self) -> Self {
        Self {
            is_audited: true,
            ..self
        }
    }
}

/// Reads the state of something in a namespace.
pub(crate) const READ: Rpc = Rpc {
    name: "",
    is_served: false,
    is_refusing: false,
    server: Namespace,
    forwarded: Forwarded::All,
    quota: QuotaClass::Call,
    priority: Priority::Status,
    long_poll: LongPoll::No,
    waits_for_handover: true,
    fence: Fence::Rejections,
    repeat: Repeat::Always,
    is_best_effort: false,
    token: Token::Task,
    scope: Scope::Namespace,
    access: Access::ReadOnly,
    is_audited: false,
    flag: None,
};

/// Reads this cluster's side of a namespace.
pub(crate) const READ_LOCAL: Rpc = Rpc {
    forwarded: Forwarded::Never,
    waits_for_handover: false,
    ..READ
};

/// Lists or counts.
pub(crate) const LIST: Rpc = Rpc {
    quota: QuotaClass::Visibility,
    waits_for_handover: false,
    ..READ
};

/// Reads a history: needed for replay. One that waits for new events can wait for its turn, too.
pub(crate) const HISTORY: Rpc = Rpc {
    priority: Priority::Event,
    long_poll: LongPoll::Read,
    ..READ
};

/// Waits for an outcome.
pub(crate) const WAIT: Rpc = Rpc {
    quota: QuotaClass::Long,
    priority: Priority::Low,
    long_poll: LongPoll::Read,
    ..READ
};

/// Asks a workflow, and waits for a worker.
pub(crate) const QUERY: Rpc = Rpc {
    fence: Fence::Always,
    forwarded: Forwarded::Selected,
    quota: QuotaClass::Long,
    ..READ
};

/// Reads what nobody waits for.
pub(crate) const READ_LOW: Rpc = Rpc {
    priority: Priority::Low,
    ..READ
};

/// Changes something in a namespace.
pub(crate) const WRITE: Rpc = Rpc {
    repeat: Repeat::Never(""),
    fence: Fence::Always,
    priority: Priority::Event,
    access: Access::Write,
    ..READ
};

/// Changes what nobody waits for.
pub(crate) const WRITE_LOW: Rpc = Rpc {
    priority: Priority::Low,
    ..WRITE
};

/// Acts on a workflow or another execution from outside.
pub(crate) const ACT: Rpc = Rpc {
    forwarded: Forwarded::Selected,
    ..WRITE
};

/// Acts on a workflow, and waits for a worker.
pub(crate) const UPDATE: Rpc = Rpc {
    repeat: Repeat::WithIds(&["request.meta.update_id"]),
    quota: QuotaClass::Long,
    ..WRITE
};

/// Makes a new execution.
pub(crate) const START: Rpc = Rpc {
    priority: Priority::Start,
    ..ACT
};

/// Makes a new execution, acts on it, and waits for a worker.
pub(crate) const START_AND_UPDATE: Rpc = Rpc {
    repeat: Repeat::WithIds(&[
        "operations.start_workflow.request_id",
        "operations.update_workflow.request.meta.update_id",
    ]),
    forwarded: Forwarded::All,
    quota: QuotaClass::Long,
    ..START
};

/// Waits for a task, as a worker.
pub(crate) const POLL: Rpc = Rpc {
    repeat: Repeat::Always,
    fence: Fence::Rejections,
    quota: QuotaClass::Long,
    priority: Priority::Poll,
    long_poll: LongPoll::Task,
    ..WRITE
};

/// Completes a task or reports its progress.
pub(crate) const COMPLETE: Rpc = Rpc {
    fence: Fence::Rejections,
    priority: Priority::Progress,
    ..WRITE
};

/// Completes a query's task.
pub(crate) const COMPLETE_QUERY: Rpc = Rpc {
    token: Token::Query,
    ..COMPLETE
};

/// Completes a Nexus task.
pub(crate) const COMPLETE_NEXUS: Rpc = Rpc {
    token: Token::Nexus,
    ..COMPLETE
};

/// Calls a Nexus handler, and waits for its worker.
pub(crate) const DISPATCH: Rpc = Rpc {
    server: Custom,
    quota: QuotaClass::Long,
    ..ACT
};

/// Ends a workflow's Nexus operation.
pub(crate) const COMPLETE_OPERATION: Rpc = Rpc {
    server: Custom,
    priority: Priority::Progress,
    ..ACT
};

/// Tells that a worker stops: where its polls wait, and its shutdown must not fail.
pub(crate) const BEST_EFFORT: Rpc = Rpc {
    repeat: Repeat::Always,
    fence: Fence::Rejections,
    waits_for_handover: false,
    is_best_effort: true,
    ..WRITE_LOW
};

/// Reads about the cluster or its namespaces.
pub(crate) const SYSTEM: Rpc = Rpc {
    server: Here,
    forwarded: Forwarded::Never,
    quota: QuotaClass::Operator,
    waits_for_handover: false,
    scope: Scope::Cluster,
    ..READ
};

/// Reads a namespace's own record.
pub(crate) const RECORD: Rpc = Rpc {
    scope: Scope::Namespace,
    ..SYSTEM
};

/// Changes a namespace's own record.
pub(crate) const CHANGE_RECORD: Rpc = Rpc {
    repeat: Repeat::Never(""),
    access: Access::Admin,
    is_audited: true,
    quota: QuotaClass::NamespaceChange,
    ..RECORD
};

/// Administers the cluster.
pub(crate) const ADMIN: Rpc = Rpc {
    repeat: Repeat::Never(""),
    access: Access::Admin,
    ..SYSTEM
};

/// Administers a shard, or a workflow whose namespace is named by id.
pub(crate) const ADMIN_SHARD: Rpc = Rpc {
    server: Shard,
    ..ADMIN
};

/// Administers a workflow.
pub(crate) const ADMIN_WORKFLOW: Rpc = Rpc {
    server: Workflow,
    ..ADMIN
};

/// Administers dead letters.
pub(crate) const ADMIN_DEAD_LETTERS: Rpc = Rpc {
    server: DeadLetters,
    ..ADMIN
};

/// Administers in a way of its own.
pub(crate) const ADMIN_CUSTOM: Rpc = Rpc {
    server: Custom,
    ..ADMIN
};
