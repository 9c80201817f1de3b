//! Removes old entries. The log tells of it first, with the hash of the newest entry that goes: so what is left can be checked
//! from its first line on.

use cluster_audit_entry::{Entry, Mark};
use schema_store::StoreError;

use crate::{Action, Actor, AuditLog, ENTRIES_MAX, PAGE, RETENTION, RETENTION_MIN, moment, of};

impl AuditLog {
    /// Removes the entries that are too old or too many. The newest one always stays.
    pub async fn trim(&self) -> Result<(), StoreError> {
        let (store, settings) = (&self.0.store, &self.0.settings);
        let Some(newest) = store.audit_last().await? else {
            return Ok(());
        };
        let [too_old, old_enough] = [&RETENTION, &RETENTION_MIN].map(|kept| {
            let kept = i64::try_from(settings.get(kept).as_nanos()).unwrap_or(i64::MAX);
            moment(self.0.clock.now_nanos().saturating_sub(kept))
        });
        let too_many = newest.id.saturating_sub(settings.get(&ENTRIES_MAX).max(1));
        let mut last = Mark::default();
        'all: loop {
            let page = store.audit_read(last.id, PAGE).await?;
            for record in &page {
                let entry = std::str::from_utf8(&record.data).map(Entry::parse);
                let goes = match entry {
                    Ok(Ok(entry)) => {
                        entry.at < too_old || record.id <= too_many && entry.at < old_enough
                    }
                    _ => record.id <= too_many,
                };
                if record.id == newest.id || !goes {
                    break 'all;
                }
                last = Mark::of(record.id, &record.data);
            }
            if page.is_empty() {
                break;
            }
        }
        if last.id == 0 {
            return Ok(());
        }
        let through = last.id;
        let actor = Actor::server("they are older, or more, than the settings allow");
        let action = Action {
            what: "TrimAuditLog".to_owned(),
            target: format!("entries up to {through}"),
            ..Default::default()
        };
        let told = Entry {
            trimmed: Some(last),
            result: "done".to_owned(),
            ..of(&actor, action)
        };
        self.append(told).await?;
        store.audit_trim(through).await
    }
}
