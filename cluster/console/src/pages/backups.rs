//! The overview's cards of backups, and of restores and rehearsals that are in progress.

use maud::{Markup, html};
use proto_failover::meridian::{
    backup::v1::{BackupStatus, CopyStatus, Gap, GapCause},
    failover::v1::GetStatusResponse,
};

use crate::{
    format,
    widgets::{self, Tone},
};

/// The newest ones of each backup.
const GAPS_SHOWN: usize = 3;

/// A card without rows is left out.
pub(super) fn cards(status: &GetStatusResponse) -> Markup {
    let backup_columns = [
        "Namespace",
        "State",
        "Latest restorable time",
        "Earliest restorable time",
        "Storage",
    ];
    let copy_columns = ["Namespace", "State", "Copy of", "As of"];
    html! {
        @if !status.backups.is_empty() {
            (widgets::card("Backups", html! {}, widgets::table(backup_columns, status.backups.iter().map(backup_cells))))
        }
        @if !status.copies.is_empty() {
            (widgets::card("Restores and rehearsals", html! {}, widgets::table(copy_columns, status.copies.iter().map(copy_cells))))
        }
    }
}

fn backup_cells(backup: &BackupStatus) -> [Markup; 5] {
    let has_loss = (backup.gaps.iter()).any(|gap| gap.cause() == GapCause::LostObjects);
    let state = if backup.needs_successor {
        widgets::badge(Tone::Bad, "Another database writes it")
    } else if has_loss {
        widgets::badge(Tone::Bad, "Objects are lost")
    } else if backup.is_current {
        widgets::badge(Tone::Good, "Current")
    } else if backup.latest_time.is_some() {
        widgets::badge(Tone::Warn, "Behind")
    } else {
        widgets::badge(Tone::Warn, "Nothing to restore yet")
    };
    [
        html! { (backup.namespace) },
        html! { (state) (widgets::folded(&backup.error)) @for warning in &backup.warnings { small { (warning) } } },
        widgets::time(backup.latest_time.as_ref()),
        html! { (widgets::time(backup.earliest_time.as_ref())) @for gap in backup.gaps.iter().rev().take(GAPS_SHOWN) { (gap_line(gap)) } },
        html! { (backup.uri) small { "Retention " (format::wire_span(backup.retention.as_ref())) @if backup.is_encrypted { ", encrypted" } } },
    ]
}

fn gap_line(gap: &Gap) -> Markup {
    let label = match gap.cause() {
        GapCause::LostObjects => "Lost",
        GapCause::OtherWriter => "Another database",
        GapCause::NewChain | GapCause::Unspecified => "Gap",
    };
    html! {
        small {
            (label) ": "
            @if gap.after_time.is_some() { "from " (widgets::time(gap.after_time.as_ref())) " " }
            "until " (widgets::time(gap.before_time.as_ref()))
        }
    }
}

fn copy_cells(copy: &CopyStatus) -> [Markup; 4] {
    let state = if !copy.is_filled {
        "Copying"
    } else if copy.is_rehearsal {
        "Replaying"
    } else {
        "Paused until you resume it"
    };
    [
        html! { (copy.namespace) },
        html! { (state) },
        html! { (copy.source_namespace) },
        widgets::time(copy.time.as_ref()),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_backup_that_is_not_current_shows_its_cause_as_text() {
        let mut status = GetStatusResponse::default();
        assert_eq!(cards(&status).into_string(), "");
        status.backups.push(BackupStatus {
            uri: "s3://<b>".into(),
            latest_time: Some(prost_types::Timestamp::default()),
            error: "the bucket is full".into(),
            ..BackupStatus::default()
        });
        let page = cards(&status).into_string();
        for text in ["Behind", "bucket is full", "s3://&lt;b&gt;"] {
            assert!(page.contains(text), "{page}");
        }
    }
}
