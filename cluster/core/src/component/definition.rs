//! The definition of a component: what the rest of the core knows of one.

use proto_ids::{FailoverVersion, Timestamp};
use proto_messages::temporal::{
    api::{
        enums::v1::EventType, history::v1::HistoryEvent, protocol::v1::Message,
        workflowservice::v1::DescribeWorkflowExecutionResponse,
    },
    server::api::persistence::v1::WorkflowMutableState,
};

use crate::{
    Limits, MessageAnswer, MutableState, Refusal,
    apply::{Placing, Scope},
    command::CommandRules,
    decision::Decision,
    event::Attributes,
    message::Carry,
    record::Rows,
    task::{Task, TaskKind, TaskType},
    transition::Corrupt,
};

/// The description that a component gives of itself. Whatever it has no part in stays as [`Component::NONE`] has it.
pub(crate) struct Component {
    /// Events whose effects are this component's. No two components have one in common.
    pub(crate) events: &'static [EventType],
    /// Applies such an event to the state. Called for `events` only.
    pub(crate) apply: Apply,
    /// Of its events, the results: they are written after all other events that waited in the buffer.
    pub(crate) results: &'static [EventType],
    /// Adjusts an event that waited in the buffer when it gets its place in history.
    pub(crate) place: Place,
    /// The commands of a completed workflow task that are this component's.
    pub(crate) commands: &'static [CommandRules],
    /// How it talks to the worker, when it has something to say beside events.
    pub(crate) messages: Option<Messages>,
    /// Types of the tasks that are this component's.
    pub(crate) tasks: &'static [TaskType],
    /// Carries out a timer task among them that is due. State is checked again: what no longer applies changes nothing.
    pub(crate) fire: fn(&mut Decision<'_>, &TaskKind) -> Result<(), Refusal>,
    /// Whether the reason of such a task still stands. Called for `tasks` only.
    pub(crate) is_pending: fn(&MutableState, &TaskKind) -> bool,
    /// All tasks that are pending in this state. Called for every run except an open zombie.
    pub(crate) pending_tasks: fn(&MutableState, &mut PendingTasks<'_>),
    /// How its items are stored, when they have rows of their own.
    pub(crate) rows: Option<Rows>,
    /// Which of its rules does not hold of a run between two decisions, in words; `None` for none.
    pub(crate) broken: fn(&MutableState) -> Option<&'static str>,
    /// Like `broken`, but checks only the items that changed, for runs that have thousands.
    pub(crate) broken_by: Option<BrokenBy>,
    /// Fills its own into the state as other clusters and tools see it.
    pub(crate) replicate: fn(&MutableState, &mut WorkflowMutableState),
    /// Fills its own into what DescribeWorkflowExecution shows at a moment.
    pub(crate) describe: fn(&MutableState, Timestamp, &mut DescribeWorkflowExecutionResponse),
}

/// Returns the rule that a change has broken.
pub(crate) type BrokenBy = fn(&MutableState, &crate::Delta) -> Option<&'static str>;

/// Changes the state as the event says.
pub(crate) type Apply =
    fn(&mut MutableState, &HistoryEvent, &Attributes, &mut Scope<'_>) -> Result<(), Corrupt>;

/// Connects an event that got its id with what it refers to, and the state with the id.
pub(crate) type Place = fn(&mut MutableState, &mut HistoryEvent, &mut Placing<'_>);

impl Component {
    /// Takes part in nothing.
    pub(crate) const NONE: Self = Self {
        events: &[],
        apply: |_, _, _, _| Ok(()),
        results: &[],
        place: |_, _, _| {},
        commands: &[],
        messages: None,
        tasks: &[],
        fire: |_, _| Ok(()),
        is_pending: |_, _| false,
        pending_tasks: |_, _| {},
        rows: None,
        broken: |_| None,
        broken_by: None,
        replicate: |_, _| {},
        describe: |_, _, _| {},
    };
}

/// Where rebuilt tasks go.
pub(crate) struct PendingTasks<'a> {
    pub(crate) limits: &'a Limits,
    /// The version of the run's last event, for tasks of the run as a whole.
    pub(crate) last_version: FailoverVersion,
    pub(crate) tasks: Vec<Task>,
}

impl PendingTasks<'_> {
    pub(crate) fn add(
        &mut self,
        version: FailoverVersion,
        fire_at: Option<Timestamp>,
        kind: TaskKind,
    ) {
        self.tasks.push(Task {
            version,
            fire_at,
            kind,
        });
    }
}

/// How a component talks to the worker.
pub(crate) struct Messages {
    /// Whether a message waits for a workflow task.
    pub(crate) are_waiting: fn(&MutableState) -> bool,
    /// The messages that a workflow task carries, in order.
    pub(crate) send: fn(&mut MutableState, Carry) -> Vec<Message>,
    /// Ends the messages that were sent: the workflow task failed for what the worker answered, or else it completed and the
    /// worker said nothing.
    pub(crate) end_sent: fn(&mut MutableState, failed: bool) -> Vec<MessageAnswer>,
}
