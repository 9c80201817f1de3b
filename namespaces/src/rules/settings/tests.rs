use std::{collections::VecDeque, sync::Arc, time::Duration};

use proptest::prelude::*;
use proto_ids::Timestamp;
use proto_messages::{
    temporal::api::{
        enums::v1::IndexedValueType::{self, Int, Keyword},
        namespace::v1::{BadBinaries, NamespaceConfig},
        rules::v1::{WorkflowRule, WorkflowRuleSpec},
        workflowservice::v1::UpdateTaskQueueConfigRequest,
    },
    time,
};
use proto_replication::temporal::server::api::replication::v1::NamespaceTaskAttributes;

use super::*;
use crate::{
    ClusterInfo,
    rules::{self, HANDOVER_MAX, Merge, Stamp, Transition, Update, samples},
};

const NAMES: [&str; 3] = ["west", "east", "north"];
const WEST: usize = 0;
const EAST: usize = 1;
const NORTH: usize = 2;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Kind {
    Level3,
    Level2,
    /// Release 0.2.0 or Temporal: a higher config version replaces all settings.
    WholeRecord,
}

#[derive(Clone, Debug)]
enum Op {
    Retention(u64),
    Data(u8, u8),
    AddAttribute(&'static str, IndexedValueType),
    RemoveAttribute(&'static str),
    ToggleBadBinary(u16),
    ToggleRule(u8),
    ToggleSouth,
    Weight(u8, u8),
    Handover(bool),
    TakeOver,
}

#[derive(Clone)]
struct Side {
    kind: Kind,
    topology: Topology,
    namespace: Namespace,
}

/// Three clusters, and the messages in flight by sender and receiver.
struct World {
    sides: [Side; 3],
    links: [[VecDeque<NamespaceTaskAttributes>; 3]; 3],
}

impl Side {
    fn new(name: &str, kind: Kind) -> Self {
        let mut topology = samples::topology(name);
        let own = topology.clusters.get_mut(&name.into()).unwrap();
        Arc::make_mut(own).format_level = (kind == Kind::Level3).then_some(FormatLevel::V3);
        let south = ClusterInfo {
            name: "south".into(),
            initial_failover_version: 4,
            ..(**own).clone()
        };
        topology.clusters.insert("south".into(), Arc::new(south));
        let namespace = Namespace {
            clusters: NAMES.map(Into::into).into(),
            ..samples::global("west")
        };
        Self {
            kind,
            topology,
            namespace,
        }
    }

    fn request(&self, op: &Op) -> Update {
        let (mut wanted, mut config) = (Update::default(), NamespaceConfig::default());
        let aliases = &self.namespace.custom_search_attribute_aliases;
        match *op {
            Op::Retention(days) => {
                let retention = time::duration_to_proto(Duration::from_secs(days * 86_400));
                config.workflow_execution_retention_ttl = Some(retention);
            }
            Op::Data(key, value) => wanted.data = [(key.to_string(), value.to_string())].into(),
            Op::AddAttribute(name, kind) => {
                let added = [(name.to_owned(), kind as i32)].into();
                config.custom_search_attribute_aliases =
                    rules::add_search_attributes(aliases, &added, |kind| {
                        proto_messages::attributes::CUSTOM
                            .iter()
                            .filter(|(_, of)| *of == kind)
                            .count()
                    })
                    .unwrap_or_default();
            }
            Op::RemoveAttribute(name) => {
                config.custom_search_attribute_aliases =
                    rules::remove_search_attributes(aliases, &[name.to_owned()]).unwrap();
            }
            Op::ToggleBadBinary(n) if self.namespace.bad_binaries.contains_key(&n.to_string()) => {
                wanted.delete_bad_binary = n.to_string();
            }
            Op::ToggleBadBinary(n) => {
                let binaries = [(n.to_string(), Default::default())].into();
                config.bad_binaries = Some(BadBinaries { binaries });
            }
            Op::ToggleSouth => {
                let south = (!self.namespace.lives_in(&"south".into())).then_some("south");
                let clusters = south.into_iter().chain(NAMES);
                wanted.clusters = clusters.map(Into::into).collect();
            }
            Op::Handover(hold) => {
                wanted.transition = if hold {
                    Transition::BeginHandover(HANDOVER_MAX)
                } else {
                    Transition::EndHandover
                }
            }
            Op::TakeOver => wanted.transition = Transition::activate(self.topology.current.clone()),
            Op::ToggleRule(_) | Op::Weight(..) => {}
        }
        wanted.config = Some(config);
        wanted
    }

    fn change(&mut self, op: &Op) {
        let (before, stamp) = (&self.namespace, Stamp::default());
        let mut after = match *op {
            Op::Weight(key, weight) => {
                let wanted = UpdateTaskQueueConfigRequest {
                    task_queue: format!("queue/{}", key % 2),
                    set_fairness_weight_overrides: [(key.to_string(), weight.into())].into(),
                    ..Default::default()
                };
                let change = rules::configure_task_queue(before, &wanted, 100, stamp);
                change.unwrap().namespace
            }
            Op::ToggleRule(id) => with_rule_toggled(before, id),
            _ => match rules::update(&self.topology, before, self.request(op), stamp).unwrap() {
                Some(change) => change.namespace,
                None => return,
            },
        };
        match self.kind {
            Kind::Level3 => stamp_changes(Some(before), &mut after, &self.topology.current),
            Kind::WholeRecord if matches!(op, Op::Handover(_)) => after.config_version += 1,
            _ => {}
        }
        self.namespace = Namespace::from_record(&after.to_record()).unwrap();
        assert_eq!(self.namespace, after);
    }

    fn message(&self) -> NamespaceTaskAttributes {
        self.namespace.update_message()
    }

    /// Returns true if the manager would publish the result.
    fn receive(&mut self, source: usize, task: &NamespaceTaskAttributes) -> bool {
        let (source, known) = (NAMES[source].into(), Some(&self.namespace));
        let version = self.namespace.config_version;
        let mut task = task.clone();
        if self.kind == Kind::WholeRecord && task.config_version <= version {
            let failover = (task.replication_config, task.failover_version);
            task = self.message();
            let config = task.replication_config.as_mut().unwrap();
            config.active_cluster_name = failover.0.unwrap().active_cluster_name;
            task.failover_version = failover.1;
        }
        let merged = rules::merge(
            &self.topology,
            Some(&source),
            known,
            known,
            &task,
            Stamp::default(),
        );
        if let Merge::Update(merged) = merged.unwrap() {
            self.namespace = Namespace::from_record(&merged.to_record()).unwrap();
            assert_eq!(self.namespace, merged);
        }
        version.max(task.config_version) < self.namespace.config_version
    }

    fn attributes(&self) -> String {
        let aliases = self.namespace.custom_search_attribute_aliases.iter();
        let pairs: Vec<_> = aliases
            .map(|(field, name)| format!("{field}={name}"))
            .collect();
        pairs.join(" ")
    }

    fn days(&self) -> u64 {
        self.namespace.retention.as_secs() / 86_400
    }
}

fn with_rule_toggled(before: &Namespace, id: u8) -> Namespace {
    let mut after = before.clone();
    match before.workflow_rule(&id.to_string()) {
        Some(rule) => after.workflow_rules.retain(|other| other != rule),
        None => after.workflow_rules.push(WorkflowRule {
            spec: Some(WorkflowRuleSpec {
                id: id.to_string(),
                ..Default::default()
            }),
            create_time: Some(time::to_proto(Timestamp::from_millis(
                before.config_version,
            ))),
            ..Default::default()
        }),
    }
    after.config_version += 1;
    after
}

impl World {
    fn new(kinds: [Kind; 3]) -> Self {
        Self {
            sides: std::array::from_fn(|i| Side::new(NAMES[i], kinds[i])),
            links: Default::default(),
        }
    }

    fn run(&mut self, side: usize, ops: &[Op]) {
        for op in ops {
            self.sides[side].change(op);
            self.publish(side);
        }
    }

    fn publish(&mut self, from: usize) {
        for to in (0..3).filter(|to| *to != from) {
            self.links[from][to].push_back(self.sides[from].message());
        }
    }

    fn deliver(&mut self, from: usize, to: usize) -> bool {
        let Some(task) = self.links[from][to].pop_front() else {
            return false;
        };
        if self.sides[to].receive(from, &task) {
            self.publish(to);
        }
        true
    }

    /// Delivers all messages, checks that the clusters agree, and returns one of them.
    fn converge(&mut self) -> &Side {
        let mut rounds = 0;
        while (0..9)
            .filter(|link| self.deliver(link / 3, link % 3))
            .count()
            > 0
        {
            rounds += 1;
            assert!(rounds < 200, "the clusters keep publishing");
        }
        let state = |side: &Side| {
            let n = &side.namespace;
            (values::of(n), n.config_version, n.failover_version)
        };
        for side in &self.sides {
            assert_eq!(
                state(side),
                state(&self.sides[WEST]),
                "{}",
                side.topology.current
            );
        }
        &self.sides[WEST]
    }

    fn play(kinds: [Kind; 3], steps: &[(usize, Op, Vec<usize>)]) -> Self {
        let mut world = Self::new(kinds);
        for (side, op, deliveries) in steps {
            world.run(*side, std::slice::from_ref(op));
            for link in deliveries {
                world.deliver(link / 3, link % 3);
            }
        }
        world
    }
}

fn steps() -> impl Strategy<Value = Vec<(usize, Op, Vec<usize>)>> {
    let name = || prop::sample::select(&["A", "B", "C", "D", "E"][..]);
    let kind = prop::sample::select(&[Int, Int, Keyword][..]);
    let op = prop_oneof![
        1 => (1_u64..5).prop_map(Op::Retention),
        1 => (0_u8..2, 0_u8..3).prop_map(|(key, value)| Op::Data(key, value)),
        4 => (name(), kind).prop_map(|(name, kind)| Op::AddAttribute(name, kind)),
        2 => name().prop_map(Op::RemoveAttribute),
        1 => (0_u16..2).prop_map(Op::ToggleBadBinary),
        1 => (0_u8..2).prop_map(Op::ToggleRule),
        1 => Just(Op::ToggleSouth),
        1 => (0_u8..6, 1_u8..3).prop_map(|(key, weight)| Op::Weight(key, weight)),
        1 => any::<bool>().prop_map(Op::Handover),
        1 => Just(Op::TakeOver),
    ];
    prop::collection::vec(
        (0_usize..3, op, prop::collection::vec(0_usize..9, 0..4)),
        1..16,
    )
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, max_shrink_time: 5_000, ..Default::default() })]

    #[test]
    fn the_merge_is_commutative_associative_and_idempotent(steps in steps()) {
        let mut world = World::play([Kind::Level3; 3], &steps);
        for side in [WEST, EAST, NORTH] {
            // A record gets its stamps with its first write.
            world.run(side, &[Op::Data(9, side as u8)]);
        }
        let join = |(at, a): &(usize, Side), (source, b): &(usize, Side)| {
            let mut a = a.clone();
            a.receive(*source, &b.message());
            (*at, a)
        };
        let state = |(_, side): &(usize, Side)| {
            let stamps = side.namespace.setting_stamps_message();
            (values::of(&side.namespace), stamps)
        };
        let all: Vec<_> = world.sides.into_iter().enumerate().collect();
        let expected = join(&join(&all[0], &all[1]), &all[2]);
        for order in [[0, 1, 2], [0, 2, 1], [1, 0, 2], [1, 2, 0], [2, 0, 1], [2, 1, 0]] {
            let [a, b, c] = order.map(|i| &all[i]);
            prop_assert_eq!(state(&join(&join(a, b), c)), state(&expected));
            prop_assert_eq!(state(&join(a, &join(b, c))), state(&expected));
            prop_assert_eq!(&join(&expected, b).1.namespace, &expected.1.namespace);
        }
    }

    #[test]
    fn clusters_of_any_release_converge(
        steps in steps(),
        others in prop::array::uniform2(
            prop::sample::select(&[Kind::Level3, Kind::Level2, Kind::WholeRecord][..]),
        ),
        turn in 0_usize..3,
    ) {
        let mut kinds = [Kind::Level3, others[0], others[1]];
        kinds.rotate_left(turn);
        World::play(kinds, &steps).converge();
    }
}

