//! The RPCs that a gateway serves, and what it reads from their requests.
//!
//! Their rules come from the table of RPCs, and the numbers of their fields from the descriptors.

use std::{collections::BTreeMap, sync::LazyLock};

use cluster_rpc::gateway;
use prost_reflect::{DescriptorPool, MessageDescriptor};
use proto_rpcs::{LongPoll, QuotaClass, Repeat, Rpc, Scope};

use crate::{routes::Subject, wire};

/// Every kind of task token has its namespace's id in this field.
const TOKEN_NAMESPACE_ID: u32 = 1;
pub(crate) const HEALTH_CHECK: &str = "/grpc.health.v1.Health/Check";

static METHODS: LazyLock<BTreeMap<String, Method>> = LazyLock::new(all);

/// The numbers of a field and of the messages around it, outermost first.
type FieldPath = Vec<u32>;

/// What the gateway does with a call whose attempt is lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// A write that a cluster could apply twice. It fails.
    AtMostOnce,
    /// A write that is sent again if its clusters recognize call ids, and otherwise fails.
    WithCallId,
    /// It is sent again.
    Repeatable,
    /// A wait for new events or for another change. It is sent again, because an empty response would
    /// end a history.
    Wait,
    /// An update with its id. It is sent again, by the SDK if the gateway is stopping.
    Update,
    /// An update-with-start that has its ids. It is sent again.
    UpdateWithStart,
    /// It is sent again, by the SDK if the gateway is stopping.
    Query,
    /// A wait for an update's result. It gets an empty response, so that the SDK polls again with a
    /// new deadline: a cluster does not shorten this wait to fit the rest of the old one.
    UpdatePoll,
    /// A worker's poll. It gets an empty response.
    TaskPoll,
}

/// An RPC that the gateway serves.
pub(crate) struct Method {
    kind: Kind,
    /// Whether its response may be dropped and requested again.
    pub is_read: bool,
    /// Whether its response can be a page of a history or a list.
    pub has_pages: bool,
    /// A request that is missing one of these is [`Kind::WithCallId`].
    ids: Vec<FieldPath>,
    namespace: Option<FieldPath>,
    task_token: Option<FieldPath>,
    /// The field that turns a read into a wait.
    waits_if: Option<FieldPath>,
    /// The subject of a request that names no namespace.
    otherwise: Subject,
}

impl Kind {
    /// Whether it waits for an event or a worker, and could therefore prolong a drain.
    pub(crate) fn is_long(self) -> bool {
        !matches!(self, Self::AtMostOnce | Self::WithCallId | Self::Repeatable)
    }

    /// Whether an empty response makes the SDK call again.
    pub(crate) fn may_end_empty(self) -> bool {
        matches!(self, Self::TaskPoll | Self::UpdatePoll)
    }
}

impl Method {
    pub(crate) fn at(path: &str) -> Option<&'static Self> {
        METHODS.get(path)
    }

    fn new(row: &Rpc, request: &MessageDescriptor) -> Self {
        let mut waits_if = ["wait_new_event", "long_poll_token"].into_iter();
        let waits_if = waits_if.find_map(|name| field_path(request, name));
        let kind = match row.repeat {
            Repeat::Never(_) => Kind::AtMostOnce,
            Repeat::WithCallId => Kind::WithCallId,
            _ if row.long_poll == LongPoll::Task => Kind::TaskPoll,
            _ if row.name == "UpdateWorkflowExecution" => Kind::Update,
            _ if row.name == "ExecuteMultiOperation" => Kind::UpdateWithStart,
            _ if row.name == "QueryWorkflow" => Kind::Query,
            _ if row.name == "PollWorkflowExecutionUpdate" => Kind::UpdatePoll,
            _ if row.long_poll == LongPoll::Read
                && row.quota == QuotaClass::Long
                && waits_if.is_none() =>
            {
                Kind::Wait
            }
            Repeat::Always | Repeat::Harmless(_) | Repeat::WithIds(_) => Kind::Repeatable,
        };
        let ids = match row.repeat {
            Repeat::WithIds(names) => names,
            Repeat::Never(_) | Repeat::Always | Repeat::Harmless(_) | Repeat::WithCallId => &[],
        };
        let ids = ids.iter().map(|name| {
            field_path(request, name).expect("the table of RPCs names fields of the request")
        });
        let has_route = row.scope == Scope::Namespace && row.name != "RegisterNamespace";
        Self {
            kind,
            is_read: row.repeat == Repeat::Always && kind != Kind::TaskPoll,
            has_pages: row.has_pages(),
            ids: ids.collect(),
            namespace: has_route
                .then(|| field_path(request, "namespace"))
                .flatten(),
            task_token: field_path(request, "task_token"),
            waits_if,
            otherwise: match row.name.contains("NexusEndpoint") {
                true => Subject::Endpoints,
                false => Subject::AnyCluster,
            },
        }
    }

    /// Whether it is a write that clusters recognize by an id.
    pub(crate) fn is_deduplicated(&self) -> bool {
        self.kind == Kind::WithCallId || !self.ids.is_empty()
    }

    pub(crate) fn kind(&self, message: &[u8]) -> Kind {
        let has = |path: &FieldPath| wire::field(message, path).is_some();
        if !self.ids.iter().all(has) {
            Kind::WithCallId
        } else if self.waits_if.as_ref().is_some_and(has) {
            Kind::Wait
        } else {
            self.kind
        }
    }

    pub(crate) fn subject(&self, message: &[u8]) -> Subject {
        let read = |path: &Option<FieldPath>| wire::field(message, path.as_ref()?);
        let text = |bytes| String::from_utf8_lossy(bytes).into_owned();
        if let Some(name) = read(&self.namespace) {
            return Subject::Name(text(name));
        }
        let id = read(&self.task_token).and_then(|token| wire::field(token, &[TOKEN_NAMESPACE_ID]));
        id.map_or_else(|| self.otherwise.clone(), |id| Subject::Id(text(id)))
    }
}

