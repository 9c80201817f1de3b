//! A run that moved to another cluster and back, given batch by batch in both orders.

use cluster_core::{VersionHistories, VersionItem};
use replication_ndc::{Absent, BatchDecision, Incoming, branch};

use crate::script::show;

/// The first event id, the last event id and the failover version of each batch.
const BATCHES: [(i64, i64, i64); 8] = [
    (1, 1, 1),
    (2, 2, 1),
    (3, 3, 1),
    (4, 5, 1),
    (6, 7, 2),
    (8, 8, 2),
    (9, 10, 2),
    (11, 12, 11),
];

#[test]
fn a_run_that_came_back_is_one_line() {
    let mut branch = Vec::new();
    for &(_, last, version) in &BATCHES {
        branch::append(&mut branch, last.into(), version.into()).unwrap();
    }
    assert_eq!(show(&branch), "5@1 10@2 12@11");
    let incoming = |index: usize| Incoming {
        items: &branch,
        first: BATCHES[index].0.into(),
        next: (BATCHES[index].1 + 1).into(),
        version: BATCHES[index].2.into(),
    };
    assert_eq!(incoming(0).for_absent(), Ok(Absent::Create));
    let mut local = VersionHistories::single(Default::default());
    local.current_mut().items = vec![VersionItem {
        event_id: 1.into(),
        version: BATCHES[0].2.into(),
    }];
    // The last first: it names all that is missing.
    let Ok(BatchDecision::Gap(missing)) = incoming(7).against(&local) else {
        panic!("no gap")
    };
    assert_eq!(missing.after.map(|i| i.event_id.get()), Some(1));
    assert_eq!(
        (missing.before.event_id.get(), missing.before.version.get()),
        (11, 11)
    );
    for index in 1..BATCHES.len() {
        let Ok(BatchDecision::Apply(plan)) = incoming(index).against(&local) else {
            panic!("{index}")
        };
        let (next, version) = (incoming(index).next, incoming(index).version);
        plan.carry_out(&mut local, |_, _| panic!("nothing forks"), next, version)
            .unwrap();
    }
    assert_eq!(local.current().items, branch);
    assert_eq!(incoming(3).against(&local), Ok(BatchDecision::Duplicate));
}
