//! A workflow id from the server cannot forge a line of a command's output.

use std::time::SystemTime;

use cluster_cli::{Inside, run_inside};
use proto_messages::temporal::api::common::v1::WorkflowExecution;
use proto_replication::meridian::replication::v1::{Completeness, RunDifference};
use tonic::transport::Endpoint;

use crate::server::{Answers, Server};

const ID: &str = "tail\u{1b}[31m\nDONE second line";

async fn printed(server: &Server, line: &str) -> String {
    let endpoint = Endpoint::from_shared(format!("http://{}", server.address));
    let (said, mut lines) = tokio::sync::mpsc::unbounded_channel();
    let inside = Inside {
        channel: endpoint.expect("an address").connect_lazy(),
        others: Default::default(),
        said,
        now: Box::new(SystemTime::now),
    };
    // The callers check only the text.
    let _ = run_inside(line.split(' ').map(String::from), inside).await;
    Vec::from_iter(std::iter::from_fn(|| lines.try_recv().ok())).join("\n")
}

#[tokio::test]
async fn workflow_ids_are_escaped_in_text_and_exact_in_json() {
    let difference = RunDifference {
        execution: Some(WorkflowExecution {
            workflow_id: ID.into(),
            run_id: "r".into(),
        }),
        ..Default::default()
    };
    let found = Completeness {
        checked_runs: 1,
        lacking_runs: 1,
        differences: vec![difference],
        ..Default::default()
    };
    let answers = Answers {
        found: Some(found),
        ..Default::default()
    };
    let server = Server::start(answers).await;
    let repair = "replication repair --to east";
    for line in ["namespace failover --to east --dry-run", repair] {
        let text = printed(&server, line).await;
        assert!(
            text.contains(r"  tail\u{1b}[31m\nDONE second line (r)"),
            "{text}"
        );
        assert!(!text.contains("\nDONE"), "{text}");
    }
    let json = printed(&server, &format!("{repair} --output json")).await;
    let json: serde_json::Value = serde_json::from_str(&json).expect("JSON");
    assert_eq!(json["runs"][0]["workflow_id"], ID);
}
