//! Decides whether the forecast loss of a forced failover is within the operator's limits. Pure.

use proto_failover::meridian::failover::v1::{LossForecast, Outcome, StartOperationRequest};
use proto_messages::time;
use proto_replication::meridian::replication::v1::Completeness;

use super::conclusion::Conclusion;

/// A loss that no limit forbids.
pub(crate) enum Loss {
    /// It was measured, or replication is synchronous, or the operator has accepted that it is unknown.
    Accepted,
    Unbounded,
}

pub(crate) fn check(
    request: &StartOperationRequest,
    forecast: &LossForecast,
) -> Result<Loss, Conclusion> {
    let target = &request.target_cluster;
    let Some(comparison) = &forecast.comparison else {
        return unknown(request, "the runs were not compared").map(|()| Loss::Accepted);
    };
    if comparison.old_copy {
        return refuse(comparison.unknown.clone());
    }
    if forecast.target_is_partial == Some(true) && !request.accept_partial {
        return refuse(format!(
            "{target} is a partial replica. The workflows it is missing make no progress until it \
             reaches a cluster that has them, and their workflow IDs can be reused meanwhile. Pass \
             --accept-partial to fail over anyway"
        ));
    }
    // A comparison that has a result is the better evidence.
    if comparison.failure().is_some() && forecast.claimed_guarantee().is_some() {
        return Ok(Loss::Accepted);
    }
    check_workflows(request, forecast, comparison)?;
    check_window(request, forecast)?;
    let is_bounded = comparison.failure().is_none() || request.accept_loss_window.is_some();
    Ok(match is_bounded || request.accept_unknown {
        true => Loss::Accepted,
        false => Loss::Unbounded,
    })
}

fn check_workflows(
    request: &StartOperationRequest,
    forecast: &LossForecast,
    comparison: &Completeness,
) -> Result<(), Conclusion> {
    let (Some(limit), target) = (request.accept_loss, &request.target_cluster) else {
        return Ok(());
    };
    let is_known = comparison.failure().is_none();
    let affected = |found: &Completeness| found.lacking_runs.saturating_add(found.buffered_runs);
    let mut lost = affected(comparison);
    if !is_known {
        // These lower bounds can count the same runs, so they are not added.
        let others = forecast
            .other_replicas
            .iter()
            .flat_map(|r| &r.missing_in_target);
        lost = others
            .map(affected)
            .fold(lost.max(forecast.unreplicated_run_count), i64::max);
    }
    if limit < lost {
        return refuse(format!(
            "{lost} workflows have changes that {target} is missing, and --accept-loss is {limit}. \
             Wait for replication, use a switchover, or raise --accept-loss"
        ));
    }
    if !is_known {
        let cause = format!(
            "cannot determine how many workflows have changes that {target} is missing ({}), and \
             --accept-loss is {limit}",
            comparison.unknown
        );
        return unknown(request, &cause);
    }
    if limit == 0 && 0 < comparison.dead_letters {
        return refuse(format!(
            "{} replication tasks are in the dead-letter queue of {target}, and --accept-loss is 0. \
             Replay them with `meridian dlq replay`, or raise --accept-loss",
            comparison.dead_letters
        ));
    }
    Ok(())
}

fn check_window(
    request: &StartOperationRequest,
    forecast: &LossForecast,
) -> Result<(), Conclusion> {
    let (Some(limit), target) = (&request.accept_loss_window, &request.target_cluster) else {
        return Ok(());
    };
    let Some(window) = &forecast.window else {
        let cause =
            format!("{target} has no valid watermark, so --accept-loss-window cannot be checked");
        return unknown(request, &cause);
    };
    let limit = time::duration_from_proto(Some(limit));
    let length = time::duration_from_proto(window.length.as_ref());
    if limit < length {
        return refuse(format!(
            "{target} may be missing the writes of the last {:.3} s, and --accept-loss-window is \
             {} s. The window grows while the active cluster is silent; raise the limit",
            length.as_secs_f64(),
            limit.as_secs_f64()
        ));
    }
    Ok(())
}

fn refuse<T>(detail: String) -> Result<T, Conclusion> {
    Err(Conclusion::new(Outcome::Refused, detail))
}

fn unknown(request: &StartOperationRequest, cause: &str) -> Result<(), Conclusion> {
    match request.accept_unknown {
        true => Ok(()),
        false => Err(Conclusion::new(
            Outcome::LossUnknown,
            format!("{cause}. Pass --accept-unknown to fail over anyway"),
        )),
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use Outcome::{LossUnknown, Ready, Refused};
    use proto_failover::meridian::failover::v1::{LossWindow, OtherReplica};

    use super::*;

    fn outcome(
        forecast: &LossForecast,
        options: impl FnOnce(&mut StartOperationRequest),
    ) -> Outcome {
        let mut request = StartOperationRequest::default();
        options(&mut request);
        match check(&request, forecast) {
            Err(refusal) => refusal.outcome,
            Ok(Loss::Unbounded) if request.dry_run => LossUnknown,
            Ok(_) => Ready,
        }
    }

    fn compared(change: impl FnOnce(&mut Completeness)) -> LossForecast {
        let mut forecast = LossForecast::default();
        change(forecast.comparison.insert(Completeness::default()));
        forecast
    }

    #[test]
    fn a_measured_loss_includes_buffered_events_and_dead_letters() {
        let forecast = compared(|c| (c.lacking_runs, c.buffered_runs) = (2, 1));
        assert_eq!(outcome(&forecast, |_| {}), Ready);
        assert_eq!(outcome(&forecast, |r| r.accept_loss = Some(3)), Ready);
        assert_eq!(outcome(&forecast, |r| r.accept_loss = Some(2)), Refused);
        let forecast = compared(|c| c.dead_letters = 1);
        assert_eq!(outcome(&forecast, |r| r.accept_loss = Some(0)), Refused);
    }

    #[test]
    fn accepting_an_unknown_loss_does_not_accept_a_known_one() {
        let mut forecast = compared(|c| c.unknown = "down".into());
        let accept =
            |r: &mut StartOperationRequest| (r.accept_loss, r.accept_unknown) = (Some(1), true);
        assert_eq!(outcome(&forecast, |_| {}), Ready);
        assert_eq!(outcome(&forecast, |r| r.dry_run = true), LossUnknown);
        assert_eq!(outcome(&forecast, |r| r.accept_loss = Some(9)), LossUnknown);
        assert_eq!(outcome(&forecast, accept), Ready);
        forecast.other_replicas.push(OtherReplica {
            missing_in_target: compared(|c| c.lacking_runs = 2).comparison,
            ..Default::default()
        });
        assert_eq!(outcome(&forecast, accept), Refused);
        assert_eq!(outcome(&compared(|c| c.old_copy = true), accept), Refused);
    }

    #[test]
    fn the_window_limit_needs_a_window_that_fits() {
        let ms = |ms| Some(time::duration_to_proto(Duration::from_millis(ms)));
        let mut forecast = compared(|c| c.unknown = "down".into());
        assert_eq!(
            outcome(&forecast, |r| r.accept_loss_window = ms(500)),
            LossUnknown
        );
        forecast.window = Some(LossWindow {
            length: ms(500),
            ..Default::default()
        });
        assert_eq!(
            outcome(&forecast, |r| r.accept_loss_window = ms(500)),
            Ready
        );
        assert_eq!(
            outcome(&forecast, |r| r.accept_loss_window = ms(499)),
            Refused
        );
    }
}
