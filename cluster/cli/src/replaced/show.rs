//! `meridian replaced show`: prints the events of a replaced copy.

use std::process::ExitCode;

use anyhow::Context;
use serde::Serialize;
use serde_json::Value;

use super::read::{self, CopyHeader};
use crate::{
    GlobalArgs,
    events::{self, take_list},
};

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
    let history = events::to_json("meridian.replication.v1.ReplacedHistory", &data);
    let mut history = history.context("cannot decode the replaced copy")?;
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
            "replaced or removed at {} to match {}, and kept until {}",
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
        lines.extend([String::new(), title.to_owned()]);
        lines.extend(events::table(events));
    }
    lines
}
