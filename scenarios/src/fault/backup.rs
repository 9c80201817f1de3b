//! What can happen to a namespace's backup: a copy of the database, and lost objects.

use std::time::Duration;

use anyhow::Context;
use proto_failover::meridian::backup::v1::{PreviewRestoreRequest, Source, source::Kind};
use proto_ids::Timestamp;
use proto_messages::{temporal::api::common::v1::Payloads, time};
use scenarios_load::{client::CALL_TIMEOUT, connect::timed};
use tokio::time::{Instant, sleep};

use super::{Done, Hands};
use crate::{
    workload::Side,
    world::{self, BACKUP_URI, backup},
};

/// A copy waits for up to a minute before it decides.
const REFUSED_WITHIN: Duration = Duration::from_secs(90);
/// A busy writer checks its objects once a minute.
const HEALED_WITHIN: Duration = Duration::from_secs(150);
const POLL_INTERVAL: Duration = Duration::from_secs(5);

impl Hands<'_> {
    pub(super) async fn run_copy(&mut self, cluster: &str) -> anyhow::Result<Done> {
        let active = backup::until_current(self.sides).await?;
        let mut copy = self.world.start_copy(cluster, self.step).await?;
        let side = Side {
            client: copy.client(),
            ..self.side(cluster)?.clone()
        };
        // A copy of an armed standby cannot take over without the witness.
        let is_active = active.cluster == cluster || world::fail_over(&side).await.is_ok();
        if is_active {
            // A copy of a synchronous cluster stores the run, but gets no confirmation.
            let _ = (side
                .client
                .start("only-in-the-copy", "1", &Payloads::default()))
            .await;
        }
        let began = Instant::now();
        let mut is_refused = false;
        while is_active && !is_refused && began.elapsed() < REFUSED_WITHIN {
            sleep(POLL_INTERVAL).await;
            is_refused = backup::status(&side)
                .await
                .is_ok_and(|it| it.needs_successor);
        }
        copy.kill(None, None).await;
        let is_writer = !backup::status(active).await?.needs_successor;
        let text = match (is_writer, is_active, is_refused) {
            (false, ..) => format!("the copy has replaced {}", active.cluster),
            (true, false, _) => "the copy could not become active".to_owned(),
            (true, true, true) => "the backup has refused the copy".to_owned(),
            (true, true, false) => "the backup has not refused the copy".to_owned(),
        };
        Ok(Done::Expected(is_writer && is_refused == is_active, text))
    }

    pub(super) async fn lose_backup_objects(&mut self, share: f64) -> anyhow::Result<Done> {
        let active = backup::until_current(self.sides).await?;
        backup::set_retention(active, Duration::from_secs(3_600)).await?;
        sleep(2 * POLL_INTERVAL).await;
        let storage = (self.world.backup.as_ref()).context("this step requires world.backup")?;
        let count = storage.lose(share, self.chance);
        let lost_at = time::from_proto(
            &backup::status(active)
                .await?
                .latest_time
                .unwrap_or_default(),
        );
        let began = Instant::now();
        let mut cause = String::new();
        while began.elapsed() < HEALED_WITHIN {
            sleep(POLL_INTERVAL).await;
            match check_claims(active, lost_at).await {
                Ok(()) => {
                    let (seconds, text) = (began.elapsed().as_secs(), "the status was true again");
                    let text = format!("{count} objects were lost, and {text} after {seconds} s");
                    return Ok(Done::Expected(true, text));
                }
                Err(error) => cause = format!("{error:#}"),
            }
        }
        Ok(Done::Expected(false, cause))
    }
}

/// Fails unless the status reports a time after the loss, and a restore can read both ends of its
/// range, and the first time after each gap.
async fn check_claims(active: &Side, lost_at: Timestamp) -> anyhow::Result<()> {
    let status = backup::status(active).await?;
    let latest = status.latest_time.as_ref().map(time::from_proto);
    anyhow::ensure!(
        Some(lost_at) < latest,
        "the backup has not continued: {}",
        status.error
    );
    let gap_ends = status.gaps.last().map(|gap| gap.before_time);
    for claimed in [status.latest_time, status.earliest_time]
        .into_iter()
        .chain(gap_ends)
    {
        let request = PreviewRestoreRequest {
            source: Some(Source {
                kind: Some(Kind::BackupUri(BACKUP_URI.to_owned())),
                time: claimed,
            }),
            ..PreviewRestoreRequest::default()
        };
        let read = async {
            let preview = active
                .backups()
                .preview_restore(timed(request, CALL_TIMEOUT))
                .await;
            let mut messages = preview?.into_inner();
            while messages.message().await?.is_some() {}
            Ok::<_, tonic::Status>(())
        };
        read.await
            .context("the status reports a time that cannot be restored")?;
    }
    Ok(())
}
