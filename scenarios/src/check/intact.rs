//! A rollback of one database destroys no intact history in another cluster.
//!
//! Whatever the other clusters have stored at the rollback must still begin one of their branches at
//! the end. Events are compared whole, so a result that was computed again does not count. A
//! replaced copy does not count either: the wrong copy would have won.

use std::collections::BTreeMap;

use proto_messages::temporal::api::history::v1::HistoryEvent;
use scenarios_sim::Branches;

use super::{Case, Checker, Judgement, RunKey, equal::difference, run_name};

/// The branches that each cluster must keep.
#[derive(Default)]
pub(crate) struct IntactHistories(BTreeMap<String, Branches>);

impl IntactHistories {
    /// Records the branches of all clusters just before `losing` loses data.
    pub(crate) fn record(&mut self, losing: &str, mut stored: BTreeMap<String, Branches>) {
        self.0.remove(losing);
        let of_losing = stored.remove(losing).unwrap_or_default();
        for (cluster, runs) in stored {
            let expected = self.0.entry(cluster).or_default();
            for (run, mut branches) in runs {
                // An earlier rollback caused such a contradiction, and recorded the side that stays.
                let others = of_losing.get(&run).map_or(&[][..], Vec::as_slice);
                branches.retain(|own| !others.iter().any(|other| contradicts(own, other)));
                expected.entry(run).or_default().extend(branches);
            }
        }
    }

    /// Whether no cluster has lost data.
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Checks the branches that the clusters have stored at the end.
    pub(crate) fn check(&self, case: &Case, stored: &BTreeMap<String, Branches>) -> Judgement {
        let may_be_deleted = |(workflow_id, _): &RunKey| {
            let mut calls = case.calls.iter();
            case.may_vanish || calls.any(|c| c.deletes(workflow_id))
        };
        let (mut checked, mut lost) = (0, Vec::new());
        for (cluster, runs) in &self.0 {
            for (run, expected) in runs {
                let now = stored.get(cluster).and_then(|runs| runs.get(run));
                if now.is_none() && may_be_deleted(run) {
                    continue;
                }
                for events in expected {
                    checked += 1;
                    let branches = now.into_iter().flatten();
                    let mut starts = branches.filter_map(|branch| branch.get(..events.len()));
                    if !starts.any(|start| difference(events, start).is_none()) {
                        let (run, count) = (run_name(run), events.len());
                        lost.push(format!(
                            "{cluster} no longer has its {count} events of {run}"
                        ));
                    }
                }
            }
        }
        Judgement::of(
            Checker::IntactHistories,
            "a rollback destroys no intact history in another cluster",
            lost,
            format!("{checked} branches were kept"),
            "intact histories have disappeared",
        )
    }
}

/// Whether two branches hold different events under the same ids and versions.
fn contradicts(a: &[HistoryEvent], b: &[HistoryEvent]) -> bool {
    let shared = a.iter().zip(b).take_while(|(a, b)| a.version == b.version);
    let shared = shared.count();
    difference(&a[..shared], &b[..shared]).is_some()
}

#[cfg(test)]
mod tests {
    use super::{super::crafted::*, *};

    fn in_east(branches: Vec<Vec<HistoryEvent>>) -> BTreeMap<String, Branches> {
        let run = ("order-1".to_owned(), "run-1".to_owned());
        [("east".to_owned(), [(run, branches)].into())].into()
    }

    #[test]
    fn a_history_may_grow_or_lose_a_conflict_but_not_change() {
        let mut intact = IntactHistories::default();
        intact.record("west", in_east(vec![good()[..2].to_vec()]));
        let passes = |stored| intact.check(&case(good()), &stored).passed;
        let mut repeated = good();
        repeated[1].event_time = repeated[2].event_time;
        assert!(passes(in_east(vec![good()])));
        assert!(passes(in_east(vec![repeated.clone(), good()])));
        assert!(!passes(in_east(vec![repeated])));
        assert!(!passes(in_east(vec![good()[..1].to_vec()])));
        assert!(!passes(BTreeMap::new()));
    }
}
