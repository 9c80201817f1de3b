//! Runs the steps of `steps.json`. A step runs on the cluster named by `on`, and is one of:
//!
//! | key | action |
//! | --- | --- |
//! | `call` | Sends `request` once. Expects `response`, or the status code `error`. |
//! | `read` | Repeats `request` until the result matches `response`. |
//! | `poll` | Takes a task that matches `response`, and sends `with` to the method `reply`. |
//! | `command` | Repeats a CLI command until it succeeds and its JSON output matches `response`. |
//!
//! A result matches if it contains the expected value, so later releases may add fields.

use std::time::{Duration, Instant};

use serde_json::{Value, json};
use tonic::Status;

use super::{clusters::Clusters, rpc};
use crate::process;

/// How long one step may take on a busy machine.
const STEP_TIMEOUT: Duration = Duration::from_secs(90);

/// Runs the steps in order and panics at the first one that fails.
pub(super) async fn run(clusters: &Clusters, steps: &[Value]) {
    for step in steps {
        let begun = Instant::now();
        let ended = Step { clusters, step }.run().await;
        let mut summary = step.to_string();
        summary.truncate(summary.floor_char_boundary(400));
        if let Err(failure) = ended {
            panic!("{summary}\nfailed: {failure}\n{}", clusters.logs().await);
        }
        if begun.elapsed() > Duration::from_secs(1) {
            eprintln!("slow step ({:.1?}): {summary}", begun.elapsed());
        }
    }
}

struct Step<'a> {
    clusters: &'a Clusters,
    step: &'a Value,
}

impl Step<'_> {
    async fn run(&self) -> Result<(), String> {
        let text = |key: &str| self.step[key].as_str();
        if let Some(method) = text("call") {
            return self.call(method).await;
        }
        let begun = Instant::now();
        loop {
            let attempt = match (text("read"), text("poll")) {
                (Some(method), _) => self.call(method).await,
                (_, Some(method)) => self.poll(method).await?,
                (None, None) => self.command().await,
            };
            if attempt.is_ok() || begun.elapsed() > STEP_TIMEOUT {
                return attempt;
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }

    async fn call(&self, method: &str) -> Result<(), String> {
        let result = self.send(method, &self.step["request"]).await;
        match (result, self.step["error"].as_str()) {
            (Ok(response), None) => self.compare(&response),
            (Ok(response), Some(_)) => Err(format!("the call succeeded with {response}")),
            (Err(status), Some(code)) if format!("{:?}", status.code()) == code => Ok(()),
            (Err(status), _) => Err(status.to_string()),
        }
    }

    /// Takes one task. The outer error is final; after the inner one the caller polls again.
    async fn poll(&self, method: &str) -> Result<Result<(), String>, String> {
        let request = &self.step["request"];
        let task = self.send(method, request).await;
        let task = task.map_err(|status| status.to_string())?;
        if task["taskToken"] == "" {
            return Ok(Err("no task arrived".to_owned()));
        }
        let compared = self.compare(&task);
        let mut reply = match &compared {
            Ok(()) => self.step["with"].clone(),
            // A workflow task can come before the event that the workflow waits for.
            Err(_) if method == "PollWorkflowTaskQueue" => json!({}),
            Err(difference) => return Err(difference.clone()),
        };
        reply["namespace"] = request["namespace"].clone();
        reply["taskToken"] = task["taskToken"].clone();
        let method = self.step["reply"].as_str().expect("a reply method");
        let replied = self.send(method, &reply).await;
        replied.map_err(|status| format!("{method}: {status}"))?;
        Ok(compared)
    }

    async fn command(&self) -> Result<(), String> {
        let address = self.clusters.address(self.cluster());
        let words = self.step["command"].as_str().expect("a known kind of step");
        let words = self.clusters.relocate_command(words);
        let mut arguments: Vec<_> = words.split(' ').collect();
        arguments.extend(["--address", &address, "--output", "json"]);
        let (succeeded, output, errors) = process::run(&arguments).await;
        if !succeeded {
            return Err(format!("{output}{errors}"));
        }
        self.compare(&serde_json::from_str(&output).unwrap_or_default())
    }

    async fn send(&self, method: &str, request: &Value) -> Result<Value, Status> {
        let channel = self.clusters.channel(self.cluster());
        rpc::call(channel, method, request, STEP_TIMEOUT).await
    }

    fn cluster(&self) -> &str {
        self.step["on"].as_str().expect("a cluster name")
    }

    fn compare(&self, actual: &Value) -> Result<(), String> {
        match self.step.get("response") {
            Some(expected) => contains(actual, expected),
            None => Ok(()),
        }
    }
}

/// Checks that `actual` has every field and list element of `expected`, in any order. An empty
/// expected list matches only an empty list, and `null` only a missing field.
fn contains(actual: &Value, expected: &Value) -> Result<(), String> {
    match (actual, expected) {
        (Value::Object(_), Value::Object(fields)) => fields.iter().try_for_each(|(name, value)| {
            contains(&actual[name], value).map_err(|difference| format!(".{name}{difference}"))
        }),
        (Value::Array(found), Value::Array(wanted)) if !wanted.is_empty() => {
            let is_missing = |item: &Value| found.iter().all(|f| contains(f, item).is_err());
            let Some(index) = wanted.iter().position(is_missing) else {
                return Ok(());
            };
            let beside = found.get(index).unwrap_or(&Value::Null);
            let difference = contains(beside, &wanted[index]).err().unwrap_or_default();
            Err(format!("[{index}]{difference}; no other element matches"))
        }
        _ if actual == expected => Ok(()),
        _ => Err(format!(" is {actual}, expected {expected}")),
    }
}

#[test]
fn comparison_allows_additions_only() {
    let actual = json!({ "a": [{ "id": 1, "new": true }, { "id": 2 }], "b": "x" });
    for expected in [
        json!({ "a": [{ "id": 2 }, { "id": 1 }] }),
        json!({ "c": null }),
    ] {
        assert_eq!(contains(&actual, &expected), Ok(()));
    }
    for expected in [
        json!({ "a": [{ "id": 3 }] }),
        json!({ "a": [] }),
        json!({ "b": "y" }),
        json!({ "b": null }),
        json!({ "c": {} }),
    ] {
        assert!(contains(&actual, &expected).is_err(), "{expected}");
    }
}
