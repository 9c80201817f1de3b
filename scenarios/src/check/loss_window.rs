//! Every write that a standby is missing must lie in the loss window that it forecasts.

use super::{Checker, Judgement};
use crate::oracle::Call;

/// Checks the `missing` calls against a window that starts at `start_ms`.
pub(crate) fn lost_within_window(missing: &[Call], start_ms: u64) -> Judgement {
    let outside = missing.iter().filter(|call| call.at_ms < start_ms);
    Judgement::of(
        Checker::AcknowledgedWrites,
        "every missing write lies in the forecast window",
        outside.map(Call::describe).collect(),
        format!(
            "{} writes are missing, all since {start_ms} ms",
            missing.len()
        ),
        "missing writes were acknowledged before the window",
    )
}

#[cfg(test)]
mod tests {
    use super::{super::crafted::*, *};
    use crate::oracle::Op;

    #[test]
    fn a_write_before_the_window_fails() {
        let missing = [acknowledged(Op::Start, 20)];
        assert!(lost_within_window(&missing, 20).passed);
        assert!(!lost_within_window(&missing, 21).passed);
    }
}
