//! Reads runs from the archive once the history service no longer has them, and validates a
//! namespace's archival settings.

use cluster_archive::{
    ArchiveError, ArchivedHistory, HistoryPage, Kind, Location, Order, is_page_token,
};
use cluster_rpc::status;
use namespaces::{Archival, Namespace};
use proto_ids::{FormatLevel, RunKey};
use proto_messages::temporal::api::{
    common::v1::WorkflowExecution,
    enums::v1::HistoryEventFilterType,
    history::v1::{History, HistoryEvent, history_event::Attributes},
    namespace::v1::NamespaceConfig,
    nexus::v1::PropagatedSerializationContext,
    workflowservice::v1::{
        DescribeWorkflowExecutionResponse, GetWorkflowExecutionHistoryRequest,
        GetWorkflowExecutionHistoryResponse, GetWorkflowExecutionHistoryReverseRequest,
        GetWorkflowExecutionHistoryReverseResponse,
    },
};
use tonic::{Code, Status};

use crate::{frontend::Host, refusal};

/// A run that may be in the archive. Each read takes the call to the history service, and tries
/// that first: a run in the database is at least as new as its archive.
pub(crate) struct ArchivedRun {
    /// A bad URI must fail only the reads that need the archive.
    location: Result<Location, ArchiveError>,
    run: RunKey,
}

impl ArchivedRun {
    /// Returns `None` without a readable archive, or without a run id.
    pub(crate) fn of(
        host: &Host,
        namespace: &Namespace,
        execution: Option<&WorkflowExecution>,
    ) -> Option<Self> {
        let execution = execution.filter(|execution| !execution.run_id.is_empty())?;
        Some(Self {
            location: host
                .archives
                .current()
                .for_reading(Kind::History, &namespace.archival)
                .transpose()?
                .map(|location| location.for_workflow(&execution.workflow_id)),
            run: RunKey::new(
                namespace.id.clone(),
                execution.workflow_id.as_str(),
                execution.run_id.as_str(),
            ),
        })
    }

    pub(crate) async fn history(
        self,
        request: GetWorkflowExecutionHistoryRequest,
        live: impl Future<Output = Result<GetWorkflowExecutionHistoryResponse, Status>>,
    ) -> Result<GetWorkflowExecutionHistoryResponse, Status> {
        let token = &request.next_page_token;
        let not_found = match try_live(token, live).await? {
            Ok(response) => return Ok(response),
            Err(not_found) => not_found,
        };
        let (context, page) =
            if request.history_event_filter_type() == HistoryEventFilterType::CloseEvent {
                let history = self.find().await?.ok_or(not_found)?;
                let start = history.start_event().await.map_err(to_status)?;
                let page = HistoryPage {
                    events: vec![history.close_event().await.map_err(to_status)?],
                    ..Default::default()
                };
                (nexus_context(&start), page)
            } else {
                let page = self.page(Order::Forward, request.maximum_page_size, token);
                let page = page.await?.ok_or(not_found)?;
                (page.events.first().and_then(nexus_context), page)
            };
        Ok(GetWorkflowExecutionHistoryResponse {
            history: Some(History {
                events: page.events,
            }),
            next_page_token: page.next_page_token,
            archived: true,
            propagated_nexus_serialization_context: context,
            ..Default::default()
        })
    }

    pub(crate) async fn reverse_history(
        self,
        request: GetWorkflowExecutionHistoryReverseRequest,
        live: impl Future<Output = Result<GetWorkflowExecutionHistoryReverseResponse, Status>>,
    ) -> Result<GetWorkflowExecutionHistoryReverseResponse, Status> {
        let token = &request.next_page_token;
        let page = match try_live(token, live).await? {
            Ok(response) => return Ok(response),
            Err(not_found) => self
                .page(Order::Reverse, request.maximum_page_size, token)
                .await?
                .ok_or(not_found)?,
        };
        Ok(GetWorkflowExecutionHistoryReverseResponse {
            history: Some(History {
                events: page.events,
            }),
            next_page_token: page.next_page_token,
        })
    }

