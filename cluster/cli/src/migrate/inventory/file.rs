//! Reads an export of Temporal's `executions` table, one row at a time.
//!
//! A line has a namespace id, a run id and a workflow id. The workflow id is in hexadecimal,
//! because it can contain any character and each database's client quotes differently.

use std::{
    fs::File,
    io::{BufRead, BufReader},
    path::Path,
};

use anyhow::{Context, bail, ensure};
use proto_messages::temporal::api::common::v1::WorkflowExecution;
use uuid::{Uuid, uuid};

/// On Cassandra, a row with this run id points to the current run and is no run itself.
const CURRENT_RUN_POINTER: Uuid = uuid!("30000000-0000-f000-f000-000000000001");

/// Returns the runs of one namespace. A malformed line is an error, since it may stand for a run.
pub(super) fn read(
    path: &Path,
    namespace_id: &str,
) -> anyhow::Result<impl Iterator<Item = anyhow::Result<WorkflowExecution>>> {
    let namespace_id = Uuid::parse_str(namespace_id).context("invalid namespace id")?;
    let name = path.display();
    let file = File::open(path).with_context(|| format!("cannot read {name}"))?;
    // A pipe would look like an empty inventory from the second pass on.
    ensure!(file.metadata()?.is_file(), "{name} is not a regular file");
    let lines = BufReader::new(file).lines().zip(1u64..);
    Ok(lines.filter_map(move |(line, number)| {
        let line = line.map_err(anyhow::Error::from);
        let run = line.and_then(|line| parse_line(&line, namespace_id));
        run.with_context(|| format!("{name}, line {number}"))
            .transpose()
    }))
}

fn parse_line(line: &str, wanted: Uuid) -> anyhow::Result<Option<WorkflowExecution>> {
    let fields = line.split([',', '|', '\t', ' ']);
    let fields: Vec<&str> = fields.filter(|field| !field.is_empty()).collect();
    let (namespace_id, run_id, workflow_id) = match fields[..] {
        [] => return Ok(None),
        [namespace_id, run_id, workflow_id] => (namespace_id, run_id, workflow_id),
        _ => bail!("expected a namespace id, a run id and a workflow id, in hexadecimal"),
    };
    let namespace_id = Uuid::parse_str(namespace_id).context("invalid namespace id")?;
    let run_id = Uuid::parse_str(run_id).context("invalid run id")?;
    if namespace_id != wanted || run_id == CURRENT_RUN_POINTER {
        return Ok(None);
    }
    Ok(Some(WorkflowExecution {
        workflow_id: decode_hex(workflow_id).context("the workflow id is not hexadecimal UTF-8")?,
        run_id: run_id.to_string(),
    }))
}

fn decode_hex(text: &str) -> Option<String> {
    let digits = text.strip_prefix("0x").unwrap_or(text);
    let byte = |at| u8::from_str_radix(digits.get(at..at + 2)?, 16).ok();
    let bytes = (0..digits.len()).step_by(2).map(byte);
    String::from_utf8(bytes.collect::<Option<_>>()?).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    const ORDERS: Uuid = Uuid::from_u128(0xab);
    const RUN: Uuid = Uuid::from_u128(0xcd);

    #[test]
    fn the_output_of_each_database_client_is_read() {
        for line in [
            format!("{}|{}|617cc3a9", ORDERS.simple(), RUN.simple()),
            format!("{:X}\t{:X}\t617CC3A9", ORDERS.simple(), RUN.simple()),
            format!(" {ORDERS} | {RUN} |   0x617cc3a9"),
        ] {
            let run = parse_line(&line, ORDERS).unwrap().unwrap();
            assert_eq!(run.workflow_id, "a|é");
            assert_eq!(run.run_id, RUN.to_string());
            assert_eq!(parse_line(&line, Uuid::nil()).unwrap(), None);
        }
        let pointer = format!("{ORDERS},{CURRENT_RUN_POINTER},61");
        assert_eq!(parse_line(&pointer, ORDERS).unwrap(), None);
    }

    #[test]
    fn a_malformed_line_is_an_error() {
        for end in ["", "616", "order-12", "ff", "aé6", "61,61"] {
            parse_line(&format!("{ORDERS},{RUN},{end}"), ORDERS).expect_err(end);
        }
    }
}
