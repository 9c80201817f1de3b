//! Both formats of task tokens.

use prost::{Message, bytes::Bytes};
use proto_ids::{RunKey, WorkflowId};
use proto_messages::meridian::history::v1::{FirstTaskToken, TaskToken};

#[test]
fn a_token_of_the_first_form_is_read() {
    let first = FirstTaskToken {
        scheduled_event_id: 5,
        started_event_id: 6,
        attempt: 1,
        activity_id: "ship".into(),
        ..Default::default()
    };
    let read = TaskToken::read(&first.encode_to_vec()).unwrap();
    assert_eq!((read.attempt, read.activity_id.as_str()), (1, "ship"));
    assert_eq!(TaskToken::read(&read.encode_to_vec()), Ok(read));
}

#[test]
fn rewriting_for_level_1_keeps_every_field() {
    let token = TaskToken {
        namespace_id: "namespace".into(),
        workflow_id: "order".into(),
        run_id: "run".into(),
        scheduled_event_id: 5,
        attempt: 2,
        activity_id: "ship".into(),
        workflow_type: "Order".into(),
        activity_type: "Ship".into(),
        started_event_id: 6,
        version: 101,
        started_time: Some(prost_types::Timestamp {
            seconds: 7,
            nanos: 8,
        }),
        component_ref: Bytes::new(),
        stamp: Some(3),
        eviction: None,
    };
    let mut encoded = Bytes::from(token.encode_to_vec());
    assert!(FirstTaskToken::decode(encoded.clone()).is_err());
    TaskToken::rewrite_for_level_1(&mut encoded);
    let once = encoded.clone();
    assert!(FirstTaskToken::decode(once.clone()).is_ok());
    assert_eq!(TaskToken::read(&once), Ok(token));
    // A forwarded response passes through two frontends.
    TaskToken::rewrite_for_level_1(&mut encoded);
    assert_eq!(encoded, once);
}

#[test]
fn rewriting_leaves_tokens_that_level_1_cannot_express() {
    let key = RunKey::new("namespace", WorkflowId::of_activity("ship").as_str(), "run");
    let standalone = TaskToken::of_standalone(&key, "Ship", 1).encode_to_vec();
    for original in [Bytes::from(standalone), Bytes::new()] {
        let mut encoded = original.clone();
        TaskToken::rewrite_for_level_1(&mut encoded);
        assert_eq!(encoded, original);
    }
}