#[test]
fn the_winner_keeps_its_changes_and_gains_the_losers_other_changes() {
    use Kind::{Level3, WholeRecord};
    for kinds in [
        [Level3; 3],
        [WholeRecord, Level3, Level3],
        [Level3, WholeRecord, Level3],
    ] {
        let mut world = World::new(kinds);
        let customer = Op::AddAttribute("Customer", Keyword);
        world.run(WEST, &[customer, Op::Retention(2), Op::Retention(3)]);
        world.run(WEST, &[Op::Handover(true), Op::Handover(false)]);
        let region = Op::AddAttribute("Region", Keyword);
        world.run(
            EAST,
            &[Op::TakeOver, region, Op::Retention(30), Op::ToggleSouth],
        );
        let merged = world.converge();
        assert_eq!(merged.days(), 30, "{kinds:?}");
        assert!(merged.namespace.lives_in(&"south".into()), "{kinds:?}");
        // Only the field identifies the values that a cluster without stamps wrote.
        let expected = match kinds[WEST] {
            WholeRecord => "Keyword01=Customer Keyword02=Region",
            _ => "Keyword01=Region Keyword02=Customer",
        };
        assert_eq!(merged.attributes(), expected, "{kinds:?}");
    }
}

#[test]
fn the_active_cluster_wins_over_a_standby_until_the_standby_has_its_change() {
    let mut world = World::new([Kind::Level3; 3]);
    world.run(WEST, &[Op::Retention(30)]);
    world.run(
        EAST,
        &[Op::Retention(2), Op::Retention(3), Op::Retention(4)],
    );
    assert_eq!(world.converge().days(), 30);
    world.run(EAST, &[Op::Retention(5)]);
    assert_eq!(world.converge().days(), 5);
}

