//! GetWorkflowExecutionHistory and its reverse.

use proto_messages::{
    Wire,
    meridian::history::v1 as history,
    temporal::api::{
        common::v1::DataBlob,
        enums::v1::{EncodingType, EventType, HistoryEventFilterType},
        history::v1::{
            HistoryEvent, WorkflowExecutionContinuedAsNewEventAttributes, history_event::Attributes,
        },
        workflowservice::v1::{
            GetWorkflowExecutionHistoryRequest, GetWorkflowExecutionHistoryResponse,
            GetWorkflowExecutionHistoryReverseRequest, GetWorkflowExecutionHistoryReverseResponse,
        },
    },
};
use tonic::Status;

use crate::{
    archive::ArchivedRun,
    attributes,
    edge::{Call, Serve},
    frontend::Host,
    limits, token, validate,
};

/// A capability of a client, sent in a header.
const FEATURES: &str = "supported-features";
const FOLLOWS_NEXT_RUN: &str = "follows-next-run-id";

impl Serve for GetWorkflowExecutionHistoryRequest {
    async fn serve(
        mut self,
        host: &Host,
        call: &Call,
    ) -> Result<GetWorkflowExecutionHistoryResponse, Status> {
        let limits = host.limits(call.namespace.name.as_str());
        validate::execution(self.execution.as_ref(), limits)?;
        let archived = ArchivedRun::of(host, &call.namespace, self.execution.as_ref())
            .filter(|_| !self.skip_archival);
        check_token(&self.next_page_token, call, archived.as_ref())?;
        self.maximum_page_size = page_size(self.maximum_page_size, limits);
        if self.history_event_filter_type == HistoryEventFilterType::Unspecified as i32 {
            self.history_event_filter_type = HistoryEventFilterType::AllEvent as i32;
        }
        let only_close =
            self.history_event_filter_type == HistoryEventFilterType::CloseEvent as i32;
        let archived = archived.map(|run| (run, self.clone()));
        let request = history::GetWorkflowExecutionHistoryRequest {
            namespace_id: call.namespace_id(),
            request: Some(self),
            with_transient_events: !shows_to_people(call),
        };
        let live = host
            .history
            .get_workflow_execution_history(call.onward(request));
        let mut answer = match archived {
            Some((run, request)) => Box::pin(run.history(request, live)).await?,
            None => live.await?,
        };
        if only_close
            && !follows_next_run(call)
            && let Some(last) = answer.history.as_mut().and_then(|h| h.events.last_mut())
        {
            continue_as_new(last);
        }
        let aliases = &call.namespace.custom_search_attribute_aliases;
        attributes::name_in_history(aliases, answer.history.as_mut());
        if limits.is_on(&limits::RAW_HISTORY)
            && let Some(history) = answer.history.as_mut().filter(|h| !h.events.is_empty())
        {
            answer.raw_history.push(DataBlob {
                encoding_type: EncodingType::Proto3.into(),
                data: std::mem::take(history).to_wire(),
            });
        }
        Ok(answer)
    }

    fn is_long(&self) -> bool {
        self.wait_new_event
    }
}

impl Serve for GetWorkflowExecutionHistoryReverseRequest {
    async fn serve(
        mut self,
        host: &Host,
        call: &Call,
    ) -> Result<GetWorkflowExecutionHistoryReverseResponse, Status> {
        let limits = host.limits(call.namespace.name.as_str());
        validate::execution(self.execution.as_ref(), limits)?;
        let archived = ArchivedRun::of(host, &call.namespace, self.execution.as_ref());
        check_token(&self.next_page_token, call, archived.as_ref())?;
        self.maximum_page_size = page_size(self.maximum_page_size, limits);
        let archived = archived.map(|run| (run, self.clone()));
        let request = history::GetWorkflowExecutionHistoryReverseRequest {
            namespace_id: call.namespace_id(),
            request: Some(self),
        };
        let request = call.onward(request);
        let answer = host.history.get_workflow_execution_history_reverse(request);
        let mut answer = match archived {
            Some((run, request)) => Box::pin(run.reverse_history(request, answer)).await?,
            None => answer.await?,
        };
        let aliases = &call.namespace.custom_search_attribute_aliases;
        attributes::name_in_history(aliases, answer.history.as_mut());
        Ok(answer)
    }
}

fn check_token(
    page_token: &[u8],
    call: &Call,
    archived: Option<&ArchivedRun>,
) -> Result<(), Status> {
    if archived.is_some() && cluster_archive::is_page_token(page_token) {
        return Ok(());
    }
    token::check_history(page_token, call.namespace.id.as_str())
}

/// Clients that show history to people. They are shown what is stored; workers and their tests also need the
/// attempt at hand.
const SHOWING: [&str; 2] = ["temporal-cli", "temporal-ui"];

fn shows_to_people(call: &Call) -> bool {
    let name = call.headers.get("client-name");
    name.and_then(|v| v.to_str().ok())
        .is_some_and(|name| SHOWING.contains(&name))
}

/// Whether the client looks for the next run in every closing event.
fn follows_next_run(call: &Call) -> bool {
    let features = call.headers.get(FEATURES).and_then(|v| v.to_str().ok());
    features.is_some_and(|f| f.split(',').any(|f| f.trim() == FOLLOWS_NEXT_RUN))
}

/// Shows a closing event that has a successor as continued-as-new, the only one in which older clients
/// look for the next run.
fn continue_as_new(event: &mut HistoryEvent) {
    let next = match &event.attributes {
        Some(Attributes::WorkflowExecutionCompletedEventAttributes(a)) => &a.new_execution_run_id,
        Some(Attributes::WorkflowExecutionFailedEventAttributes(a)) => &a.new_execution_run_id,
        Some(Attributes::WorkflowExecutionTimedOutEventAttributes(a)) => &a.new_execution_run_id,
        _ => return,
    };
    if next.is_empty() {
        return;
    }
    let attributes = WorkflowExecutionContinuedAsNewEventAttributes {
        new_execution_run_id: next.clone(),
        ..Default::default()
    };
    event.event_type = EventType::WorkflowExecutionContinuedAsNew as i32;
    event.attributes = Some(Attributes::WorkflowExecutionContinuedAsNewEventAttributes(
        Box::new(attributes),
    ));
}

fn page_size(requested: i32, limits: limits::Limits<'_>) -> i32 {
    let most = i32::try_from(limits.get(&limits::HISTORY_PAGE)).unwrap_or(i32::MAX);
    if requested <= 0 {
        most
    } else {
        requested.min(most)
    }
}

#[cfg(test)]
mod tests {
    use proto_messages::temporal::api::history::v1::WorkflowExecutionFailedEventAttributes;

    use super::*;

    #[test]
    fn a_retried_run_looks_continued_to_old_clients() {
        let failed = |next: &str| HistoryEvent {
            event_id: 7,
            event_type: EventType::WorkflowExecutionFailed as i32,
            attributes: Some(Attributes::WorkflowExecutionFailedEventAttributes(
                WorkflowExecutionFailedEventAttributes {
                    new_execution_run_id: next.into(),
                    ..Default::default()
                },
            )),
            ..Default::default()
        };
        let mut last = failed("");
        continue_as_new(&mut last);
        assert_eq!(last, failed(""));
        let mut retried = failed("next");
        continue_as_new(&mut retried);
        let Some(Attributes::WorkflowExecutionContinuedAsNewEventAttributes(seen)) =
            retried.attributes
        else {
            panic!("{retried:?}")
        };
        assert_eq!(
            (retried.event_id, seen.new_execution_run_id.as_str()),
            (7, "next")
        );
    }
}
