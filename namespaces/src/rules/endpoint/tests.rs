use proptest::prelude::*;
use proto_ids::Timestamp;
use proto_messages::temporal::api::{
    common::v1::Payload,
    nexus::v1::{EndpointTarget, endpoint_target::Worker},
};

use super::{
    EndpointChange::{Create, Delete, Update},
    *,
};
use crate::rules::{self, Merge, samples};

/// A cluster with the namespaces `a` and `b`, and all that it has told.
struct Side {
    name: &'static str,
    namespaces: Vec<Arc<Namespace>>,
    told: Vec<Namespace>,
}

fn spec(name: &str, namespace: &str) -> EndpointSpec {
    let worker = Worker {
        namespace: namespace.into(),
        task_queue: "q".into(),
    };
    EndpointSpec {
        name: name.into(),
        description: None,
        target: Some(EndpointTarget {
            variant: Some(Variant::Worker(worker)),
        }),
    }
}

fn at(millis: i64) -> Stamp {
    Stamp {
        now: Timestamp::from_millis(millis),
        notification_version: 0,
        bounds: crate::rules::Bounds::DEFAULT,
    }
}

impl Side {
    fn new(name: &'static str) -> Self {
        let namespaces = ["a", "b"].map(|name| Namespace {
            id: name.into(),
            name: name.into(),
            ..samples::global("west")
        });
        Self {
            name,
            namespaces: namespaces.map(Arc::new).into(),
            told: Vec::new(),
        }
    }

    fn endpoints(&self) -> Endpoints {
        Endpoints::of(self.namespaces.clone(), &self.name.into())
    }

    fn briefs(&self) -> Vec<String> {
        self.endpoints()
            .all()
            .values()
            .map(Endpoint::brief)
            .collect()
    }

    fn store(&mut self, namespace: Namespace) {
        let at = usize::from(namespace.name.as_str() == "b");
        self.namespaces[at] = Arc::new(namespace);
    }

    fn write(&mut self, change: Change) {
        assert!(change.publish.is_some());
        self.told.push(change.namespace.clone());
        self.store(change.namespace);
    }

    fn change(&mut self, id: &str, wanted: EndpointChange, millis: i64) -> Result<(), Refusal> {
        self.settle();
        let change = self.endpoints().change(id, &wanted, at(millis))?;
        self.write(change);
        Ok(())
    }

    fn settle(&mut self) {
        while let Some(change) = self.endpoints().settle(at(0)) {
            self.write(change);
        }
    }

    fn hear(&mut self, told: &Namespace) -> Result<(), Refusal> {
        let task = told.update_message();
        let known = self.namespaces.iter().find(|n| n.id == told.id);
        let (topology, known) = (samples::topology(self.name), known.map(Arc::as_ref));
        if let Merge::Update(merged) = rules::merge(&topology, None, known, known, &task, at(0))? {
            self.store(merged);
        }
        Ok(())
    }
}

/// Each hears all that the other has told, the latest first, until neither has more to tell.
fn meet(west: &mut Side, east: &mut Side) {
    while !west.told.is_empty() || !east.told.is_empty() {
        while let Some(told) = west.told.pop() {
            east.hear(&told).unwrap();
        }
        while let Some(told) = east.told.pop() {
            west.hear(&told).unwrap();
        }
        west.settle();
        east.settle();
    }
}

proptest! {
    #[test]
    fn clusters_end_alike_whatever_both_did(
        steps in prop::collection::vec((any::<bool>(), 0..7_usize, 0..3_usize, 0..3_i64), 1..30),
    ) {
        let (mut west, mut east) = (Side::new("west"), Side::new("east"));
        west.change("first", Create(spec("first", "a")), 0).unwrap();
        meet(&mut west, &mut east);
        for (step, (is_west, what, which, millis)) in steps.into_iter().enumerate() {
            let side = if is_west { &mut west } else { &mut east };
            let endpoints = side.endpoints();
            let found = endpoints.all().into_values().nth(which / 2);
            let spec = spec(&format!("n{step}"), ["a", "b"][what % 2]);
            match (what, found) {
                (0, _) => meet(&mut west, &mut east),
                (1, Some(e)) => side.change(e.id, Delete(e.kept.version), millis).unwrap(),
                (2, _) | (_, None) => side.change(&step.to_string(), Create(spec), millis).unwrap(),
                (_, Some(e)) => side.change(e.id, Update(e.kept.version, spec), millis).unwrap(),
            }
        }
        meet(&mut west, &mut east);
        prop_assert_eq!(&west.namespaces, &east.namespaces);
        prop_assert_eq!(west.briefs(), east.briefs());
    }
}

