//! Commands of a completed workflow task. Every command is checked against the state that the commands before
//! it would leave, and only then are events written. What each may say and what it leads to stands with its
//! component.

mod dispatch;
mod fields;

use std::collections::VecDeque;

use proto_ids::{EventId, maps::HashMap};
use proto_messages::temporal::api::{
    command::v1::{Command, command::Attributes as C},
    common::v1::{Link, Payloads, SearchAttributes},
    enums::v1::{CommandType, WorkflowTaskFailedCause},
    protocol::v1::Message,
    sdk::v1::{EventGroupMarker, UserMetadata},
};

use crate::{
    DecisionContext, MessageAnswer, MutableState, Refusal,
    component::{activity, child, external_cancel, external_signal, nexus, properties, timer},
    decision::Decision,
    event::Attributes,
};

/// The commands of a completion, and the messages that came with them.
pub(crate) struct Commands {
    commands: Vec<Command>,
    messages: Vec<Message>,
}

/// The rules of one command.
pub(crate) struct CommandRules {
    /// The command.
    pub(crate) command_type: CommandType,
    /// Why the workflow task fails when the command says nothing.
    pub(crate) unset: WorkflowTaskFailedCause,
    /// Whether it ends the run.
    pub(crate) closes: bool,
    /// Refuses what must not be; changes nothing.
    pub(crate) check: for<'a> fn(&'a C, &mut Check<'a>) -> Result<(), CommandError>,
    /// Writes the events of a command that was found good.
    pub(crate) write: fn(C, &mut Write<'_, '_>) -> Result<(), Refusal>,
}

impl CommandRules {
    /// The rules of a command that ends the run.
    pub(crate) const fn closing(mut self) -> Self {
        self.closes = true;
        self
    }
}

/// The rules of a command from its type, its attributes, the module with its `check` and `write`, and the cause
/// for one that says nothing. Both are called with the command's own attributes only.
macro_rules! command {
    ($command:ident, $attributes:ident, $rules:ident, $unset:expr) => {{
        use proto_messages::temporal::api::{
            command::v1::command::Attributes as C, enums::v1::CommandType,
        };
        $crate::command::CommandRules {
            command_type: CommandType::$command,
            unset: $unset,
            closes: false,
            check: |attributes, cx| match attributes {
                C::$attributes(a) => $rules::check(a, cx),
                _ => Ok(()),
            },
            write: |attributes, cx| match attributes {
                C::$attributes(a) => $rules::write(a, cx),
                _ => Ok(()),
            },
        }
    }};
}
pub(crate) use command;

/// The reason why a command is not accepted.
#[derive(Debug)]
pub(crate) struct CommandError {
    pub(crate) cause: WorkflowTaskFailedCause,
    /// Empty when the cause says it all.
    text: String,
    /// The run ends with it: trying again would send the same bytes.
    pub(crate) terminate: bool,
}

impl CommandError {
    pub(crate) fn new(cause: WorkflowTaskFailedCause, text: impl Into<String>) -> Self {
        Self {
            cause,
            text: text.into(),
            terminate: false,
        }
    }

    /// The text clients see.
    pub(crate) fn message(&self) -> String {
        let cause = cause_name(self.cause);
        if self.text.is_empty() {
            cause
        } else {
            format!("{cause}: {}", shown(&self.text))
        }
    }
}

/// Bytes of a text about a command. Texts quote ids, and what is refused may be as long as a request.
const TEXT_MAX: usize = 2_000;

/// The part of a text that is shown.
fn shown(text: &str) -> &str {
    &text[..text.floor_char_boundary(TEXT_MAX)]
}

/// A cause's name as it stands in messages: `BadStartTimerAttributes`.
pub(crate) fn cause_name(cause: WorkflowTaskFailedCause) -> String {
    format!("{cause:?}")
}

