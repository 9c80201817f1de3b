//! The pause of one namespace's replication, which drills use to create replication lag.
//!
//! The namespace's data holds the time at which the pause ends, so a pause needs no caller to end
//! it. Setting the time to now ends it early.

use std::time::Duration;

use namespaces_keys::REPLICATION_PAUSE_KEY;
use proto_ids::Timestamp;
use proto_messages::time;

use crate::namespace::Namespace;

/// A pause applies for at most this long before its end.
const LENGTH_MAX: Duration = Duration::from_secs(600);

/// The time that held tasks get to arrive after a pause.
const CATCH_UP: Duration = Duration::from_secs(60);

/// Returns whether senders must hold the namespace's tasks at `now`.
pub fn is_paused(namespace: &Namespace, now: Timestamp) -> bool {
    end(namespace).is_some_and(|end| (end.minus(LENGTH_MAX)..end).contains(&now))
}

/// Describes the pause that applies at `now`, for operators.
pub fn describe(namespace: &Namespace, now: Timestamp) -> Option<String> {
    let end = end(namespace).filter(|_| is_paused(namespace, now))?;
    Some(format!(
        "replication of namespace {:.100} is paused until {} by its data key {REPLICATION_PAUSE_KEY}",
        namespace.name.as_str(),
        time::to_proto(end)
    ))
}

/// Returns whether a pause can explain that another cluster is missing runs at `now`.
pub fn explains_lag(namespace: &Namespace, now: Timestamp) -> bool {
    end(namespace).is_some_and(|end| (end.minus(LENGTH_MAX)..end.plus(CATCH_UP)).contains(&now))
}

fn end(namespace: &Namespace) -> Option<Timestamp> {
    let end = namespace.data.get(REPLICATION_PAUSE_KEY)?.parse().ok()?;
    Some(time::from_proto(&end))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pause_expires_and_has_a_maximum_length() {
        let state = |value: &str, second: i64| {
            let mut namespace = Namespace::default();
            namespace
                .data
                .insert(REPLICATION_PAUSE_KEY.into(), value.into());
            let now = Timestamp::from_millis(second * 1_000);
            (is_paused(&namespace, now), explains_lag(&namespace, now))
        };
        let end = "1970-01-01T01:00:00Z";
        assert_eq!(state(end, 2_999), (false, false));
        assert_eq!(state(end, 3_000), (true, true));
        assert_eq!(state(end, 3_599), (true, true));
        assert_eq!(state(end, 3_600), (false, true));
        assert_eq!(state(end, 3_660), (false, false));
        assert_eq!(state("forever", 3_000), (false, false));
    }
}
