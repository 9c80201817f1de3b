//! One line of a rejoin plan, as JSON and as a table row. The rules are in
//! [`replication_ndc::rejoin`].

use std::collections::BTreeSet;

use proto_messages::temporal::api::history::v1::HistoryEvent;
use replication_ndc::rejoin::{Again, Class, Fate, Lacking, Received, Receiver, Run};
use serde::Serialize;

/// A line of the plan.
#[derive(Debug, Serialize)]
pub(super) struct Planned {
    workflow_id: String,
    run_id: String,
    pub class: Class,
    /// The cluster whose history the workflow goes on with.
    wins: String,
    first_event_id: i64,
    next_event_id: i64,
    pub kept: i64,
    again: Vec<Again>,
    pub side_branch_only: i64,
    /// The events that are discarded, because they were not confirmed before a takeover.
    pub unconfirmed: i64,
    /// Whether a run that has ended on the winning side goes on as a new one.
    reopens: bool,
    pub buffered: usize,
}

impl Planned {
    /// Of events that become history as they are.
    pub(super) fn kept(run: &Run, lacking: &Lacking, wins: &str) -> Self {
        Self {
            workflow_id: run.workflow_id.clone(),
            run_id: run.run_id.clone(),
            class: lacking.class,
            wins: wins.to_owned(),
            first_event_id: lacking.shared.event_id.get() + 1,
            next_event_id: lacking.last.event_id.get() + 1,
            kept: lacking.last.event_id.get() - lacking.shared.event_id.get(),
            again: Vec::new(),
            side_branch_only: 0,
            unconfirmed: 0,
            reopens: false,
            buffered: run.buffered,
        }
    }

    /// Of events that were not confirmed before a takeover.
    pub(super) fn unconfirmed(run: &Run, lacking: &Lacking, wins: &str) -> Self {
        let all = Self::kept(run, lacking, wins);
        Self {
            kept: 0,
            unconfirmed: all.kept,
            ..all
        }
    }

    /// Of events that lose.
    pub(super) fn lost(
        run: &Run,
        lacking: &Lacking,
        wins: &str,
        events: &[HistoryEvent],
        receiver: &mut Receiver,
    ) -> Self {
        let Received { again, reopens } = receiver.receive(run, events);
        let all = Self::kept(run, lacking, wins);
        Self {
            kept: 0,
            side_branch_only: all.kept - again.len() as i64,
            again,
            reopens,
            ..all
        }
    }

    /// How many of its events have this fate.
    pub(super) fn count(&self, fate: Fate) -> usize {
        self.again.iter().filter(|again| again.fate == fate).count()
    }

    /// In a table.
    pub(super) fn row(&self) -> Vec<String> {
        let class = match self.class {
            Class::Behind => "only behind",
            Class::Diverged => "diverged",
            Class::StartedOnBoth => "started on both sides",
            Class::ClosedOnOneSide => "closed on one side",
        };
        let kinds: BTreeSet<_> = self.again.iter().map(|again| again.what).collect();
        let kinds = Vec::from_iter(kinds).join(", ");
        let fates = [
            (self.kept, "kept".to_owned()),
            (self.unconfirmed, "discarded as unconfirmed".to_owned()),
            (
                self.count(Fate::DeliveredAgain) as i64,
                format!("reapplied ({kinds})"),
            ),
            (
                self.count(Fate::PerhapsDeliveredAgain) as i64,
                "possibly reapplied".to_owned(),
            ),
            (
                self.side_branch_only,
                "only on the losing branch".to_owned(),
            ),
        ];
        let fates = fates.iter().filter(|(count, _)| *count > 0);
        let mut fates: Vec<_> = fates
            .map(|(count, fate)| format!("{count} {fate}"))
            .collect();
        fates.extend(self.reopens.then(|| "the workflow is reopened".to_owned()));
        vec![
            self.workflow_id.clone(),
            self.run_id.clone(),
            class.to_owned(),
            self.wins.clone(),
            format!(
                "{}..{}: {}",
                self.first_event_id,
                self.next_event_id - 1,
                fates.join(", ")
            ),
        ]
    }
}
