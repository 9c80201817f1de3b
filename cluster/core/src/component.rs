//! The components of a run: one folder for each of the state machines it is made of. A folder holds all of its kind: the
//! state, which nothing else can change; the effects of its events; its commands and requests; its pending tasks; its
//! stored form, its form for other clusters, its description. The rest of the core knows a component by its
//! `Component`, through the tables below; a new one is a folder here, and its line in `ALL`.

pub mod activity;
pub mod batch;
pub mod buffer;
pub mod callback;
pub mod cancel;
pub mod child;
pub mod close;
pub mod external_cancel;
pub mod external_signal;
pub mod marker;
pub mod nexus;
pub mod pause;
pub mod properties;
pub mod schedule;
pub mod signal;
pub mod standalone;
pub mod start;
pub mod time_skipping;
pub mod timer;
pub mod update;
pub mod versioning;
pub mod workflow_task;

mod definition;
mod items;

use proto_messages::temporal::api::enums::v1::{CommandType, EventType};

pub(crate) use self::definition::{Component, Messages, PendingTasks};
use crate::{command::CommandRules, record::Rows, task::TaskType};

/// Every component, in the order in which tasks are made anew.
const ALL: &[Component] = &[
    close::COMPONENT,
    child::COMPONENT,
    start::COMPONENT,
    workflow_task::COMPONENT,
    activity::COMPONENT,
    timer::COMPONENT,
    time_skipping::COMPONENT,
    external_cancel::COMPONENT,
    external_signal::COMPONENT,
    signal::COMPONENT,
    update::COMPONENT,
    buffer::COMPONENT,
    buffer::REMOTE,
    cancel::COMPONENT,
    pause::COMPONENT,
    properties::COMPONENT,
    marker::COMPONENT,
    schedule::COMPONENT,
    batch::COMPONENT,
    callback::COMPONENT,
    nexus::COMPONENT,
    standalone::COMPONENT,
];

/// More than the highest number of an event type, a command type and a task type. Tables of that length are made
/// while compiling; a number beyond it does not compile.
const TYPES: usize = 96;

const fn by_event_type() -> [Option<&'static Component>; TYPES] {
    let mut table = [None; TYPES];
    let mut c = 0;
    while c < ALL.len() {
        let mut e = 0;
        while e < ALL[c].events.len() {
            let number = ALL[c].events[e] as usize;
            assert!(table[number].is_none(), "an event has two components");
            table[number] = Some(&ALL[c]);
            e += 1;
        }
        c += 1;
    }
    table
}

const fn by_result_type() -> [bool; TYPES] {
    let mut table = [false; TYPES];
    let mut c = 0;
    while c < ALL.len() {
        let mut e = 0;
        while e < ALL[c].results.len() {
            table[ALL[c].results[e] as usize] = true;
            e += 1;
        }
        c += 1;
    }
    table
}

const fn by_command_type() -> [Option<&'static CommandRules>; TYPES] {
    let mut table = [None; TYPES];
    let mut c = 0;
    while c < ALL.len() {
        let mut e = 0;
        while e < ALL[c].commands.len() {
            let rules = &ALL[c].commands[e];
            let number = rules.command_type as usize;
            assert!(table[number].is_none(), "a command has two components");
            table[number] = Some(rules);
            e += 1;
        }
        c += 1;
    }
    table
}

const fn by_task_type() -> [Option<&'static Component>; TYPES] {
    let mut table = [None; TYPES];
    let mut c = 0;
    while c < ALL.len() {
        let mut e = 0;
        while e < ALL[c].tasks.len() {
            let number = ALL[c].tasks[e] as usize;
            assert!(table[number].is_none(), "a task has two components");
            table[number] = Some(&ALL[c]);
            e += 1;
        }
        c += 1;
    }
    table
}

const fn by_kind() -> [Option<&'static Rows>; TYPES] {
    let mut table = [None; TYPES];
    let mut c = 0;
    while c < ALL.len() {
        if let Some(rows) = &ALL[c].rows {
            let number = rows.kind as usize;
            assert!(table[number].is_none(), "a kind of row has two components");
            table[number] = Some(rows);
        }
        c += 1;
    }
    table
}

static BY_EVENT: [Option<&Component>; TYPES] = by_event_type();
static RESULTS: [bool; TYPES] = by_result_type();
static BY_COMMAND: [Option<&CommandRules>; TYPES] = by_command_type();
static BY_TASK: [Option<&Component>; TYPES] = by_task_type();
static BY_KIND: [Option<&Rows>; TYPES] = by_kind();

/// The component an event belongs to; `None` for events that change no state.
pub(crate) fn of_event(event: EventType) -> Option<&'static Component> {
    BY_EVENT[event as usize]
}

/// Whether an event of this type is a result.
pub(crate) fn is_result(event: EventType) -> bool {
    RESULTS[event as usize]
}

/// The rules of a command; `None` for one that this server does not support.
pub(crate) fn of_command(command: CommandType) -> Option<&'static CommandRules> {
    BY_COMMAND[command as usize]
}

/// The component a task belongs to; `None` for tasks that need no reason in the state.
pub(crate) fn of_task(task: TaskType) -> Option<&'static Component> {
    BY_TASK[task as usize]
}

/// The rows of this kind; `None` for a kind that this server does not know.
pub(crate) fn of_rows(kind: i16) -> Option<&'static Rows> {
    *BY_KIND.get(usize::try_from(kind).ok()?)?
}

/// The components, in the order in which tasks are made anew.
pub(crate) fn all() -> &'static [Component] {
    ALL
}
