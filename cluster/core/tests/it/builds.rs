//! What a run tells of the builds that worked for it.

use cluster_core::{Limits, MutableState, TaskKind};
use proto_messages::{
    attributes::SearchAttributeValue,
    temporal::api::{
        command::v1::{ContinueAsNewWorkflowExecutionCommandAttributes, command::Attributes as C},
        common::v1::WorkerVersionStamp,
        enums::v1::{CommandType, IndexedValueType},
        history::v1::history_event::Attributes,
        workflowservice::v1::RespondWorkflowTaskCompletedRequest,
    },
    time::from_proto,
};

use crate::script::{Run, command, start_of, start_request};

/// The worker of a build completes a workflow task.
#[expect(deprecated, reason = "older SDKs tell their build so")]
fn complete(run: &mut Run, build_id: &str) {
    run.signal("go on").poll();
    let request = run.completion_of(RespondWorkflowTaskCompletedRequest {
        worker_version_stamp: Some(WorkerVersionStamp {
            build_id: build_id.into(),
            use_versioning: false,
        }),
        ..Default::default()
    });
    run.must(request);
}

fn told(ms: &MutableState) -> Vec<String> {
    let all = ms.search_attributes().indexed_fields;
    let Some(payload) = all.get("BuildIds") else {
        return Vec::new();
    };
    match SearchAttributeValue::from_payload(IndexedValueType::KeywordList, payload) {
        Ok(Some(SearchAttributeValue::KeywordList(list))) => list,
        other => panic!("{other:?}"),
    }
}

#[test]
fn lists_tell_the_builds_of_a_run_and_forget_the_oldest() {
    let limits = Limits {
        namespace: "default".into(),
        search_attribute_size_error: r#"["unversioned","unversioned:b","unversioned:c"]"#.len(),
        ..Limits::default()
    };
    let mut run = Run::with(start_of(start_request()), limits);
    let indexed = |run: &Run| {
        let tasks = run.tasks.iter();
        tasks.filter(|t| t.kind == TaskKind::Visibility).count()
    };
    assert_eq!((told(&run.ms).len(), indexed(&run)), (0, 1));
    complete(&mut run, "");
    assert_eq!(
        (told(&run.ms), indexed(&run)),
        (vec!["unversioned".into()], 2)
    );
    for build in ["a", "a", "b", "c"] {
        complete(&mut run, build);
    }
    assert_eq!(
        told(&run.ms),
        ["unversioned", "unversioned:b", "unversioned:c"]
    );
    assert_eq!(indexed(&run), 5, "only news are told");
}

#[test]
fn reset_points_of_earlier_runs_end_with_their_histories() {
    let mut run = Run::new();
    let retention = run.limits.retention;
    let mut ended = Vec::new();
    for build in ["a", "b", "c"] {
        complete(&mut run, build);
        run.signal("end").poll().complete(vec![command(
            CommandType::ContinueAsNewWorkflowExecution,
            C::ContinueAsNewWorkflowExecutionCommandAttributes(
                ContinueAsNewWorkflowExecutionCommandAttributes::default(),
            ),
        )]);
        ended.push((build.to_owned(), Some(run.now.plus(retention))));
        let next = run.new_run.take().expect("goes on");
        run = Run::follow(next, &run);
        assert_eq!(
            told(&run.ms).len(),
            0,
            "the next run may have other workers"
        );
        run.wait(retention / 2)
            .seconds(1)
            .fire(TaskKind::WorkflowBackoff);
    }
    let points = run
        .ms
        .execution_info
        .reset_points
        .clone()
        .expect("are there");
    let points = points.points.into_iter();
    let found: Vec<_> = points
        .filter(|p| !p.build_id.is_empty())
        .map(|p| (p.build_id, p.expire_time.as_ref().map(from_proto)))
        .collect();
    assert_eq!(found, ended[1..], "the first run is gone");
}

#[test]
#[expect(deprecated, reason = "SDKs tell their build so, and read it so")]
fn a_build_that_is_told_as_a_checksum_is_where_a_replay_looks_for_it() {
    let mut run = Run::new();
    run.poll();
    run.must(run.completion_of(RespondWorkflowTaskCompletedRequest {
        binary_checksum: "1.0".into(),
        ..Default::default()
    }));
    let Some(Attributes::WorkflowTaskCompletedEventAttributes(completed)) = &run.last().attributes
    else {
        panic!("{:?}", run.last())
    };
    assert_eq!(completed.worker_version.as_ref().unwrap().build_id, "1.0");
}
