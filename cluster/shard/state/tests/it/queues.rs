use std::{collections::VecDeque, sync::Arc, time::Duration};

use cluster_core::{Task, TaskKind};
use cluster_shard_state::{
    AckLevels, Advance, Placement, QueueState, QueuedTask, Remote, Rescheduled,
};
use proto_ids::{EventId, FailoverVersion, RunKey, ShardId, TaskId, Timestamp};

use crate::{Command, check, list, maybe};

/// `transfer:5`, `timer:6@70` (in the outbox), `row:7@90` (a timer row), `visibility:8`, `replication:9`.
fn task(text: &str) -> (QueuedTask, Placement) {
    let (kind, rest) = text.split_once(':').expect("kind:id");
    let (id, at) = rest.split_once('@').unwrap_or((rest, ""));
    let fire_at = at.parse().ok().map(Timestamp::from_nanos);
    let kind_of_task = match kind {
        "transfer" => TaskKind::Close,
        "timer" | "row" => TaskKind::UserTimer {
            started_event_id: EventId::new(1),
        },
        "visibility" => TaskKind::Visibility,
        "replication" => TaskKind::SyncWorkflowState,
        other => panic!("no kind {other}"),
    };
    let placement = match (kind, fire_at) {
        ("row", Some(at)) => Placement::TimerRow(at),
        _ => Placement::Outbox,
    };
    let queued = QueuedTask {
        task_id: TaskId::new(id.parse().expect("an id")),
        run: RunKey::new("ns", "w", "r"),
        task: Task {
            version: FailoverVersion::new(1),
            fire_at,
            kind: kind_of_task,
        },
        at: Timestamp::ZERO,
    };
    (queued, placement)
}

fn show(levels: &AckLevels) -> String {
    format!(
        "done: transfer {}, timer {}, visibility {}, replication {}",
        levels.transfer, levels.timer, levels.visibility, levels.replication
    )
}

fn bound(bound: Option<(Timestamp, TaskId)>) -> String {
    let last = TaskId::new(i64::MAX - 1);
    maybe(bound.map(|(at, id)| match id == last {
        true => format!("@{}", at.nanos()),
        false => format!("@{}:{id}", at.nanos()),
    }))
}

fn show_advance(advance: &Advance) -> String {
    format!(
        "{}\ntrim: outbox {}, timer rows {}",
        show(&advance.levels),
        maybe(advance.trim_outbox),
        bound(advance.trim_timers)
    )
}

fn acquire(command: &Command<'_>) -> QueueState {
    QueueState::new(
        (ShardId::new(1), 4),
        TaskId::new(command.number("first").expect("the range's first id")),
        AckLevels::default(),
        crate::change_log::unused_log(),
        Timestamp::from_nanos(command.number("edge").expect("the window's edge")),
        Duration::from_nanos(20),
        3,
    )
}

#[test]
fn only_what_is_done_is_trimmed() {
    let mut state = None;
    let mut batches: VecDeque<Vec<(QueuedTask, Placement)>> = VecDeque::new();
    let mut advance: Option<Advance> = None;
    check("queues", |command| {
        if command.name == "acquire" {
            state = Some(acquire(command));
            return String::new();
        }
        let state = state.as_mut().expect("a shard");
        let words = command.words();
        match command.name {
            "recovered" => {
                state.recovered();
                String::new()
            }
            "begin" => {
                let tasks: Vec<_> = words.map(task).collect();
                state.register(&tasks, &[]);
                batches.push_back(tasks);
                format!("{} not done", state.pending())
            }
            "commit" => {
                let tasks = batches.pop_front().expect("a batch");
                let (due, look_at) = state.committed(tasks);
                let due = list(due.iter().map(|task| task.task_id));
                let look_at = maybe(look_at.map(Timestamp::nanos));
                format!("now: {due}; look at rows: {look_at}")
            }
            "abort" => {
                let tasks = batches.pop_front().expect("a batch");
                state.abort(&tasks, &[]);
                format!("{} not done", state.pending())
            }
            "done" => {
                words.for_each(|word| state.done(&task(word).0));
                format!("{} not done", state.pending())
            }
            "move" => {
                let task = Arc::new(task(command.word(0)).0);
                let fire_at = Timestamp::from_nanos(command.number("to").expect("a time"));
                let moved = vec![Rescheduled { task, fire_at }];
                state.register(&[], &moved);
                let look_at = maybe(state.moved(moved).map(Timestamp::nanos));
                format!("{} not done; look at rows: {look_at}", state.pending())
            }
            "window" => {
                let until = command.number("until").expect("a time");
                let edge = state.timer_rows.advance(Timestamp::from_nanos(until));
                format!("read rows up to {}", edge.nanos())
            }
            "row" => {
                let (task, placement) = task(command.word(0));
                let Placement::TimerRow(fire_at) = placement else {
                    command.unknown()
                };
                let moved_to = command.number("at").map(Timestamp::from_nanos);
                let fire_at = moved_to.unwrap_or(fire_at);
                match state.take_over_row(&task, fire_at) {
                    true => "armed".to_owned(),
                    false => "known".to_owned(),
                }
            }
            "rows-read" => {
                let until = command.number("until").expect("a time");
                state.timer_rows.have_read(Timestamp::from_nanos(until));
                String::new()
            }
            "advance" => {
                let remote = |name: &str| Remote {
                    name: name.into(),
                    shard_count: 4,
                };
                let remotes: Vec<_> = words.map(remote).collect();
                let moved = state.has_moved(&remotes);
                advance = state.advance(&remotes);
                assert_eq!(moved, advance.is_some());
                advance
                    .as_ref()
                    .map_or("nothing moved".to_owned(), show_advance)
            }
            // The lane is about to write what `advance` allowed.
            "write" => {
                let advance = advance.take().expect("an advance");
                let trims = state.still_trims(advance.trim_outbox, advance.trim_timers);
                assert_eq!(trims.not_done, None);
                format!(
                    "trims: outbox {}, timer rows {}",
                    maybe(trims.outbox),
                    bound(trims.timers)
                )
            }
            "not-written" => {
                state.forget_written();
                String::new()
            }
            _ => command.unknown(),
        }
    });
}
