//! Examples and exit codes that `--help` prints after the options.

pub(crate) const PREFLIGHT: &str = "\
Example:
  meridian preflight --address east:7233 --namespace orders --to east

Exit codes:
  0  GO: a switchover loses no writes
  1  NO GO, or the request failed
  3  GO WITH LOSS: a forced failover is possible, but may lose writes
  4  The server at --address is unreachable

Reference: docs/reference/failover.md";

pub(crate) const OVERVIEW: &str = "\
Examples:
  meridian status --address east:7233
  meridian status --watch

Exit codes:
  0  Every namespace has its configured protection
  1  One has less, a standby or service fails, no namespace exists, or the request failed
  4  The server at --address is unreachable

Guide: docs/guides/status.md";

pub(crate) const READINESS: &str = "\
Examples:
  meridian readiness --address east:7233

  # Wait until one namespace can switch over
  until meridian readiness --namespace orders; do sleep 1; done

Exit codes:
  0  Every replicated namespace has the verdict GO
  1  One has another verdict, none is replicated, or the request failed
  4  The server at --address is unreachable

Reference: docs/reference/failover.md";

pub(crate) const AUTO: &str = "\
Examples:
  meridian auto enable --namespace orders

  # Do not fail over during the next two hours
  meridian auto disable --namespace orders --until 2h

Exit codes:
  0  The change was made; for enable and status, every namespace shown is armed
  1  One is not armed, none has automatic failover, or the request failed
  4  The server at --address is unreachable

Guide: docs/guides/automatic-failover.md";

pub(crate) const SWITCHOVER: &str = "\
Examples:
  # Run the checks without changing anything
  meridian namespace switchover --namespace orders --to east --dry-run

  # Switch over, pausing writes for at most 2 seconds
  meridian namespace switchover --namespace orders --to east --max-pause 2s

Exit codes:
  0  The target is active, or the dry run passed
  1  A check or the request failed
  2  Rolled back; retry with a longer --max-pause
  3  The target could not be verified; see --accept-unknown
  4  A server is unreachable
  5  The change was made, but the target has not confirmed it

Runbook: docs/runbooks/switchover.md";

pub(crate) const MOVE: &str = "\
Examples:
  # List the steps, and what would break
  meridian namespace move --namespace orders --from-pair pair --to-pair pair-2 --dry-run

  # Move it, and undo that
  meridian namespace move --namespace orders --from-pair pair --to-pair pair-2 --keep-for 3d
  meridian namespace move --namespace orders --from-pair pair --to-pair pair-2 --back

  # Between clusters that you have connected by hand
  meridian namespace move --namespace orders --address west:7233 --to north,south

Exit codes:
  0  The namespace is protected in its new clusters, or the dry run found nothing to fix
  1  A check or a request failed, or the move made no progress for --timeout
  2  The switchover was rolled back three times
  4  A cluster is still unreachable after --timeout
  5  You have steps to do

Guide: docs/guides/move-a-namespace.md";

pub(crate) const BACKUP: &str = "\
Examples:
  meridian namespace backup enable --namespace orders --to s3://backups/orders --retention 7d
  meridian namespace backup verify --from s3://backups/orders --region eu-west-1
  meridian namespace backup erase --from s3://backups/orders --workflow-id order-17

Guide: docs/guides/back-up-a-namespace.md";

pub(crate) const RESTORE: &str = "\
Examples:
  # Undo the terminations and deletions since a time. Add --dry-run to list them first
  meridian namespace restore --into orders --at 2027-01-03T08:15:30Z --terminated-or-deleted

  # Show what a copy of the whole namespace would have for ten minutes ago
  meridian namespace restore --from s3://backups/orders --at 10m --dry-run

  meridian namespace restore --from s3://backups/orders --at 2027-01-03T08:15:30Z --as orders-restored

Exit codes:
  0  Every run was restored, or could be
  1  The request or the restore failed; repeat the command to continue
  3  Some runs may be missing or older than the time, or need a check; the output lists them
  4  The server at --address is unreachable

Runbook: docs/runbooks/wrong-deletion.md";

pub(crate) const EVACUATE: &str = "\
Examples:
  # Run every namespace's checks without changing anything
  meridian cluster evacuate --address west:7233 --to east --dry-run

  # Move all of west's namespaces, and keep the result
  meridian cluster evacuate --address east:7233 --from west --to east --output json