#[test]
fn in_a_partition_nothing_is_lost_and_a_name_that_both_gave_can_be_mended() {
    let (mut west, mut east) = (Side::new("west"), Side::new("east"));
    for id in ["1", "2", "3"] {
        west.change(id, Create(spec(id, "a")), 1).unwrap();
    }
    meet(&mut west, &mut east);
    west.change("1", Update(1, spec("later", "b")), 3).unwrap();
    east.change("1", Update(1, spec("earlier", "a")), 2)
        .unwrap();
    west.change("2", Delete(1), 3).unwrap();
    east.change("2", Update(1, spec("kept", "a")), 2).unwrap();
    east.change("3", Delete(1), 2).unwrap();
    west.change("4", Create(spec("pay", "a")), 2).unwrap();
    east.change("5", Create(spec("pay", "a")), 2).unwrap();
    meet(&mut west, &mut east);
    let all = [
        "later (1, version 2) to b/q",
        "kept (2, version 2) to a/q",
        "pay (4, version 1) to a/q",
        "pay (5, version 1) to a/q",
    ];
    assert_eq!([west.briefs(), east.briefs()], [all, all]);
    assert_eq!(east.endpoints().shared_names(), ["pay"]);

    east.change("4", Update(1, spec("pay", "b")), 4).unwrap();
    let taken = east.change("4", Update(2, spec("kept", "b")), 4);
    assert!(matches!(taken, Err(Refusal::EndpointExists(_))));
    east.change("4", Update(2, spec("repay", "b")), 4).unwrap();
    meet(&mut west, &mut east);
    assert!(west.endpoints().shared_names().is_empty());
}

#[test]
fn a_peer_wipes_nothing_and_tells_only_of_what_leads_to_its_namespaces() {
    let (mut west, mut east) = (Side::new("west"), Side::new("east"));
    west.change("1", Create(spec("pay", "a")), 1).unwrap();
    let newer = Namespace {
        config_version: 9,
        ..(*east.namespaces[0]).clone()
    };
    let mut of_temporal = newer.update_message();
    of_temporal.nexus_endpoints = None;
    let (topology, known) = (samples::topology("west"), Some(&*west.namespaces[0]));
    let merged = rules::merge(&topology, None, known, known, &of_temporal, at(2));
    assert!(matches!(merged, Ok(Merge::Update(n)) if n.nexus_endpoints.len() == 1));

    let spoilers: [fn(&mut KeptEndpoint); 3] = [
        |kept| kept.version = i64::MAX,
        |kept| kept.spec = Some(spec("pay", "b")),
        |kept| kept.spec = Some(spec(&"x".repeat(MERGED_BYTES_MAX), "a")),
    ];
    for spoil in spoilers {
        let mut told = west.told[0].clone();
        told.nexus_endpoints.values_mut().for_each(spoil);
        assert!(matches!(east.hear(&told), Err(Refusal::Invalid(_))));
    }
    for (source, taken) in [("east", 1), ("north", 0)] {
        let mut told = west.told[0].nexus_endpoints_message();
        west.endpoints().drop_foreign(&mut told, &source.into());
        assert_eq!(told.by_id.len(), taken, "{source}");
    }
}

#[test]
fn a_namespace_keeps_so_many_bytes_and_its_latest_tombstones() {
    let mut west = Side::new("west");
    let half = |name| EndpointSpec {
        description: Some(Payload {
            data: vec![0; BYTES_MAX / 2].into(),
            ..Default::default()
        }),
        ..spec(name, "a")
    };
    west.change("1", Create(half("one")), 1).unwrap();
    let full = west.change("2", Create(half("two")), 1);
    assert!(matches!(full, Err(Refusal::Precondition(_))));

    let tombstones = (1..=TOMBSTONES_MAX as i64).map(|removed| {
        let tombstone = KeptEndpoint {
            removed,
            ..Default::default()
        };
        (format!("t{removed}"), tombstone)
    });
    let namespace = Arc::make_mut(&mut west.namespaces[0]);
    namespace.nexus_endpoints.extend(tombstones);
    west.change("1", Delete(1), 2).unwrap();
    let kept = &west.namespaces[0].nexus_endpoints;
    let are_kept = ["t1", "t2", "1"].map(|id| kept.contains_key(id));
    assert_eq!(are_kept, [false, true, true]);
}
