//! Moves schedules. The two servers keep a schedule under the same workflow id, but neither can run
//! the other's history. A schedule is therefore paused, saved in the journal and deleted before the
//! handover. Afterwards it is created again, and a backfill fires the times in between.

mod limit;
mod resume;
mod stop;
mod times;

use std::{collections::BTreeSet, time::Duration};

use anyhow::Context;
use futures::{StreamExt, stream};
use proto_ids::Timestamp;
use proto_messages::temporal::api::{
    schedule::v1::{ScheduleListEntry, SchedulePatch},
    workflowservice::v1::{
        CreateScheduleRequest, DeleteScheduleRequest, DescribeScheduleRequest,
        DescribeScheduleResponse, ListSchedulesRequest, PatchScheduleRequest,
    },
};
use tonic::Code;

use super::{
    job::{Job, request_id},
    journal::{Journal, SavedSchedule},
    site::Site,
};
use crate::output;

const CONCURRENCY: usize = 16;
/// Limits waits that the move does not depend on.
const SHORT_WAIT: Duration = Duration::from_secs(30);

async fn list(job: &Job<'_>, site: &Site) -> anyhow::Result<Vec<ScheduleListEntry>> {
    let mut all = Vec::new();
    let mut request = ListSchedulesRequest {
        namespace: job.namespace.clone(),
        ..Default::default()
    };
    loop {
        let page = site.call_if_enabled("list schedules", request.clone());
        let page = page.await?.unwrap_or_default();
        all.extend(page.schedules);
        if page.next_page_token.is_empty() {
            return Ok(all);
        }
        request.next_page_token = page.next_page_token;
    }
}

/// The schedules that `site` can run. It lists those of the other server without their info.
async fn ids(job: &Job<'_>, site: &Site) -> anyhow::Result<BTreeSet<String>> {
    let listed = list(job, site).await?.into_iter();
    let own = listed.filter(|entry| entry.info.is_some());
    Ok(own.map(|entry| entry.schedule_id).collect())
}

/// Counts the listed schedules, and those that an interrupted command has moved to the journal.
pub(super) async fn count(job: &Job<'_>, site: &Site) -> anyhow::Result<usize> {
    Ok(known_ids(&Journal::read(job, site).await?).await?.len())
}

/// Adds the inventory's ids to the listed ones. Also adds the journal's, because the list may not
/// show a recently restored schedule yet.
async fn known_ids(journal: &Journal<'_>) -> anyhow::Result<BTreeSet<String>> {
    let mut ids = journal.job.inventory_schedules.borrow().clone();
    for entry in list(journal.job, journal.site).await? {
        if entry.info.is_some() {
            ids.insert(entry.schedule_id);
        } else {
            ids.remove(&entry.schedule_id);
        }
    }
    ids.extend(journal.contents.borrow().schedules.keys().cloned());
    Ok(ids)
}

/// Moves every schedule from the active cluster into the journal.
pub(super) async fn stop_all(journal: &Journal<'_>) -> anyhow::Result<()> {
    let ids = known_ids(journal).await?;
    for_each(journal, ids, async |id| stop::stop(journal, &id).await).await
}

/// Finishes stopping the schedules that an interrupted command has paused.
pub(super) async fn stop_paused(journal: &Journal<'_>) -> anyhow::Result<()> {
    for_each(
        journal,
        known_ids(journal).await?,
        async |id| match describe(journal, &id).await? {
            Some(described) if stop::is_paused_by_us(&described) => stop::stop(journal, &id).await,
            _ => Ok(()),
        },
    )
    .await
}