Exit codes (the highest one applies):
  0  Every namespace that is replicated to the target is active there, or its dry run passed
  1  A check or a request failed
  2  A switchover was rolled back; retry with a longer --max-pause
  3  The target could not be verified; see --accept-unknown
  4  A server is unreachable; the output says if the plan continues
  5  A change was made, but the target has not confirmed it; the evacuation was stopped

Runbook: docs/runbooks/switchover.md";

pub(crate) const PLAN: &str = "\
Point --address at the target cluster.

Examples:
  # Move everything to east, 50 namespaces at a time, and back
  meridian plan create leave-west --address east:7233 --to east --all --wave-size 50
  meridian plan run leave-west --address east:7233
  meridian plan undo leave-west --address east:7233

  # Move one tier, with forced failovers if its active cluster is down
  meridian plan create tier-1 --address east:7233 --to east --select tier=1 --force-if-down

Exit codes:
  0  The request succeeded; a plan that the command waited for is done
  1  The plan is invalid, the request failed, or the awaited plan was paused or aborted
  4  The server at --address is unreachable; a running plan continues when it is back

Reference: docs/reference/plans.md";

pub(crate) const MIGRATE: &str = "\
Examples:
  meridian migrate --from old:7233 --to new:7233 --all --dry-run
  meridian migrate --from old:7233 --to new:7233 -n orders --handover

Exit codes (the highest one applies):
  0  Every namespace is replicated or has moved, or the dry run found no blocker
  1  A setting is missing, something cannot move, or a request failed
  2  A handover was rolled back; retry with a longer --max-pause
  4  A server is unreachable
  5  A schedule is stopped until its last workflow closes; repeat the command

Guide: docs/guides/migrate-from-temporal.md";

pub(crate) const PAIR_INIT: &str = "\
Example:
  meridian pair init --site west=10.0.1.10 --site east=10.0.2.10 --namespace orders

Files:
  pair.toml      The description. Edit it, then run `meridian pair apply`
  NAME/          A cluster's configuration, certificate, start.sh and unit; or its values and secrets
  temporal.toml  An administrator's profile for each cluster, with the key
  operator/      The same certificate as files, for a browser
  client/        A certificate that may only read and write the namespace
  witness/       With --witness: its certificate, start.sh and unit; or its values and secret
  haproxy.cfg    With --balancer
  temporal/      With --from-temporal: Temporal's certificate and configuration keys
  ca/            The CAs
  state.json     What was last generated

Keep the whole directory secret, backed up and off the servers. Certificates expire after a year;
`meridian pair rotate` renews them.

Guides: docs/guides/production.md, docs/guides/kubernetes.md";

pub(crate) const PAIR_APPLY: &str = "\
Examples:
  meridian pair apply --dry-run
  meridian pair apply --dir pair

Exit codes:
  0  Every host uses the current files, and each described namespace has its protection
  1  The edit was refused, a request failed, or a namespace is not protected after --timeout
  4  A request still finds a cluster unavailable after --timeout
  5  You have steps to do, or a dry run has found a difference

Guide: docs/guides/maintain-a-pair.md";

pub(crate) const PAIR_ROTATE: &str = "\
Examples (do the printed steps after each command):
  # Renew all certificates
  meridian pair rotate

  # Replace the CAs and all certificates, in three phases
  meridian pair rotate --ca
  meridian pair rotate --clients-updated
  meridian pair rotate --clients-updated

  # Replace a key that was exposed
  meridian pair rotate --revoke west

Exit codes:
  1  The command failed
  5  You have steps to do. `meridian pair apply` exits with 0 once every host has its files

Guide: docs/guides/maintain-a-pair.md";

pub(crate) const PAIR_CONNECT: &str = "\
Example:
  meridian pair connect --config-file pair/temporal.toml --profile west --also-profile east

Exit codes:
  0  Both clusters report the verdict GO for the namespace
  1  The verdict is another one after --timeout, or a request failed
  4  A server is still unreachable after --timeout

Guide: docs/guides/connect-by-hand.md";

pub(crate) const FAILOVER: &str = "\
Examples (west is down, so --address is a frontend of east):
  # Print the expected loss without changing anything
  meridian namespace failover --address east:7233 --namespace orders --to east --dry-run

  # Fail over, whatever the loss
  meridian namespace failover --address east:7233 --namespace orders --to east

  # Refuse if east may be missing writes that are older than 5 minutes
  meridian namespace failover --address east:7233 --namespace orders --to east --accept-loss-window 5m

  # Refuse if more than 10 workflows are affected, or if the loss is unknown
  meridian namespace failover --address east:7233 --namespace orders --to east --accept-loss 10