#[test]
fn a_failover_does_not_undo_a_change_that_it_overtook() {
    for east in [Kind::Level3, Kind::Level2, Kind::WholeRecord] {
        let mut world = World::new([Kind::Level3, east, Kind::Level3]);
        world.run(
            WEST,
            &[Op::Retention(30), Op::AddAttribute("Region", Keyword)],
        );
        world.run(EAST, &[Op::TakeOver]);
        let merged = world.converge();
        assert_eq!(
            (merged.days(), &*merged.attributes()),
            (30, "Keyword01=Region")
        );
    }
}

#[test]
fn a_cluster_without_stamps_can_remove_what_it_has_received() {
    let mut world = World::new([Kind::Level3, Kind::WholeRecord, Kind::Level3]);
    world.run(WEST, &[Op::AddAttribute("Region", Keyword)]);
    world.run(EAST, &[Op::Retention(2), Op::Retention(3)]);
    assert_eq!(world.converge().attributes(), "Keyword01=Region");
    world.run(EAST, &[Op::RemoveAttribute("Region")]);
    assert_eq!(world.converge().attributes(), "");
}

#[test]
fn an_attribute_without_a_free_field_gets_the_next_one_that_is_freed() {
    let mut world = World::new([Kind::Level3; 3]);
    world.run(WEST, &[Op::AddAttribute("Lost", Int)]);
    world.run(EAST, &[Op::TakeOver]);
    world.run(
        EAST,
        &["A", "B", "C"].map(|name| Op::AddAttribute(name, Int)),
    );
    assert_eq!(
        world.converge().attributes(),
        "Int01=A Int02=B Int03=C Int04=Lost"
    );
    world.run(EAST, &[Op::RemoveAttribute("B")]);
    assert_eq!(world.converge().attributes(), "Int01=A Int02=Lost Int03=C");
    world.run(EAST, &[Op::RemoveAttribute("A")]);
    assert_eq!(world.converge().attributes(), "Int02=Lost Int03=C");
}

