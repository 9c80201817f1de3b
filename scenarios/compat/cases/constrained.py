"""Settings that are constrained to one task queue or one namespace, and apply nowhere else."""

import time

from scenarios.compat.cases.activities import schedule
from scenarios.compat.steps import Steps, alone, case

SHORT_POLL_QUEUE = "short-polls"
SHORT_POLL_SECONDS = 4
RETRY_NAMESPACE = "compat-retry-defaults"
# Both servers start with these settings.
CONSTRAINED_SETTINGS = {
    "matching.longPollExpirationInterval": [
        {"value": f"{SHORT_POLL_SECONDS}s", "constraints": {"taskQueueName": SHORT_POLL_QUEUE}},
    ],
    "history.defaultActivityRetryPolicy": [
        {
            "value": {"InitialIntervalInSeconds": 3, "MaximumIntervalCoefficient": 10, "BackoffCoefficient": 1.5, "MaximumAttempts": 4},
            "constraints": {"namespace": RETRY_NAMESPACE},
        },
    ],
}


@case
async def constrained_poll_interval(t: Steps) -> None:
    ordinary = t.later("PollWorkflowTaskQueue", wait=70, taskQueue={"name": t.name})
    for rpc in ["PollWorkflowTaskQueue", "PollActivityTaskQueue"]:
        began = time.monotonic()
        await t.call(rpc, wait=70, taskQueue={"name": SHORT_POLL_QUEUE})
        # Without the setting, the poll lasts a minute. Temporal ends a poll slightly early.
        t.note("the poll lasted about the interval", SHORT_POLL_SECONDS / 2 < time.monotonic() - began < 20)
    t.note("the poll of another task queue has ended", ordinary.done())
    await t.start()
    await ordinary


@case
@alone
async def constrained_activity_retry_policy(t: Steps) -> None:
    await t.call("RegisterNamespace", quiet=True, namespace=RETRY_NAMESPACE, workflowExecutionRetentionPeriod="86400s")
    await t.wait_for(lambda _: True, "CountWorkflowExecutions", namespace=RETRY_NAMESPACE)
    for namespace in [t.namespace, RETRY_NAMESPACE]:
        t.namespace = namespace
        await t.start()
        await t.turn(
            schedule(t, "no policy"),
            schedule(t, "interval", retryPolicy={"initialInterval": "5s"}),
            schedule(t, "attempts", retryPolicy={"maximumAttempts": 2}),
        )
        await t.history()
        await t.terminate()