/// The context for checking a command: the state before, and what earlier commands of the same
/// completion do to it.
pub(crate) struct Check<'a> {
    pub(crate) ms: &'a MutableState,
    pub(crate) ctx: &'a DecisionContext<'a>,
    /// The event the command at hand gets.
    pub(crate) event_id: i64,
    pub(crate) activity: activity::Earlier<'a>,
    pub(crate) timer: timer::Earlier<'a>,
    pub(crate) child: child::Earlier<'a>,
    pub(crate) external_cancel: external_cancel::Earlier,
    pub(crate) external_signal: external_signal::Earlier,
    pub(crate) nexus: nexus::Earlier,
    pub(crate) properties: properties::Earlier,
    /// Buffered events that earlier commands take back.
    pub(crate) buffered_taken: usize,
    /// The messages that no earlier command named, by message id.
    messages: HashMap<&'a str, VecDeque<&'a Message>>,
    /// The last message that an earlier command named, by protocol instance id.
    pub(crate) last_taken: HashMap<&'a str, &'a Message>,
}

impl<'a> Check<'a> {
    fn new(ms: &'a MutableState, messages: &'a [Message], ctx: &'a DecisionContext<'a>) -> Self {
        let mut by_id = HashMap::<_, VecDeque<_>>::default();
        for message in messages {
            by_id
                .entry(message.id.as_str())
                .or_default()
                .push_back(message);
        }
        Self {
            ms,
            ctx,
            event_id: first_event(ms),
            activity: Default::default(),
            timer: Default::default(),
            child: Default::default(),
            external_cancel: Default::default(),
            external_signal: Default::default(),
            nexus: Default::default(),
            properties: Default::default(),
            buffered_taken: 0,
            messages: by_id,
            last_taken: HashMap::default(),
        }
    }

    /// Takes the message that a command names, which no other command may name.
    pub(crate) fn take_message(&mut self, id: &str) -> Option<&'a Message> {
        self.messages.get_mut(id)?.pop_front()
    }

    /// Ends the run when a payload is too large.
    pub(crate) fn blob(
        &self,
        cause: WorkflowTaskFailedCause,
        what: &str,
        bytes: usize,
    ) -> Result<(), CommandError> {
        if bytes <= self.ctx.limits.blob_size_error {
            return Ok(());
        }
        Err(CommandError {
            terminate: true,
            ..CommandError::new(cause, format!("{what} exceeds size limit."))
        })
    }

    /// Refuses to close while events wait that the worker has not seen.
    pub(crate) fn may_close(&self) -> Result<(), CommandError> {
        if self.ms.buffered.len() > self.buffered_taken {
            return Err(CommandError::new(
                WorkflowTaskFailedCause::UnhandledCommand,
                "",
            ));
        }
        Ok(())
    }

    /// Refuses one pending thing too many.
    pub(crate) fn room(
        &self,
        cause: WorkflowTaskFailedCause,
        what: &str,
        pending: usize,
    ) -> Result<(), CommandError> {
        use WorkflowTaskFailedCause as Cause;
        let limits = self.ctx.limits;
        let limit = match cause {
            Cause::PendingChildWorkflowsLimitExceeded => limits.pending_children_limit,
            Cause::PendingSignalsLimitExceeded => limits.pending_signals_limit,
            Cause::PendingRequestCancelLimitExceeded => limits.pending_cancels_limit,
            _ => limits.pending_activities_limit,
        };
        if pending < limit {
            return Ok(());
        }
        Err(CommandError::new(
            cause,
            format!(
                "the number of pending {what}, {pending}, has reached the per-workflow limit of {limit}"
            ),
        ))
    }

    /// Refuses a namespace that the run may not act on.
    pub(crate) fn namespace(
        &self,
        cause: WorkflowTaskFailedCause,
        namespace: &str,
    ) -> Result<(), CommandError> {
        let limits = self.ctx.limits;
        if namespace.is_empty()
            || namespace == limits.namespace
            || limits.other_namespace(namespace).is_some()
        {
            return Ok(());
        }
        Err(CommandError::new(
            cause,
            format!(
                "Cross-namespace commands are not allowed: from {} to {namespace}.",
                self.ctx.limits.namespace
            ),
        ))
    }
}

/// The event of the first command: it follows the completed event, and for a task that is not in history
/// also its scheduled and started events. Each command writes one event; what else it leads to follows after
/// all of them.
fn first_event(ms: &MutableState) -> i64 {
    let task = ms.execution_info.workflow_task.as_ref();
    let outside = task.is_some_and(|t| t.is_outside_history());
    ms.execution_info.next_event_id.get() + if outside { 3 } else { 1 }
}