fn all() -> BTreeMap<String, Method> {
    let pool =
        DescriptorPool::decode(proto_failover::DESCRIPTORS).expect("the build has generated them");
    let health = Method {
        kind: Kind::Repeatable,
        is_read: true,
        has_pages: false,
        ids: Vec::new(),
        namespace: None,
        task_token: None,
        waits_if: None,
        otherwise: Subject::AnyCluster,
    };
    let mut methods = BTreeMap::from([(HEALTH_CHECK.to_owned(), health)]);
    for service in proto_rpcs::SERVICES {
        let described = pool
            .get_service_by_name(service.name)
            .expect("the build has generated it");
        for method in described.methods() {
            let path = format!("/{}/{}", service.name, method.name());
            if gateway::serves(&path)
                && let Some(row) = service.rpcs.iter().find(|row| row.name == method.name())
            {
                methods.insert(path, Method::new(row, &method.input()));
            }
        }
    }
    methods
}

fn field_path(message: &MessageDescriptor, dotted: &str) -> Option<FieldPath> {
    let mut outer = Some(message.clone());
    let numbers = dotted.split('.').map(|name| {
        let field = outer.take()?.get_field_by_name(name)?;
        outer = field.kind().as_message().cloned();
        Some(field.number())
    });
    numbers.collect()
}

#[cfg(test)]
mod tests {
    use prost::Message;
    use proto_messages::{
        meridian::{history::v1 as history, nexus::v1 as nexus},
        temporal::api::{
            update::v1 as update,
            workflowservice::v1::{
                execute_multi_operation_request::{Operation, operation::Operation as Of},
                *,
            },
        },
    };

    use super::*;

    fn method(name: &str) -> &'static Method {
        Method::at(&format!("/{}/{name}", proto_rpcs::WORKFLOW_SERVICE.name)).unwrap()
    }

    #[test]
    fn an_update_with_start_needs_a_call_id_unless_it_has_both_ids() {
        let kind = |request_id: &str, update_id: &str| {
            let start = StartWorkflowExecutionRequest {
                request_id: request_id.into(),
                ..Default::default()
            };
            let meta = Some(update::Meta {
                update_id: update_id.into(),
                identity: "client".into(),
            });
            let update = UpdateWorkflowExecutionRequest {
                request: Some(update::Request {
                    meta,
                    ..Default::default()
                }),
                ..Default::default()
            };
            let operations =
                [Of::StartWorkflow(start), Of::UpdateWorkflow(update)].map(|one| Operation {
                    operation: Some(one),
                });
            let request = ExecuteMultiOperationRequest {
                operations: operations.into(),
                ..Default::default()
            };
            method("ExecuteMultiOperation").kind(&request.encode_to_vec())
        };
        assert_eq!(kind("start", "update"), Kind::UpdateWithStart);
        assert_eq!(kind("", "update"), Kind::WithCallId);
        assert_eq!(kind("start", ""), Kind::WithCallId);
    }

    #[test]
    fn a_completion_without_a_namespace_follows_its_token() {
        let id = || "id".to_owned();
        for token in [
            history::TaskToken {
                namespace_id: id(),
                ..Default::default()
            }
            .encode_to_vec(),
            history::FirstTaskToken {
                namespace_id: id(),
                ..Default::default()
            }
            .encode_to_vec(),
            history::QueryToken {
                namespace_id: id(),
                ..Default::default()
            }
            .encode_to_vec(),
            nexus::TaskToken {
                namespace_id: id(),
                ..Default::default()
            }
            .encode_to_vec(),
        ] {
            let request = RespondActivityTaskCompletedRequest {
                task_token: token.into(),
                ..Default::default()
            };
            assert_eq!(
                method("RespondActivityTaskCompleted").subject(&request.encode_to_vec()),
                Subject::Id(id())
            );
        }
    }

    #[test]
    fn a_read_that_waits_is_a_long_poll() {
        let waiting = DescribeActivityExecutionRequest {
            long_poll_token: vec![1].into(),
            ..Default::default()
        };
        assert!(
            method("DescribeActivityExecution")
                .kind(&waiting.encode_to_vec())
                .is_long()
        );
        assert!(!method("DescribeActivityExecution").kind(&[]).is_long());
        assert!(!method("GetWorkflowExecutionHistory").kind(&[]).is_long());
        assert!(method("PollActivityExecution").kind(&[]).is_long());
    }

    #[test]
    fn every_call_that_a_standby_forwards_has_a_route() {
        let rows = proto_rpcs::WORKFLOW_SERVICE.rpcs.iter();
        for row in rows.filter(|row| row.forwarded != proto_rpcs::Forwarded::Never) {
            assert!(method(row.name).namespace.is_some(), "{}", row.name);
        }
    }
}
