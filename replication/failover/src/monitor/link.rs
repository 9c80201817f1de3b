//! What the latest calls to a cluster show about the link. Pure: the caller supplies the time.
//!
//! Only the status uses this; no decision depends on it. The called cluster responds from memory, so
//! a late response is the link's fault unless that cluster's frontend is frozen or overloaded.

use std::{collections::VecDeque, time::Duration};

use tokio::time::Instant;

/// How long a call counts.
pub(crate) const WINDOW: Duration = Duration::from_secs(30);
/// One missed call can be a reconnect, or a pause of this process.
const MISSES_PER_GAP: usize = 2;
/// A gap of this length is reported as such, even if the link has flapped before it.
const OUTAGE_AFTER: Duration = Duration::from_secs(10);
/// Longer than a round trip between any two regions.
const SLOW_ROUND_TRIP: Duration = Duration::from_millis(400);
/// The link is slow if this many responses in a row were.
const SLOW_RESPONSES: usize = 5;
/// A lost packet delays a response by about TCP's minimum retransmission timeout of 200 ms.
const LATE_BY: Duration = Duration::from_millis(150);
const LATE_CALLS_MIN: usize = 4;

/// The calls of the last [`WINDOW`].
#[derive(Default)]
pub(super) struct Link {
    calls: VecDeque<Call>,
    /// The last response, or the first call.
    silent_since: Option<Instant>,
}

/// The first of these that applies to a link.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum LinkFault {
    Flapping { gaps: usize },
    Silent { duration: Duration },
    Slow { round_trip: Duration },
    Unsteady { late: usize, responses: usize },
    Interrupted { ago: Duration },
}

struct Call {
    ended_at: Instant,
    /// `None` for a miss.
    round_trip: Option<Duration>,
}

impl Link {
    /// Takes `None` for a call without a timely response.
    pub fn observe(&mut self, round_trip: Option<Duration>, now: Instant) {
        self.calls.retain(|call| now < call.ended_at + WINDOW);
        if round_trip.is_some() || self.calls.is_empty() {
            self.silent_since = Some(now);
        }
        self.calls.push_back(Call {
            ended_at: now,
            round_trip,
        });
    }

    pub fn fault(&self, now: Instant) -> Option<LinkFault> {
        let recent = self
            .calls
            .iter()
            .rev()
            .take_while(|call| now < call.ended_at + WINDOW);
        let newest_first = Vec::from_iter(recent);
        let missed = Vec::from_iter(newest_first.split(|call| call.round_trip.is_some()));
        let gaps = Vec::from_iter(missed.iter().filter(|calls| MISSES_PER_GAP <= calls.len()));
        let silence = now - self.silent_since?;
        if 1 < gaps.len() && silence < OUTAGE_AFTER {
            return Some(LinkFault::Flapping { gaps: gaps.len() });
        }
        if MISSES_PER_GAP <= missed.first()?.len() {
            return Some(LinkFault::Silent { duration: silence });
        }
        let round_trips = Vec::from_iter(newest_first.iter().filter_map(|call| call.round_trip));
        let interruption = gaps.first().map(|gap| LinkFault::Interrupted {
            ago: now - gap[0].ended_at,
        });
        delay(&round_trips).or(interruption)
    }
}

/// Takes the newest round trip first.
fn delay(round_trips: &[Duration]) -> Option<LinkFault> {
    let round_trip = *round_trips.get(..SLOW_RESPONSES)?.iter().min()?;
    if SLOW_ROUND_TRIP <= round_trip {
        return Some(LinkFault::Slow { round_trip });
    }
    let late = round_trips
        .iter()
        .filter(|time| round_trip + LATE_BY <= **time)
        .count();
    (LATE_CALLS_MIN <= late).then_some(LinkFault::Unsteady {
        late,
        responses: round_trips.len(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    /// Each character is a second's call: timely (`.`), late (`~`) or missed (`x`).
    fn check(calls: &str) -> Option<LinkFault> {
        let mut now = Instant::now();
        let mut link = Link::default();
        for call in calls.chars() {
            now += SECOND;
            let round_trip = match call {
                '.' => Some(SECOND / 20),
                '~' => Some(SECOND / 2),
                _ => None,
            };
            link.observe(round_trip, now);
        }
        link.fault(now)
    }

    #[test]
    fn single_late_or_missed_calls_are_no_fault() {
        for calls in ["", "x", "..x..~..~..x"] {
            assert_eq!(check(calls), None, "{calls}");
        }
    }

    #[test]
    fn each_pattern_has_its_name() {
        use LinkFault::*;
        assert_eq!(
            check("..xxx"),
            Some(Silent {
                duration: 3 * SECOND
            })
        );
        assert_eq!(check("..xxx.."), Some(Interrupted { ago: 2 * SECOND }));
        assert_eq!(check("..xxx..xx"), Some(Flapping { gaps: 2 }));
        assert_eq!(
            check("..xxx..xxxxxxxxxx"),
            Some(Silent {
                duration: OUTAGE_AFTER
            })
        );
        assert_eq!(
            check("..~~~~~"),
            Some(Slow {
                round_trip: SECOND / 2
            })
        );
        assert_eq!(
            check(".~.~~.~."),
            Some(Unsteady {
                late: 4,
                responses: 8
            })
        );
    }

    #[test]
    fn only_a_silence_outlasts_the_window() {
        assert_eq!(check(&format!("xx.xx~~~~{}", ".".repeat(30))), None);
        assert_eq!(
            check(&format!(".{}", "x".repeat(99))),
            Some(LinkFault::Silent {
                duration: 99 * SECOND
            })
        );
    }
}
