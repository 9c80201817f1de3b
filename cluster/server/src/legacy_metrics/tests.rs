//! The legacy metrics have the label values and the totals that release 0.1.0 reported.

use cluster_rpc::service_metrics::ServiceMetrics;
use tonic::Status;

use super::*;

fn assert_exports(exporter: &Exporter, lines: &[&str]) {
    let text = exporter.text();
    for line in lines {
        assert!(text.lines().any(|l| l == *line), "no {line} in:\n{text}");
    }
}

#[test]
fn calls_are_summed_over_namespaces_and_split_by_code() {
    let metrics = Metrics::of_cluster("west");
    let frontend = ServiceMetrics::new("frontend", &metrics);
    let history = ServiceMetrics::new("history", &metrics);
    for namespace in ["orders", "bills"] {
        for result in [Ok(()), Ok(()), Err(Status::not_found("no such run"))] {
            for (service, name) in [(&frontend, "QueryWorkflow"), (&history, "query_workflow")] {
                let mut call = service.begin(name);
                call.in_namespace(&namespace.into());
                call.end(&result);
            }
        }
    }
    drop(frontend.begin("QueryWorkflow"));
    drop(history.begin("query_workflow"));
    let _running = frontend.begin("QueryWorkflow");

    let exporter = Exporter::new(metrics);
    assert_exports(
        &exporter,
        &[
            r#"frontend_requests_total{operation="QueryWorkflow",code="OK",cluster="west"} 4"#,
            r#"frontend_requests_total{operation="QueryWorkflow",code="NOT_FOUND",cluster="west"} 2"#,
            r#"frontend_requests_total{operation="QueryWorkflow",code="CANCELLED",cluster="west"} 1"#,
            r#"frontend_request_seconds_count{operation="QueryWorkflow",cluster="west"} 7"#,
            r#"frontend_request_seconds_bucket{operation="QueryWorkflow",cluster="west",le="60"} 7"#,
            r#"frontend_running_calls{operation="QueryWorkflow",cluster="west"} 1"#,
            r#"history_refusals_total{rpc="query_workflow",code="NotFound",cluster="west"} 2"#,
            r#"meridian_matching_empty_polls_total{cluster="west"} 0"#,
        ],
    );
    let text = exporter.text();
    assert_eq!(text.matches("history_refusals_total{").count(), 1, "{text}");
}

#[test]
fn task_attempts_are_split_by_verdict_and_never_decrease() {
    let metrics = Metrics::new();
    let add = |name: &str, operation: &str, n| {
        let counters = metrics.counters(name, "help", &["operation"]);
        counters.with_label_values(&[operation]).inc_by(n);
    };
    add("task_requests", "TransferActiveTaskActivity", 10);
    add("task_requests", "TransferStandbyTaskActivity", 5);
    add("task_requests", "TimerActiveTaskUserTimer", 1);
    add("task_errors", "TransferActiveTaskActivity", 2);
    add("task_terminal_failures", "TransferActiveTaskActivity", 1);
    let waits = "task_dependency_task_not_completed";
    add(waits, "TransferStandbyTaskActivity", 4);
    let exporter = Exporter::new(metrics.clone());
    let done = r#"meridian_queue_tasks_total{queue="transfer",verdict="done"} 8"#;
    assert_exports(
        &exporter,
        &[
            done,
            r#"meridian_queue_tasks_total{queue="transfer",verdict="retry"} 2"#,
            r#"meridian_queue_tasks_total{queue="transfer",verdict="park"} 4"#,
            r#"meridian_queue_tasks_total{queue="transfer",verdict="poison"} 1"#,
            r#"meridian_queue_tasks_total{queue="timer",verdict="done"} 1"#,
        ],
    );
    // A scrape can see an attempt's error before it sees the attempt.
    add("task_errors", "TransferActiveTaskActivity", 1);
    assert_exports(&exporter, &[done]);
}