/// Restores the journal's schedules. Returns the ids of those that still wait for a workflow.
pub(super) async fn resume_all(journal: &Journal<'_>) -> anyhow::Result<Vec<String>> {
    let job = journal.job;
    let stopped = || -> Vec<SavedSchedule> {
        let contents = journal.contents.borrow();
        contents.schedules.values().flatten().cloned().collect()
    };
    let before = stopped();
    let what = "scheduled workflows from before the move to close";
    job.wait_at_most(job.args.timeout, what, async || {
        let resume = async |saved| resume::resume(journal, saved).await;
        for_each(journal, stopped(), resume).await?;
        Ok(stopped().is_empty().then_some(()))
    })
    .await?;
    let waiting: Vec<String> = stopped().into_iter().map(|saved| saved.id).collect();
    // The next handover finds schedules in the list.
    job.wait_at_most(SHORT_WAIT, "the schedules to be listed", async || {
        let listed = ids(job, journal.site).await?;
        let is_done = |s: &SavedSchedule| listed.contains(&s.id) || waiting.contains(&s.id);
        Ok(before.iter().all(is_done).then_some(()))
    })
    .await?;
    for entry in list(job, journal.site).await? {
        let id = entry.schedule_id;
        if entry.info.is_none() && !journal.contents.borrow().schedules.contains_key(&id) {
            job.warn(format!(
                "schedule {id} was created in the other cluster and does not run here. Delete it \
                 and create it again"
            ));
        }
    }
    Ok(waiting)
}

/// Runs `work` for every item, even if some fail. Returns one error and reports the others.
async fn for_each<T>(
    journal: &Journal<'_>,
    items: impl IntoIterator<Item = T>,
    work: impl AsyncFn(T) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let results = stream::iter(items).map(|item| work(item));
    let results: Vec<_> = results.buffer_unordered(CONCURRENCY).collect().await;
    let mut errors = results.into_iter().filter_map(Result::err);
    let first = errors.next();
    errors.for_each(|error| journal.job.warn(output::explain(&error)));
    first.map_or(Ok(()), Err)
}

async fn describe(
    journal: &Journal<'_>,
    id: &str,
) -> anyhow::Result<Option<DescribeScheduleResponse>> {
    let request = DescribeScheduleRequest {
        namespace: journal.job.namespace.clone(),
        schedule_id: id.to_owned(),
    };
    let (site, action) = (journal.site, format!("describe schedule {id}"));
    site.call_unless(Code::NotFound, &action, request).await
}

/// Returns the creation time that the server reports.
async fn create(
    journal: &Journal<'_>,
    mut request: CreateScheduleRequest,
) -> anyhow::Result<Timestamp> {
    request.request_id = request_id();
    let id = request.schedule_id.clone();
    let (site, action) = (journal.site, format!("create schedule {id}"));
    let created = site.call_unless(Code::AlreadyExists, &action, request);
    created.await?;
    journal.job.progress(format!("created schedule {id}"));
    let created = describe(journal, &id).await?.as_ref().map(created_at);
    created.with_context(|| format!("schedule {id} is missing after its creation"))
}

fn created_at(described: &DescribeScheduleResponse) -> Timestamp {
    let created = described.info.as_ref().and_then(|info| info.create_time);
    proto_messages::time::from_proto(&created.unwrap_or_default())
}

async fn patch(
    journal: &Journal<'_>,
    id: &str,
    patch: SchedulePatch,
    request_id: String,
) -> anyhow::Result<()> {
    let request = PatchScheduleRequest {
        namespace: journal.job.namespace.clone(),
        schedule_id: id.to_owned(),
        patch: Some(patch),
        identity: journal.job.identity.clone(),
        request_id,
    };
    let action = format!("patch schedule {id}");
    journal.site.call(&action, request).await.map(drop)
}

async fn delete(journal: &Journal<'_>, id: &str) -> anyhow::Result<()> {
    let request = DeleteScheduleRequest {
        namespace: journal.job.namespace.clone(),
        schedule_id: id.to_owned(),
        identity: journal.job.identity.clone(),
    };
    let (site, action) = (journal.site, format!("delete schedule {id}"));
    site.call_unless(Code::NotFound, &action, request).await?;
    journal.job.progress(format!("deleted schedule {id}"));
    Ok(())
}

/// Whether `described` is the schedule that was saved, and not one created from it.
fn is_original(saved: &SavedSchedule, described: &DescribeScheduleResponse) -> bool {
    created_at(&saved.described) == created_at(described)
}
