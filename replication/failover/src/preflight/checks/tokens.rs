//! Checks that the target accepts the tokens with which workers poll the active cluster.

use std::collections::BTreeSet;

use proto_failover::meridian::failover::v1::{AcceptedTokens, TokenIssuer};

use crate::preflight::{evidence::Evidence, finding::Finding};

/// What the target is missing for one token, from the most to the least.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Acceptance {
    NoIssuer,
    NoKey,
    NoAudience,
    /// Another rule may still match, but the claims of tokens are not sent between clusters.
    NoEqualRule,
    Accepted,
}

/// Returns `None` unless a worker is known to use a token.
pub(super) fn check(evidence: &Evidence) -> Option<Finding> {
    let queues = &evidence.source.facts.as_ref().ok()?.task_queues;
    let used = Vec::from_iter(queues.iter().filter_map(|queue| queue.token.as_ref()));
    if used.is_empty() {
        return None;
    }
    let target = &evidence.target;
    let accepted = match target.need(&target.facts) {
        Ok(facts) => facts.accepted_tokens.as_ref(),
        Err(finding) => return Some(finding),
    };
    Some(compare(&used, accepted, target.name.as_str()))
}

fn compare(used: &[&TokenIssuer], accepted: Option<&AcceptedTokens>, target: &str) -> Finding {
    let names = BTreeSet::from_iter(used.iter().map(|token| token.name.as_str()));
    let names = Vec::from_iter(names).join(", ");
    let Some(accepted) = accepted else {
        return Finding::unknown(
            format!("workers use tokens of {names}, and {target} does not report its issuers"),
            format!("Check that {target} accepts these tokens"),
        );
    };
    if accepted.is_unchecked {
        return Finding::pass(format!("{target} does not check tokens"));
    }
    let judged = used.iter().map(|token| {
        let of_issuers = accepted.issuers.iter().map(|it| acceptance(token, it));
        (of_issuers.max().unwrap_or(Acceptance::NoIssuer), token)
    });
    let Some((worst, token)) = judged.min_by_key(|(acceptance, _)| *acceptance) else {
        return Finding::pass("no worker uses a token");
    };
    let missing = match worst {
        Acceptance::Accepted => {
            return Finding::pass(format!("{target} accepts the workers' tokens of {names}"));
        }
        Acceptance::NoIssuer => format!("their issuer {}", token.issuer),
        Acceptance::NoKey => format!("their signing key {}", token.key_ids.join(", ")),
        Acceptance::NoAudience => format!("their audience {}", token.audiences.join(", ")),
        Acceptance::NoEqualRule => format!("their rule `{}`", token.worker_rules.join("` or `")),
    };
    Finding::fail(
        format!(
            "workers use tokens of {}, and {target} does not have {missing}",
            token.name
        ),
        format!(
            "Give {target} the same entry in global.authorization.issuers, and let it reach the issuer's keys"
        ),
    )
}

fn acceptance(token: &TokenIssuer, configured: &TokenIssuer) -> Acceptance {
    let share = |a: &[String], b: &[String]| a.iter().any(|item| b.contains(item));
    if !configured.issuer.is_empty() && configured.issuer != token.issuer {
        Acceptance::NoIssuer
    } else if !share(&token.key_ids, &configured.key_ids) {
        Acceptance::NoKey
    } else if !configured.audiences.is_empty() && !share(&token.audiences, &configured.audiences) {
        Acceptance::NoAudience
    } else if !token.worker_rules.is_empty()
        && !share(&token.worker_rules, &configured.worker_rules)
    {
        // A token without a rule was let in by an external authorizer.
        Acceptance::NoEqualRule
    } else {
        Acceptance::Accepted
    }
}

#[cfg(test)]
mod tests {
    use proto_failover::meridian::failover::v1::Severity;

    use super::*;

    #[test]
    fn the_finding_names_what_the_closest_issuer_is_missing() {
        let used = TokenIssuer {
            name: "west".into(),
            issuer: "k8s".into(),
            audiences: vec!["api".into(), "meridian".into()],
            key_ids: vec!["1".into()],
            worker_rules: vec!["sub: shop".into()],
            ..Default::default()
        };
        let namesake = TokenIssuer {
            key_ids: vec!["2".into()],
            ..used.clone()
        };
        type Change = fn(&mut TokenIssuer);
        let cases: [(Change, &str); 6] = [
            (|it| it.name = "other".into(), "east accepts"),
            (
                |it| (it.issuer, it.audiences) = Default::default(),
                "east accepts",
            ),
            (|it| it.issuer = "other".into(), "their signing key 1"),
            (|it| it.key_ids.clear(), "their signing key 1"),
            (
                |it| it.audiences = vec!["other".into()],
                "their audience api, meridian",
            ),
            (|it| it.worker_rules.clear(), "their rule `sub: shop`"),
        ];
        for (change, expected) in cases {
            let mut configured = used.clone();
            change(&mut configured);
            let accepted = AcceptedTokens {
                is_unchecked: false,
                issuers: vec![namesake.clone(), configured],
            };
            let result =
                compare(&[&used], Some(&accepted), "east").into_result("", Severity::Warning);
            assert!(result.detail.contains(expected), "{}", result.detail);
        }
    }
}
