//! Links between callers and handlers: in headers, as addresses, and as events have them.

use http::{HeaderMap, HeaderValue};
use proto_ids::RunKey;
use proto_messages::temporal::api::{
    common::v1::{
        self as common,
        link::{
            Activity, Variant, WorkflowEvent,
            workflow_event::{EventReference, Reference, RequestIdReference},
        },
    },
    enums::v1::EventType,
    nexus::v1::Link,
};

use crate::header::{escaped, parameter, segments};

const HEADER: &str = "nexus-link";
const TO_EVENT: &str = "temporal.api.common.v1.Link.WorkflowEvent";
const TO_ACTIVITY: &str = "temporal.api.common.v1.Link.Activity";
const TO_OPERATION: &str = "temporal.api.common.v1.Link.NexusOperation";

/// Links that an event takes from a handler, and the bytes of each: what a client's request may have.
const KEPT_MAX: usize = 10;
const BYTES_MAX: usize = 4_000;

/// The link to an event of a run, by its id.
pub fn to_event(namespace: &str, run: &RunKey, kind: EventType, event_id: i64) -> Link {
    to_history(
        namespace,
        run,
        &format!("eventID={event_id}&eventType={kind:?}&referenceType=EventReference"),
    )
}

/// The link to the event that has a request's id.
pub fn to_request(namespace: &str, run: &RunKey, kind: EventType, request_id: &str) -> Link {
    let id = escaped(request_id);
    to_history(
        namespace,
        run,
        &format!("eventType={kind:?}&referenceType=RequestIdReference&requestID={id}"),
    )
}

/// Returns the link to a run's Nexus operation: to the standalone operation, or else to the event
/// that scheduled it.
pub fn to_operation(namespace: &str, run: &RunKey, scheduled_event_id: i64) -> Link {
    let Some(id) = run.workflow_id.operation_id() else {
        return to_event(
            namespace,
            run,
            EventType::NexusOperationScheduled,
            scheduled_event_id,
        );
    };
    let [namespace, id, run] = [namespace, id, run.run_id.as_str()].map(escaped);
    Link {
        url: format!("temporal:///namespaces/{namespace}/nexus-operations/{id}/{run}/details"),
        r#type: TO_OPERATION.to_owned(),
    }
}

/// Returns the link to the standalone activity that a run stands for.
pub fn to_activity(namespace: &str, run: &RunKey) -> Link {
    let id = run.workflow_id.activity_id().unwrap_or_default();
    let [namespace, id, run] = [namespace, id, run.run_id.as_str()].map(escaped);
    Link {
        url: format!("temporal:///namespaces/{namespace}/activities/{id}/{run}/details"),
        r#type: TO_ACTIVITY.to_owned(),
    }
}

fn to_history(namespace: &str, run: &RunKey, query: &str) -> Link {
    let [namespace, workflow, run] =
        [namespace, run.workflow_id.as_str(), run.run_id.as_str()].map(escaped);
    Link {
        url: format!(
            "temporal:///namespaces/{namespace}/workflows/{workflow}/{run}/history?{query}"
        ),
        r#type: TO_EVENT.to_owned(),
    }
}

/// Links as events have them. Those that lead to nothing that an event can name are left out.
pub fn for_event(links: &[Link]) -> Vec<common::Link> {
    let known = links
        .iter()
        .filter(|link| link.url.len() <= BYTES_MAX)
        .filter_map(target);
    known
        .take(KEPT_MAX)
        .map(|variant| common::Link {
            variant: Some(variant),
        })
        .collect()
}

