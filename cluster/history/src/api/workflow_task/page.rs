//! A RespondWorkflowTaskCompleted that is one page of several.

use proto_ids::RunKey;
use proto_messages::meridian::history::v1::TaskToken;
use tonic::Status;

use cluster_core::component::workflow_task::CompleteWorkflowTask;
use cluster_rpc::status;
use namespaces::limits::{COMPLETION_PAGES, COMPLETION_SIZE};

use crate::{
    completion_pages::{PAGES_MAX, Paged, Room},
    engine::Engine,
    error,
    settings::{PAGES_SHARE, PAGES_SIZE},
    token,
};

/// Puts a page with the others of its completion. A completion without pages is whole as it is.
pub(super) async fn join(
    engine: &Engine,
    namespace: &str,
    (key, task): (&RunKey, &TaskToken),
    page: &mut CompleteWorkflowTask,
) -> Result<Paged, Status> {
    if !page.request.intermediate_page && page.request.page_number <= 0 {
        return Ok(Paged::Whole);
    }
    let settings = &engine.deps.settings;
    if !settings.get_for_namespace(&COMPLETION_PAGES, namespace) {
        return Err(status::failed_precondition(format!(
            "workflow task completion pagination is disabled for this namespace {namespace}"
        )));
    }
    if !(0..PAGES_MAX).contains(&page.request.page_number) {
        return Err(status::invalid_argument(format!(
            "workflow task completion pagination supports at most {PAGES_MAX} pages"
        )));
    }
    let or_all = |bytes| if bytes == 0 { usize::MAX } else { bytes };
    let host = or_all(settings.get(&PAGES_SIZE));
    let room = Room {
        run: or_all(settings.get_for_namespace(&COMPLETION_SIZE, namespace)),
        namespace: or_all(
            (host as f64 * settings.get_for_namespace(&PAGES_SHARE, namespace)) as usize,
        ),
        host,
    };
    let shard = engine.shard_of(key).await?;
    let added = shard.read(key, |ms| {
        token::check_started(ms, task).and(page.check(ms)).ok()?;
        Some(engine.completion_pages.add(key, &mut page.request, room))
    });
    let added = added.await.map_err(|e| error::status(e.into(), key))?;
    added.ok_or_else(|| status::not_found("Workflow task not found."))
}