#[test]
fn an_attribute_added_with_two_types_gets_the_winners() {
    let mut world = World::new([Kind::Level3; 3]);
    world.run(WEST, &[Op::Retention(2), Op::AddAttribute("Size", Keyword)]);
    world.run(EAST, &[Op::TakeOver, Op::AddAttribute("Size", Int)]);
    assert_eq!(world.converge().attributes(), "Int01=Size");
}

#[test]
fn the_loser_cannot_remove_the_new_active_cluster() {
    let mut world = World::new([Kind::Level3; 3]);
    let west = &mut world.sides[WEST];
    let without_east = Update {
        clusters: vec!["west".into(), "north".into()],
        ..Default::default()
    };
    let change = rules::update(
        &west.topology,
        &west.namespace,
        without_east,
        Stamp::default(),
    );
    let mut after = change.unwrap().unwrap().namespace;
    stamp_changes(Some(&west.namespace), &mut after, &"west".into());
    west.namespace = after;
    world.run(EAST, &[Op::TakeOver]);
    world.publish(WEST);
    world.deliver(EAST, NORTH);
    world.deliver(WEST, NORTH);
    assert!(world.sides[NORTH].namespace.lives_in(&"east".into()));
}

#[test]
fn tombstones_are_bounded() {
    let mut west = Side::new("west", Kind::Level3);
    for n in 0..registers::TOMBSTONES_MAX as u16 + 10 {
        west.change(&Op::ToggleBadBinary(n));
        west.change(&Op::ToggleBadBinary(n));
    }
    let stamps = west.namespace.setting_stamps.unwrap().by_key;
    let tombstones = stamps.keys().filter(|k| k.starts_with(key::BAD_BINARY));
    assert_eq!(tombstones.count(), registers::TOMBSTONES_MAX);
    assert!(!stamps.contains_key("bad-binary/9") && stamps.contains_key("bad-binary/10"));
}

#[test]
fn a_merge_beyond_a_limit_does_not_block_other_changes() {
    let mut world = World::new([Kind::Level3; 3]);
    world.run(WEST, &Vec::from_iter((0..6).map(Op::ToggleBadBinary)));
    world.run(EAST, &Vec::from_iter((6..12).map(Op::ToggleBadBinary)));
    assert_eq!(world.converge().namespace.bad_binaries.len(), 12);
    world.run(WEST, &[Op::Retention(7)]);
    assert_eq!(world.converge().days(), 7);
}

#[test]
fn invalid_stamps_neither_stop_a_failover_nor_freeze_a_setting() {
    let mut world = World::new([Kind::Level3; 3]);
    world.run(EAST, &[Op::Retention(2), Op::TakeOver]);
    let mut task = world.sides[EAST].message();
    let stamps = &mut task.setting_stamps.as_mut().unwrap().by_key;
    stamps.get_mut(key::RETENTION).unwrap().failover_version = i64::MAX;
    world.sides[WEST].receive(EAST, &task);
    assert!(world.sides[WEST].namespace.is_active_in(&"east".into()));
    world.run(EAST, &[Op::Retention(9)]);
    assert_eq!(world.converge().days(), 9);
}