/// Refuses durations that are none. `say` makes the text of the fault and the name of what has it; unset
/// durations are as good as zero.
pub(crate) fn check_durations<const N: usize>(
    cause: WorkflowTaskFailedCause,
    durations: [(&str, &Option<prost_types::Duration>); N],
    say: impl Fn(&str, &str) -> String,
) -> Result<(), CommandError> {
    for (what, duration) in durations {
        let Some(d) = duration else { continue };
        if let Some(fault) = duration_fault(d) {
            return Err(CommandError::new(cause, say(what, fault)));
        }
    }
    Ok(())
}

/// The reason why a duration is none.
pub(crate) fn duration_fault(d: &prost_types::Duration) -> Option<&'static str> {
    match (d.seconds.signum(), d.nanos.signum()) {
        (1, -1) | (-1, 1) => Some("duration has seconds and nanos with different signs"),
        (-1, _) | (_, -1) => Some("negative duration"),
        _ => None,
    }
}

/// The bytes of optional payloads.
pub(crate) fn size(payloads: &Option<Payloads>) -> usize {
    payloads.as_ref().map_or(0, prost::Message::encoded_len)
}

/// The effects of commands, beside events.
#[derive(Default)]
pub(crate) struct CommandEffects {
    /// Something happened that needs a workflow task.
    pub(crate) needs_workflow_task: bool,
    /// Activities the worker asked to be handed directly.
    pub(crate) eager: Vec<EventId>,
    /// Answers to messages that no event tells.
    pub(crate) answers: Vec<MessageAnswer>,
}

/// The context for writing a command's events.
pub(crate) struct Write<'t, 'a> {
    pub(crate) decision: &'t mut Decision<'a>,
    /// The completed event all of them refer to.
    pub(crate) completed: i64,
    /// The identity of the worker that completed the workflow task.
    pub(crate) identity: &'t str,
    /// Whether a command of this completion closes the run.
    pub(crate) closes_run: bool,
    user_metadata: Option<UserMetadata>,
    markers: Vec<EventGroupMarker>,
    /// The messages that no earlier command named, by message id.
    messages: HashMap<String, VecDeque<Message>>,
    pub(crate) done: CommandEffects,
}

impl Write<'_, '_> {
    /// Takes the message that a command names.
    pub(crate) fn take_message(&mut self, id: &str) -> Option<Message> {
        self.messages.get_mut(id)?.pop_front()
    }

    /// Search attributes as events have them: by field, where the command has names.
    pub(crate) fn fields(&self, named: Option<SearchAttributes>) -> Option<SearchAttributes> {
        self.fields_in("", named)
    }

    /// The same for a run in the namespace that a command names.
    pub(crate) fn fields_in(
        &self,
        namespace: &str,
        named: Option<SearchAttributes>,
    ) -> Option<SearchAttributes> {
        let mut attributes = named?;
        let (_, aliases) = self.decision.ctx.limits.aliases_of(namespace);
        aliases.to_fields(&mut attributes);
        Some(attributes)
    }

    /// Name and id of the namespace that a command means.
    pub(crate) fn namespace(&self, named: &str) -> (String, String) {
        let limits = self.decision.ctx.limits;
        match limits.other_namespace(named) {
            Some(other) => (other.name.clone(), other.id.clone()),
            None => (
                limits.namespace.clone(),
                self.decision.ms.key.namespace_id.to_string(),
            ),
        }
    }

    /// Writes the command's event, with what the worker attached to the command.
    pub(crate) fn write(&mut self, attributes: Attributes) -> Result<EventId, Refusal> {
        self.write_linked(attributes, Vec::new())
    }

    /// [`Self::write`] with links on the event.
    pub(crate) fn write_linked(
        &mut self,
        attributes: Attributes,
        links: Vec<Link>,
    ) -> Result<EventId, Refusal> {
        let mut event = self.decision.event(attributes);
        event.links = links;
        event.user_metadata = self.user_metadata.take();
        event.event_group_markers = std::mem::take(&mut self.markers);
        self.decision.write_event(event)
    }
}
