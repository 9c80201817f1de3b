//! All commands of a completion: each is checked, and then written, by its component.

use std::collections::VecDeque;

use proto_ids::maps::{HashMap, HashSet};
use proto_messages::temporal::api::{
    command::v1::{Command, ProtocolMessageCommandAttributes, command::Attributes as C},
    enums::v1::{CommandType, WorkflowTaskFailedCause},
    workflowservice::v1::RespondWorkflowTaskCompletedRequest,
};

use super::{Check, CommandEffects, CommandError, Commands, Write};
use crate::{DecisionContext, MutableState, Refusal, component, decision::Decision};

impl Commands {
    /// Takes the commands and messages out of a completion. Refuses one in which something follows the command that closes
    /// the run.
    pub(crate) fn take(request: &mut RespondWorkflowTaskCompletedRequest) -> Result<Self, Refusal> {
        check_sequence(&request.commands)?;
        let mut taken = Self {
            commands: std::mem::take(&mut request.commands),
            messages: std::mem::take(&mut request.messages),
        };
        taken.name_messages();
        Ok(taken)
    }

    /// Adds a command for each message that none names. Workers need not send them; such messages are taken after all
    /// commands, in their order.
    fn name_messages(&mut self) {
        if self.messages.is_empty() {
            return;
        }
        let named = self.commands.iter().filter_map(|c| match &c.attributes {
            Some(C::ProtocolMessageCommandAttributes(a)) => Some(a.message_id.clone()),
            _ => None,
        });
        let mut named: HashSet<_> = named.collect();
        for message in &self.messages {
            if named.insert(message.id.clone()) {
                self.commands.push(Command {
                    command_type: CommandType::ProtocolMessage.into(),
                    attributes: Some(C::ProtocolMessageCommandAttributes(
                        ProtocolMessageCommandAttributes {
                            message_id: message.id.clone(),
                        },
                    )),
                    ..Default::default()
                });
            }
        }
    }

    /// Whether there is none.
    pub(crate) fn is_empty(&self) -> bool {
        self.commands.is_empty()
    }

    /// Whether they close the run. Only messages may follow the command that does.
    pub(crate) fn close_run(&self) -> bool {
        self.commands.iter().rev().any(closes)
    }

    /// Checks all of them.
    pub(crate) fn check(
        &self,
        ms: &MutableState,
        ctx: &DecisionContext<'_>,
    ) -> Result<(), CommandError> {
        let mut cx = Check::new(ms, &self.messages, ctx);
        for command in &self.commands {
            check_one(command, &mut cx)?;
            cx.event_id += 1;
        }
        Ok(())
    }

    /// Writes their events, once all were found good.
    pub(crate) fn write(
        self,
        decision: &mut Decision<'_>,
        completed: i64,
        identity: &str,
    ) -> Result<CommandEffects, Refusal> {
        let attributes = self.commands.iter().filter_map(|c| c.attributes.as_ref());
        let mut rules = attributes.filter_map(|a| component::of_command(type_of(a)));
        let closes_run = rules.any(|rules| rules.closes);
        let mut messages = HashMap::<_, VecDeque<_>>::default();
        for message in self.messages {
            messages
                .entry(message.id.clone())
                .or_default()
                .push_back(message);
        }
        let mut cx = Write {
            closes_run,
            decision,
            completed,
            identity,
            user_metadata: None,
            markers: Vec::new(),
            messages,
            done: CommandEffects::default(),
        };
        for command in self.commands {
            cx.user_metadata = command.user_metadata;
            cx.markers = command.event_group_markers;
            let Some(attributes) = command.attributes else {
                continue;
            };
            // What has no rules was refused by the check.
            if let Some(rules) = component::of_command(type_of(&attributes)) {
                (rules.write)(attributes, &mut cx)?;
            }
        }
        Ok(cx.done)
    }
}

/// Refuses a completion in which something follows the command that closes the run.
fn check_sequence(commands: &[Command]) -> Result<(), Refusal> {
    let Some((_, before)) = commands.split_last() else {
        return Ok(());
    };
    let Some(closing) = before.iter().find(|c| closes(c)) else {
        return Ok(());
    };
    let all: Vec<String> = commands
        .iter()
        .map(|c| format!("{:?}", c.command_type()))
        .collect();
    Err(Refusal::Invalid(format!(
        "invalid command sequence: [{}], command {:?} must be the last command.",
        all.join(", "),
        closing.command_type()
    )))
}

fn closes(command: &Command) -> bool {
    component::of_command(command.command_type()).is_some_and(|rules| rules.closes)
}

fn check_one<'a>(command: &'a Command, cx: &mut Check<'a>) -> Result<(), CommandError> {
    let Some(attributes) = &command.attributes else {
        let text = format!(
            "attributes are not set on {:?}Command.",
            command.command_type()
        );
        let rules = component::of_command(command.command_type());
        let cause = rules.map_or(WorkflowTaskFailedCause::UnhandledCommand, |rules| {
            rules.unset
        });
        return Err(CommandError::new(cause, text));
    };
    match component::of_command(type_of(attributes)) {
        Some(rules) => (rules.check)(attributes, cx),
        None => Err(CommandError::new(
            WorkflowTaskFailedCause::FeatureDisabled,
            format!("{:?} is not supported by this server.", type_of(attributes)),
        )),
    }
}

/// The type that goes with the attributes, which is what counts.
fn type_of(attributes: &C) -> CommandType {
    use CommandType as T;
    match attributes {
        C::ScheduleActivityTaskCommandAttributes(_) => T::ScheduleActivityTask,
        C::RequestCancelActivityTaskCommandAttributes(_) => T::RequestCancelActivityTask,
        C::StartTimerCommandAttributes(_) => T::StartTimer,
        C::CancelTimerCommandAttributes(_) => T::CancelTimer,
        C::RecordMarkerCommandAttributes(_) => T::RecordMarker,
        C::CompleteWorkflowExecutionCommandAttributes(_) => T::CompleteWorkflowExecution,
        C::FailWorkflowExecutionCommandAttributes(_) => T::FailWorkflowExecution,
        C::CancelWorkflowExecutionCommandAttributes(_) => T::CancelWorkflowExecution,
        C::ContinueAsNewWorkflowExecutionCommandAttributes(_) => T::ContinueAsNewWorkflowExecution,
        C::StartChildWorkflowExecutionCommandAttributes(_) => T::StartChildWorkflowExecution,
        C::SignalExternalWorkflowExecutionCommandAttributes(_) => {
            T::SignalExternalWorkflowExecution
        }
        C::RequestCancelExternalWorkflowExecutionCommandAttributes(_) => {
            T::RequestCancelExternalWorkflowExecution
        }
        C::UpsertWorkflowSearchAttributesCommandAttributes(_) => T::UpsertWorkflowSearchAttributes,
        C::ModifyWorkflowPropertiesCommandAttributes(_) => T::ModifyWorkflowProperties,
        C::ProtocolMessageCommandAttributes(_) => T::ProtocolMessage,
        C::ScheduleNexusOperationCommandAttributes(_) => T::ScheduleNexusOperation,
        C::RequestCancelNexusOperationCommandAttributes(_) => T::RequestCancelNexusOperation,
    }
}
