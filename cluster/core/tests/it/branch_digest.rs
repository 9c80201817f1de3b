//! The branch digest as a stored format.

use cluster_core::BranchDigest;
use proto_messages::temporal::api::{
    common::v1::{Header, Payload, Payloads},
    history::v1::{
        HistoryEvent, WorkflowExecutionSignaledEventAttributes, history_event::Attributes,
    },
};

fn signal(event_id: i64, arguments: &[&str], header_keys: &[&str]) -> HistoryEvent {
    let payload = |data: &&str| Payload {
        data: data.as_bytes().to_vec().into(),
        ..Default::default()
    };
    // Each map has its own hash seed, so its entries are encoded in any order.
    let fields = header_keys.iter().map(|k| ((*k).to_owned(), payload(k)));
    let signal = WorkflowExecutionSignaledEventAttributes {
        signal_name: "go".to_owned(),
        input: Some(Payloads {
            payloads: arguments.iter().map(payload).collect(),
        }),
        header: Some(Header {
            fields: fields.collect(),
        }),
        ..Default::default()
    };
    HistoryEvent {
        event_id,
        version: 2,
        attributes: Some(Attributes::WorkflowExecutionSignaledEventAttributes(signal)),
        ..Default::default()
    }
}

fn hex(digest: BranchDigest) -> String {
    let bytes = digest.as_bytes().iter();
    bytes.map(|byte| format!("{byte:02x}")).collect()
}

#[test]
fn known_answers_hold_for_any_map_order_and_task_id() {
    for task_id in 0..20 {
        let first = HistoryEvent {
            task_id,
            ..signal(1, &["a", "b"], &["x", "y", "z"])
        };
        let digest = BranchDigest::EMPTY.extend(&first);
        assert_eq!(hex(digest), "ba508b0ad38fc086612c4d38ad73a864");
        let digest = digest.extend(&signal(2, &["c"], &["x"]));
        assert_eq!(hex(digest), "8240937b93786b9ad7b7c1a396afca9b");
    }
}

#[test]
fn the_order_of_events_and_of_arguments_matters() {
    let (a, b) = (signal(1, &["a", "b"], &[]), signal(2, &["c"], &[]));
    let of = |events: [&HistoryEvent; 2]| BranchDigest::EMPTY.extend_all(events);
    assert_ne!(of([&a, &b]), of([&b, &a]));
    assert_ne!(of([&a, &b]), of([&signal(1, &["b", "a"], &[]), &b]));
    assert_eq!(of([&a, &b]).retract(&b).retract(&a), BranchDigest::EMPTY);
}

#[test]
fn every_covered_field_is_still_in_the_api() {
    let pool = prost_reflect::DescriptorPool::decode(proto_messages::DESCRIPTORS).unwrap();
    let table = include_str!("../../src/branch_digest/fields.txt");
    for line in table.lines().filter(|line| !line.starts_with('#')) {
        let (name, fields) = line.split_once(' ').unwrap_or((line, ""));
        let numbers = fields.split_whitespace().map(|field| {
            let number = field.split(['=', '*']).next().unwrap();
            number.parse::<u32>().unwrap()
        });
        let has_all = pool.all_messages().any(|message| {
            let mut numbers = numbers.clone();
            message.full_name().starts_with("temporal.api.")
                && message.full_name().ends_with(&format!(".v1.{name}"))
                && numbers.all(|number| message.get_field(number).is_some())
        });
        assert!(has_all, "{name} has lost a field that digests cover");
    }
}

#[test]
fn an_event_whose_reset_point_expiry_temporal_rewrote_is_the_same_event() {
    use proto_messages::temporal::api::{
        history::v1::WorkflowExecutionStartedEventAttributes,
        workflow::v1::{ResetPointInfo, ResetPoints},
    };
    let started = |run_id: &str, expiry| {
        let point = ResetPointInfo {
            run_id: run_id.into(),
            expire_time: Some(proto_messages::time::to_proto(
                proto_ids::Timestamp::from_millis(expiry),
            )),
            ..Default::default()
        };
        let attributes = WorkflowExecutionStartedEventAttributes {
            prev_auto_reset_points: Some(ResetPoints {
                points: vec![point],
            }),
            ..Default::default()
        };
        HistoryEvent {
            event_id: 1,
            attributes: Some(Attributes::WorkflowExecutionStartedEventAttributes(
                Box::new(attributes),
            )),
            ..Default::default()
        }
    };
    let (sent, returned) = (started("a", 3), started("a", 7));
    assert!(BranchDigest::is_same_event(&sent, &returned));
    assert!(!BranchDigest::is_same_event(&sent, &started("b", 3)));
    // The digests that release 0.3.0 stored cover the field.
    assert_ne!(
        BranchDigest::EMPTY.extend(&sent),
        BranchDigest::EMPTY.extend(&returned)
    );
}