Exit codes:
  0  The target is active, or the dry run measured the loss and was not refused
  1  A check or the request failed
  3  The loss is unknown, in a dry run or with --accept-loss; see --accept-unknown
  4  A server is unreachable
  5  The change was made, but the target has not confirmed it

Runbook: docs/runbooks/forced-failover.md";

pub(crate) const REJOIN: &str = "\
Example:
  meridian namespace rejoin --plan --namespace orders --address east:7233 --also west:7233

Runbook: docs/runbooks/rejoin.md";

pub(crate) const STATUS: &str = "\
Examples:
  # Show both directions and compare runs; west is the active cluster
  meridian replication status --address west:7233

  # Follow the lag during an outage
  meridian replication status --address east:7233 --watch

  # Show lag only, as JSON
  meridian replication status --address west:7233 --streams-only --output json

Exit codes:
  0  Every compared namespace is complete (lag, streams and pending verifications do not affect
     this; to wait until a namespace can move, use `meridian readiness`)
  1  A namespace is incomplete, differs or could not be compared; one of its clusters is down,
     or a cluster's database is stale
  4  The server at --address is unreachable

Runbook: docs/runbooks/replication-lag.md";

pub(crate) const VERIFY: &str = "\
Examples:
  # Show the stored results of all replicated namespaces
  meridian verify

  # Read every run of one namespace now
  meridian verify --namespace orders --full

  # Replace a damaged run in west with the copy in east
  meridian verify --address west:7233 --repair -n orders -w order-42 -r RUN_ID --from east --yes

Exit codes:
  0  Every direction is verified and its result is current, or the run was replaced
  1  Replicas differ, the request failed, or --repair was given without --yes
  3  No difference is known, but a result is pending, stale or unknown
  4  The server at --address is unreachable";

pub(crate) const REPLACED: &str = "\
Each cluster keeps the copies that it replaced, for the namespace's retention.

Examples:
  meridian replaced list --address east:7233 -n orders
  meridian replaced show --address east:7233 -n orders --id COPY_ID --output json
  meridian replaced restore --address east:7233 -n orders --id COPY_ID --yes

Guide: docs/guides/verify.md";

pub(crate) const LEDGER: &str = "\
Point --address at the target of the failover.

Examples:
  meridian ledger show --address east:7233 -n orders
  meridian ledger show --address east:7233 -n orders --request-id REQUEST_ID
  meridian ledger export --address east:7233 -n orders --operation OPERATION_ID
  meridian ledger branch --address east:7233 -n orders --workflow-id order-42

Reference: docs/reference/ledger.md";

pub(crate) const REPAIR: &str = "\
Examples:
  # Resend every run that east is missing
  meridian replication repair --namespace orders --to east

  # Resend one workflow
  meridian replication repair --namespace orders --workflow-id order-42

  # Resend the runs that match a visibility query
  meridian replication repair --namespace orders --query \"WorkflowType='Order'\"

Runbook: docs/runbooks/replication-lag.md";

pub(crate) const DLQ: &str = "\
Examples (each cluster has its own queues; select the cluster with --address):
  # List the queues, and the flags that select each one
  meridian dlq list

  # Show why tasks from west failed
  meridian dlq read --source-cluster west

  # Retry them after fixing the cause
  meridian dlq replay --source-cluster west

  # Delete timer tasks up to message 17
  meridian dlq purge --kind timer --last-message-id 17 --yes

Runbook: docs/runbooks/dead-letters.md";

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Debug, Parser)]
    struct Line {
        #[command(subcommand)]
        command: crate::Command,
    }

    #[test]
    fn every_example_parses() {
        for help in [
            SWITCHOVER,
            MOVE,
            EVACUATE,
            PLAN,
            FAILOVER,
            REJOIN,
            STATUS,
            VERIFY,
            REPLACED,
            LEDGER,
            REPAIR,
            DLQ,
            MIGRATE,
            PAIR_INIT,
            PAIR_APPLY,
            PAIR_ROTATE,
            PAIR_CONNECT,
        ] {
            let lines = help.lines().filter(|line| line.starts_with("  meridian "));
            let examples: Vec<&str> = lines.collect();
            assert!(!examples.is_empty(), "{help}");
            for example in examples {
                let parsed = Line::try_parse_from(example.split_whitespace());
                let parsed = parsed.map(|line| line.command);
                assert!(parsed.is_ok(), "{example}: {parsed:?}");
            }
        }
    }
}