fn target(link: &Link) -> Option<Variant> {
    let address = link.url.strip_prefix("temporal://")?;
    let (path, query) = address.split_once('?').unwrap_or((address, ""));
    let [first, namespace, kind, id, run_id, last] = segments(path)?.try_into().ok()?;
    match (link.r#type.as_str(), [first.as_str(), &kind, &last]) {
        (TO_EVENT, ["namespaces", "workflows", "history"]) => {
            Some(Variant::WorkflowEvent(WorkflowEvent {
                namespace,
                workflow_id: id,
                run_id,
                reference: Some(reference(query)?),
            }))
        }
        (TO_ACTIVITY, ["namespaces", "activities", "details"]) => {
            Some(Variant::Activity(Activity {
                namespace,
                activity_id: id,
                run_id,
            }))
        }
        _ => None,
    }
}

fn reference(query: &str) -> Option<Reference> {
    let event_type = event_type(&parameter(query, "eventType"))?.into();
    match parameter(query, "referenceType").as_str() {
        "EventReference" => Some(Reference::EventRef(EventReference {
            event_id: parameter(query, "eventID").parse().unwrap_or(0),
            event_type,
        })),
        "RequestIdReference" => Some(Reference::RequestIdRef(RequestIdReference {
            request_id: parameter(query, "requestID"),
            event_type,
        })),
        _ => None,
    }
}

/// SDKs write `WorkflowExecutionStarted` or `EVENT_TYPE_WORKFLOW_EXECUTION_STARTED`.
fn event_type(name: &str) -> Option<EventType> {
    let letters = name.chars().flat_map(|c| {
        c.is_ascii_uppercase()
            .then_some('_')
            .into_iter()
            .chain([c.to_ascii_uppercase()])
    });
    EventType::from_str_name(name)
        .or_else(|| EventType::from_str_name(&format!("EVENT_TYPE{}", letters.collect::<String>())))
}

pub(crate) fn write(links: &[Link], headers: &mut HeaderMap) -> Result<(), http::Error> {
    if !headers.contains_key(HEADER) {
        for link in links {
            headers.append(
                HEADER,
                HeaderValue::try_from(format!("<{}>; type=\"{}\"", link.url, link.r#type))?,
            );
        }
    }
    Ok(())
}

/// `None` when one cannot be read.
pub(crate) fn read(headers: &HeaderMap) -> Option<Vec<Link>> {
    let mut links = Vec::new();
    for value in headers.get_all(HEADER) {
        let mut rest = value.to_str().ok()?.trim_start();
        while !rest.is_empty() {
            let (url, after) = rest.strip_prefix('<')?.split_once('>')?;
            let (parameters, next) = after.split_once(',').unwrap_or((after, ""));
            let kind = parameters
                .split(';')
                .find_map(|part| part.trim().strip_prefix("type="))?;
            links.push(Link {
                url: url.trim().to_owned(),
                r#type: kind.trim_matches('"').to_owned(),
            });
            rest = next.trim_start();
        }
    }
    Some(links)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_link_leads_to_its_event_whatever_the_ids_are() {
        let (run, kind) = (
            RunKey::new("id", "a/b, <c>?", "r"),
            EventType::WorkflowExecutionOptionsUpdated,
        );
        let links = [
            to_event("n s", &run, kind, 7),
            to_request("n s", &run, kind, "x&y"),
            Link {
                url: "https://a/b,c".into(),
                r#type: "other".into(),
            },
        ];
        let mut headers = HeaderMap::new();
        write(&links, &mut headers).expect("are written");
        assert_eq!(read(&headers).expect("are read"), links);
        let event_type = kind.into();
        let wanted = [
            Reference::EventRef(EventReference {
                event_id: 7,
                event_type,
            }),
            Reference::RequestIdRef(RequestIdReference {
                request_id: "x&y".into(),
                event_type,
            }),
        ];
        let wanted = wanted.map(|reference| {
            let event = WorkflowEvent {
                namespace: "n s".into(),
                workflow_id: "a/b, <c>?".into(),
                run_id: "r".into(),
                reference: Some(reference),
            };
            common::Link {
                variant: Some(Variant::WorkflowEvent(event)),
            }
        });
        assert_eq!(for_event(&links), wanted);
    }
}
