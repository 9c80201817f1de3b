//! `meridian replaced show`: prints the events of a replaced copy.

use std::process::ExitCode;

use anyhow::Context;
use prost_reflect::{DescriptorPool, DynamicMessage};
use serde::Serialize;
use serde_json::Value;

use super::read::{self, CopyHeader};
use crate::{GlobalArgs, output};

/// Events are in the protobuf JSON format.
#[derive(Debug, Serialize)]
struct CopyEvents {
    #[serde(flatten)]
    header: CopyHeader,
    /// The current branch.
    events: Vec<Value>,
    other_branches: Vec<Vec<Value>>,
    buffered_events: Vec<Value>,
}

pub(super) async fn run(
    global: &GlobalArgs,
    namespace: &str,
    id: &str,
) -> anyhow::Result<ExitCode> {
    let server = global.connect.connect().await?;
    let (header, first) = read::part(&server, namespace, id, 0).await?;
    let mut data = first.to_vec();
    for part in 1..header.part_count {
        tell!("reading part {} of {}", part + 1, header.part_count);
        data.extend_from_slice(&read::part(&server, namespace, id, part).await?.1);
    }
    let mut history = decode(&data).context("cannot decode the replaced copy")?;
    let mut event_lists = |field| {
        let lists = take_list(&mut history, field).into_iter();
        lists.map(|mut list| take_list(&mut list, "events"))
    };
    let copy = CopyEvents {
        header,
        events: event_lists("batches").flatten().collect(),
        other_branches: event_lists("otherBranches").collect(),
        buffered_events: take_list(&mut history, "bufferedEvents"),
    };
    global.output.print(&copy, text)?;
    Ok(ExitCode::SUCCESS)
}

fn decode(data: &[u8]) -> anyhow::Result<Value> {
    let pool = DescriptorPool::decode(proto_messages::DESCRIPTORS)?;
    let descriptor = pool.get_message_by_name("meridian.replication.v1.ReplacedHistory");
    let message = DynamicMessage::decode(descriptor.context("its type is unknown")?, data)?;
    Ok(serde_json::to_value(message)?)
}

fn take_list(message: &mut Value, field: &str) -> Vec<Value> {
    let list = message.get_mut(field).and_then(Value::as_array_mut);
    list.map(std::mem::take).unwrap_or_default()
}

fn text(copy: &CopyEvents) -> Vec<String> {
    let header = &copy.header;
    let mut lines = vec![
        format!(
            "{} ({}): {}",
            header.workflow_id,
            header.run_id,
            header.summary()
        ),
        format!(
            "replaced at {} by a copy from {}, and kept until {}",
            header.replace_time.as_deref().unwrap_or("-"),
            header.from,
            header.expire_time.as_deref().unwrap_or("-")
        ),
    ];
    if !header.reason.is_empty() {
        lines.push(format!("reason: {}", header.reason));
    }
    let mut sections = vec![("current branch:", &copy.events)];
    sections.extend(copy.other_branches.iter().map(|b| ("other branch:", b)));
    sections.push(("buffered events:", &copy.buffered_events));
    for (title, events) in sections.into_iter().filter(|(_, e)| !e.is_empty()) {
        let rows = events.iter().map(|event| {
            let cells = ["eventId", "version", "eventTime", "eventType"].map(|field| {
                let value = event[field].as_str().unwrap_or("-");
                value.trim_start_matches("EVENT_TYPE_").to_owned()
            });
            cells.to_vec()
        });
        lines.extend([String::new(), title.to_owned()]);
        lines.extend(output::table(&["event", "version", "time", "type"], rows));
    }
    lines
}
