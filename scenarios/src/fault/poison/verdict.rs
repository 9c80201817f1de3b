//! Whether operators were told all that there is to tell of what was spoilt.

use super::{COPY, Done, EXPECTED, NAMED, ROW, RUN, Seen};

impl Seen {
    /// Everything that comes by itself after a while.
    pub(super) fn is_set_aside(&self) -> bool {
        let known = self.letters.iter().filter(|l| l.is_some()).count();
        known == EXPECTED.len()
            && self.crowd.0 == self.crowd.1
            && self.passed
            && self.counted.0 >= 4
            && self.counted.1 >= 1
            && self.counted == self.listed
    }
}

pub(super) fn judge(seen: &Seen) -> Done {
    let mut rules = Vec::new();
    for (n, (at, _, workflow)) in EXPECTED.iter().enumerate() {
        let letter = seen.letters.get(n).and_then(Option::as_ref);
        let text = match letter {
            Some(letter) => format!("{workflow} at the {at:?}: {}", letter.cause),
            None => format!("{workflow} is not in the DLQ at the {at:?}"),
        };
        rules.push((letter.is_some_and(|l| !l.cause.is_empty()), text));
    }
    let (told, crowd) = seen.crowd;
    rules.push((
        told == crowd,
        format!("{told} of {crowd} further workflows are in the DLQ"),
    ));
    rules.push((
        seen.listed.0 >= 4 && seen.listed.1 >= 1 && seen.counted == seen.listed,
        format!(
            "dead letters: {:?} listed, {:?} by metrics, at source and target",
            seen.listed, seen.counted
        ),
    ));
    rules.push((
        seen.passed,
        "the queue continues past the truncated row".to_owned(),
    ));
    // Of many, the first are named and the others counted.
    let lacking = crowd + 3;
    let counts_rest = |text: &str| {
        let mut rest = lacking.saturating_sub(*NAMED.end())..lacking;
        rest.any(|rest| text.contains(&format!(" and {rest} more")))
    };
    let names = |text: &str| match lacking <= *NAMED.start() {
        true => [ROW, RUN, COPY].iter().all(|id| text.contains(id)),
        false => text.contains(COPY) && counts_rest(text),
    };
    rules.push((
        !seen.status.success && seen.status.text.contains("INCOMPLETE") && names(&seen.status.text),
        "the status lists the runs that the target is missing".to_owned(),
    ));
    let switchover = &seen.switchover;
    rules.push((
        !switchover.success
            && switchover.text.contains("is incomplete")
            && !switchover.text.contains("writes are paused")
            && names(&switchover.text),
        "the switchover is refused before writes are paused, and lists the missing runs".to_owned(),
    ));
    let failover = &seen.failover;
    rules.push((
        // Its comparison has a time of its own, which a busy machine may exceed; that is told, and refused.
        !failover.success
            && failover.text.contains("--accept-loss is 0")
            && (names(&failover.text) || failover.text.contains("unknown: ")),
        "a failover with --accept-loss 0 is refused, and lists the missing runs or reports the \
         loss as unknown"
            .to_owned(),
    ));
    let held = rules.iter().all(|(held, _)| *held);
    let mut lines: Vec<String> = rules
        .iter()
        .map(|(held, text)| format!("{} {text}", if *held { "ok  " } else { "FAIL" }))
        .collect();
    if !held {
        for said in [&seen.status, &seen.switchover, &seen.failover] {
            lines.push(said.text.clone());
        }
    }
    lines.push(match held {
        true => "every unprocessable task is in the DLQ and is reported".to_owned(),
        false => "some unprocessable tasks are not in the DLQ or are not reported".to_owned(),
    });
    Done::Expected(held, lines.join("\n"))
}

#[cfg(test)]
mod tests {
    use super::{
        super::{Letter, Refused},
        *,
    };

    fn good() -> Seen {
        let refused = |text: &str| Refused {
            success: false,
            text: format!("{text} {ROW}, {RUN}, {COPY}"),
        };
        let letter = |workflow: &str| Letter {
            workflow_id: workflow.to_owned(),
            cause: "damaged".to_owned(),
        };
        Seen {
            letters: EXPECTED.iter().map(|(.., id)| Some(letter(id))).collect(),
            crowd: (2, 2),
            listed: (4, 1),
            counted: (4, 1),
            passed: true,
            status: refused("INCOMPLETE"),
            switchover: refused("east is incomplete:"),
            failover: refused("--accept-loss is 0"),
        }
    }

    fn holds(seen: &Seen) -> bool {
        matches!(judge(seen), Done::Expected(true, _))
    }

    #[test]
    fn each_thing_that_is_not_told_fails() {
        assert!(holds(&good()));
        let changes: [fn(&mut Seen); 14] = [
            |s| s.letters[0] = None,
            |s| s.letters[4] = None,
            |s| s.letters.clear(),
            |s| s.letters[1] = Some(Letter::default()),
            |s| s.listed = (0, 0),
            |s| s.counted = (3, 1),
            |s| s.crowd.0 = 1,
            |s| s.passed = false,
            |s| s.status.success = true,
            |s| s.status.text = s.status.text.replace(RUN, ""),
            |s| s.switchover.success = true,
            |s| s.switchover.text += "writes are paused",
            |s| s.failover.success = true,
            |s| s.failover.text = s.failover.text.replace(ROW, ""),
        ];
        for (n, change) in changes.into_iter().enumerate() {
            let mut seen = good();
            change(&mut seen);
            assert!(!holds(&seen), "change {n}");
        }
    }
}