    pub(crate) async fn describe(
        self,
        live: impl Future<Output = Result<DescribeWorkflowExecutionResponse, Status>>,
    ) -> Result<DescribeWorkflowExecutionResponse, Status> {
        match try_live(&[], live).await? {
            Ok(response) => Ok(response),
            Err(not_found) => self
                .find()
                .await?
                .ok_or(not_found)?
                .describe()
                .await
                .map_err(to_status),
        }
    }

    async fn find(&self) -> Result<Option<ArchivedHistory<'_>>, Status> {
        ArchivedHistory::find(self.location()?, &self.run)
            .await
            .map_err(to_status)
    }

    async fn page(
        &self,
        order: Order,
        size: i32,
        token: &[u8],
    ) -> Result<Option<HistoryPage>, Status> {
        let size = usize::try_from(size).unwrap_or_default();
        HistoryPage::read(self.location()?, &self.run, order, size, token)
            .await
            .map_err(to_status)
    }

    fn location(&self) -> Result<&Location, Status> {
        self.location
            .as_ref()
            .map_err(|error| to_status(error.clone()))
    }
}

fn nexus_context(event: &HistoryEvent) -> Option<PropagatedSerializationContext> {
    match event.attributes.as_ref()? {
        Attributes::WorkflowExecutionStartedEventAttributes(start) => {
            start.propagated_nexus_serialization_context.clone()
        }
        _ => None,
    }
}

/// The inner error sends the caller to the archive, and is its response if the run is not there
/// either. A paged read stays where it began.
async fn try_live<T>(
    token: &[u8],
    live: impl Future<Output = Result<T, Status>>,
) -> Result<Result<T, Status>, Status> {
    if is_page_token(token) {
        return Ok(Err(Status::not_found("the run is not in the archive")));
    }
    match live.await {
        Err(error) if error.code() == Code::NotFound && token.is_empty() => Ok(Err(error)),
        result => result.map(Ok),
    }
}

/// Returns the settings of a new namespace.
pub(crate) async fn admit_new(host: &Host, mut requested: Archival) -> Result<Archival, Status> {
    if every_host_archives(host) {
        host.archives.current().apply_defaults(&mut requested);
    }
    admit(host, None, requested).await
}

/// Validates the archival settings of an update, and adds default URIs to it.
pub(crate) async fn admit_update(
    host: &Host,
    name: &str,
    config: &mut NamespaceConfig,
) -> Result<(), Status> {
    let change = Archival {
        history_state: config.history_archival_state,
        history_uri: config.history_archival_uri.clone(),
        visibility_state: config.visibility_archival_state,
        visibility_uri: config.visibility_archival_uri.clone(),
    };
    if change != Archival::default() {
        let stored = host
            .manager
            .get(&name.into())
            .await
            .map_err(refusal::of_change)?;
        let change = admit(host, Some(&stored), change).await?;
        config.history_archival_uri = change.history_uri;
        config.visibility_archival_uri = change.visibility_uri;
    }
    Ok(())
}

async fn admit(
    host: &Host,
    namespace: Option<&Namespace>,
    mut change: Archival,
) -> Result<Archival, Status> {
    let stored = &namespace.map(|n| n.archival.clone()).unwrap_or_default();
    let mut others = host.registry.all();
    others.retain(|other| namespace.is_none_or(|own| own.id != other.id));
    Box::pin(host.archives.current().admit(stored, &mut change, &others))
        .await
        .map_err(to_status)?;
    let enables = |kind: Kind| kind.is_requested(&change) && !kind.is_requested(stored);
    if Kind::ALL.into_iter().any(enables) && !every_host_archives(host) {
        return Err(Status::failed_precondition(
            "archival needs format level 4, because older hosts delete runs without archiving them; finish the upgrade first",
        ));
    }
    Ok(change)
}

fn every_host_archives(host: &Host) -> bool {
    FormatLevel::V4 <= host.clusters.format_level()
}

pub(crate) fn to_status(error: ArchiveError) -> Status {
    match error {
        ArchiveError::Invalid(cause) => status::invalid_argument(cause),
        ArchiveError::Unavailable(cause) | ArchiveError::Forbidden(cause) => {
            status::unavailable(format!("cannot read the archive: {cause}"))
        }
        ArchiveError::Busy(cause) => status::unavailable(cause),
        ArchiveError::Cold(_) => Status::failed_precondition(error.to_string()),
        ArchiveError::Damaged(_) => Status::data_loss(error.to_string()),
    }
}
