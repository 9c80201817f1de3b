"""What lets one release follow another: drainage, idle task queues, and room for new versions."""

from scenarios.compat.cases.versioning import (
    Json,
    deploy,
    name_target,
    set_current,
    task_queue_count,
    turn,
    version,
    worker,
)
from scenarios.compat.steps import Steps, case, command, payload


@case
async def release_drains_without_a_description(t: Steps) -> None:
    def status(answer: Json) -> str:
        latest = [entry.get("latestVersionSummary", {}) for entry in answer["workerDeployments"] if entry["name"] == t.name]
        return str(latest[0].get("status")) if latest else ""

    await deploy(t)
    await set_current(t, "b")
    await set_current(t, "a")
    answer = await t.until(lambda answer: status(answer).endswith("DRAINED"), "ListWorkerDeployments", seconds=60)
    t.record.pop()
    t.note("status", status(answer))


@case
async def release_drops_a_task_queue_once_it_is_idle(t: Steps) -> None:
    await deploy(t)
    while await task_queue_count(t, "a") < 2:
        await t.activity(quiet=True, wait=4, **worker(t, "a"))
    await t.start()
    await turn(t, "a", "PINNED", command(
        "ScheduleActivityTask", activityId="1", activityType={"name": "Hand"}, taskQueue={"name": t.name}, startToCloseTimeout="300s"))
    await t.activity(quiet=True, **worker(t, "a"))
    await t.call("SetWorkerDeploymentCurrentVersion", **version(t, "b"))
    await t.until(lambda answer: True, "SetWorkerDeploymentCurrentVersion", seconds=70, **version(t, "b"))
    name_target(t, "b")


@case
async def release_is_not_blocked_by_the_metadata_of_another_deployment(t: Steps) -> None:
    for name in [t.name, t.name + "-other"]:
        target = {"deploymentName": name, "buildId": "a"}
        while not await t.call("DescribeWorkerDeploymentVersion", quiet=True, deploymentVersion=target):
            options = {**target, "workerVersioningMode": "WORKER_VERSIONING_MODE_VERSIONED"}
            await t.task(name, quiet=True, wait=4, deploymentOptions=options)
        answer = await t.call(
            "UpdateWorkerDeploymentVersionMetadata", quiet=True, deploymentVersion=target, upsertEntries={"notes": payload("x" * 600_000)})
        t.note("stored", answer is not None)
