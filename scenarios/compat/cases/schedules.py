"""Schedules: what they answer when they are made, changed, listed and due."""

import asyncio

from scenarios.compat.steps import alone, application_failure, case, command, complete, fields, payload, payloads

NEVER = {"calendar": [], "interval": [{"interval": "360000s"}]}


def schedule(t, spec=None, name=None, **more) -> dict:
    action = {"startWorkflow": {
        "workflowId": t.name + "-run", "workflowType": {"name": "Scheduled"}, "taskQueue": {"name": t.name}, "input": payloads("in"),
        "memo": fields(note="memo"), "searchAttributes": {"indexedFields": {"Word": payload("blue")}}, "workflowRunTimeout": "90s",
        "userMetadata": {"summary": payload("short")}, "header": fields(h="h"), "retryPolicy": {"maximumAttempts": 1},
    }}
    return {"scheduleId": name or t.name, "schedule": {"spec": spec or NEVER, "action": action, **more}, "requestId": "r"}


async def info_when(t, condition) -> dict:
    """What the case's schedule tells of itself once the condition holds of that. It is not recorded."""
    while not condition(info := (await t.call("DescribeSchedule", quiet=True, scheduleId=t.name))["info"]):
        await asyncio.sleep(0.1)
    return info


@case
async def schedule_from_start_to_end(t):
    await t.call("CreateSchedule", **schedule(t, policies={"overlapPolicy": "SCHEDULE_OVERLAP_POLICY_BUFFER_ONE"}, state={"notes": "note"}), memo=fields(m="m"), searchAttributes={"indexedFields": {"Number": payload(5)}})
    await t.call("CreateSchedule", **schedule(t))
    await t.call("CreateSchedule", **{**schedule(t), "requestId": "other"})
    about = {"scheduleId": t.name}
    await t.call("DescribeSchedule", **about)
    await t.call("PatchSchedule", **about, patch={"triggerImmediately": {}})
    task = await t.task()
    await t.until(lambda answer: answer["info"].get("runningWorkflows"), "DescribeSchedule", **about)
    await t.done(task, complete("out"))
    await t.until(lambda answer: not answer["info"].get("runningWorkflows"), "DescribeSchedule", **about)
    await t.call("PatchSchedule", **about, patch={"pause": "wait"})
    await t.until(lambda answer: answer["schedule"]["state"].get("paused"), "DescribeSchedule", **about)
    await t.until(lambda answer: answer.get("schedules") and answer["schedules"][0]["info"].get("paused"), "ListSchedules", query="Number = 5")
    await t.call("PatchSchedule", **about, patch={"unpause": "go"})
    await t.until(lambda answer: not answer["schedule"]["state"].get("paused"), "DescribeSchedule", **about)
    await t.call("UpdateSchedule", **about, schedule=schedule(t, spec={"cronString": ["0 12 * * MON-FRI"]}, policies={"catchupWindow": "5s"})["schedule"])
    await t.until(lambda answer: "structuredCalendar" in answer["schedule"]["spec"], "DescribeSchedule", **about)
    await t.call("ListScheduleMatchingTimes", **about, startTime="2020-01-01T00:00:00Z", endTime="2020-01-07T00:00:00Z")
    await t.call("CountSchedules", query="Number = 5")
    await t.call("DeleteSchedule", **about)
    await t.until_refused("DescribeSchedule", **about)
    for rpc in ["DescribeSchedule", "DeleteSchedule", "PatchSchedule", "UpdateSchedule", "ListScheduleMatchingTimes"]:
        more = {"PatchSchedule": {"patch": {"pause": "x"}}, "UpdateSchedule": {"schedule": schedule(t)["schedule"]}}.get(rpc, {})
        if rpc == "ListScheduleMatchingTimes":
            more = {"startTime": "2020-01-01T00:00:00Z", "endTime": "2020-01-07T00:00:00Z"}
        await t.call(rpc, scheduleId="nobody", **more)
        await t.call(rpc, scheduleId="", **more)


@case
async def scheduled_workflow(t):
    await t.call("CreateSchedule", **schedule(t), initialPatch={"triggerImmediately": {"overlapPolicy": "SCHEDULE_OVERLAP_POLICY_ALLOW_ALL"}})
    task = await t.task()
    await t.done(task, command("FailWorkflowExecution", failure=application_failure("planned")))
    found = task["workflowExecution"]
    await t.history(found["workflowId"], found["runId"])
    await t.describe(found["workflowId"], found["runId"])
    await t.call("DeleteSchedule", scheduleId=t.name)


@case
@alone
async def schedule_specs(t):
    for number, spec in enumerate([
        {}, {"calendar": [{"hour": "9-17/2", "dayOfWeek": "Mon,Fri", "comment": "c"}]}, {"cronString": ["@daily", "15 3 1 */2 *  # comment"]},
        {"cronString": ["TZ=Europe/Berlin 0 9 * * *"]}, {"interval": [{"interval": "3600s", "phase": "300s"}]},
        {"cronString": ["@every 1h/10m"]}, {"structuredCalendar": [{"hour": [{"start": 3}]}], "jitter": "5s", "timezoneName": "Asia/Tokyo"},
        {"structuredCalendar": [{"hour": [{"start": 3, "end": 30}]}]}, {"calendar": [{"hour": "25"}]}, {"cronString": ["x"]},
        {"interval": [{"interval": "0s"}]}, {"interval": [{"interval": "5s", "phase": "9s"}]}, {"interval": [{"interval": "-5s"}]},
        {"timezoneName": "Nowhere/City"}, {"startTime": "2030-01-01T00:00:00Z", "endTime": "2031-01-01T00:00:00Z", "interval": [{"interval": "864000s"}]},
        {"excludeCalendar": [{"hour": "x"}]}, {"cronString": ["* * * * * * * *"]}, {"calendar": [{"year": "2040", "month": "jan", "dayOfMonth": "31"}]},
    ]):
        name = f"{t.name}-{number}"
        if await t.call("CreateSchedule", **schedule(t, spec, name, state={"paused": True})):
            await t.call("DescribeSchedule", scheduleId=name)


@case
async def schedules_that_are_refused(t):
    right = schedule(t)
    for wrong in [
        {"scheduleId": ""}, {"scheduleId": "x" * 1001}, {"schedule": {}}, {"schedule": {"spec": NEVER}}, {"schedule": {"action": right["schedule"]["action"]}},
        {"schedule": {"spec": NEVER, "action": {"startWorkflow": {}}}}, {"schedule": {"spec": NEVER, "action": {"startWorkflow": {"workflowId": "w", "workflowType": {"name": "x"}}}}},
        {"schedule": {"spec": NEVER, "action": {"startWorkflow": {**right["schedule"]["action"]["startWorkflow"], "cronSchedule": "* * * * *"}}}},
        {"schedule": {"spec": NEVER, "action": {"startWorkflow": {**right["schedule"]["action"]["startWorkflow"], "workflowIdReusePolicy": "WORKFLOW_ID_REUSE_POLICY_REJECT_DUPLICATE"}}}},
        {"schedule": {"spec": NEVER, "action": {"startWorkflow": {**right["schedule"]["action"]["startWorkflow"], "workflowRunTimeout": "-1s"}}}},
        {"schedule": {"spec": NEVER, "action": {"startWorkflow": {**right["schedule"]["action"]["startWorkflow"], "searchAttributes": {"indexedFields": {"Unheard": payload(1)}}}}}},
        {"searchAttributes": {"indexedFields": {"Unheard": payload(1)}}}, {"namespace": "nowhere"}, {"requestId": "x" * 1001},
    ]:
        await t.call("CreateSchedule", **{**right, **wrong})
    await t.call("ListSchedules", query="Unheard = 1")
    await t.call("ListSchedules", query="ScheduleId = 'unknown'")


@case
async def scheduled_chain_is_one_action(t):
    retried = schedule(t)
    retried["schedule"]["action"]["startWorkflow"]["retryPolicy"] = {"maximumAttempts": 2, "initialInterval": "0.1s"}
    await t.call("CreateSchedule", **retried, initialPatch={"triggerImmediately": {}})
    fail = command("FailWorkflowExecution", failure=application_failure("planned"))
    await t.done(await t.task(quiet=True), fail)
    task = await t.task(quiet=True)
    await t.call("PatchSchedule", scheduleId=t.name, patch={"triggerImmediately": {"overlapPolicy": "SCHEDULE_OVERLAP_POLICY_BUFFER_ONE"}})
    await info_when(t, lambda info: info.get("bufferSize"))
    await t.done(task, fail)
    task = await t.task(quiet=True)
    t.note("the failure before", task["history"]["events"][0]["workflowExecutionStartedEventAttributes"]["continuedFailure"]["message"])
    await t.done(task, command("ContinueAsNewWorkflowExecution"))
    await t.done(await t.task(quiet=True), complete())
    info = await info_when(t, lambda info: int(info["actionCount"]) == 2 and not info.get("runningWorkflows"))
    t.note("how actions ended", [action["startWorkflowStatus"] for action in info["recentActions"]])


@case
async def schedules_in_pages(t):
    t.namespace = await t.another_namespace()
    spent = {"limitedActions": True, "remainingActions": 0}
    for name in [t.name, "b", "c"]:
        request = schedule(t, {"interval": [{"interval": "3600s"}]}, name, state=spent)
        del request["schedule"]["action"]["startWorkflow"]["searchAttributes"]
        await t.call("CreateSchedule", **request)
    await t.until(lambda answer: int(answer.get("count", 0)) == 3, "CountSchedules", seconds=40)
    first = await t.call("ListSchedules", quiet=True, maximumPageSize=2)
    last = await t.call("ListSchedules", quiet=True, maximumPageSize=2, nextPageToken=first["nextPageToken"])
    t.note("pages", [len(first["schedules"]), sorted(each["scheduleId"] for each in first["schedules"] + last["schedules"])])
    for query in ["= 'b'", "!= 'b'", "IN ('b', 'c')", "NOT IN ('b', 'c')", "STARTS_WITH 'sch'", "NOT STARTS_WITH 'sch'", "IS NOT NULL"]:
        await t.call("CountSchedules", query="ScheduleId " + query)
    # What is asked for is done although no actions are left.
    together = {"overlapPolicy": "SCHEDULE_OVERLAP_POLICY_ALLOW_ALL"}
    hours = {"startTime": "2020-01-01T00:30:00Z", "endTime": "2020-01-01T06:30:00Z", **together}
    await t.call("PatchSchedule", scheduleId=t.name, patch={"triggerImmediately": together, "backfillRequest": [hours]})
    await info_when(t, lambda info: int(info.get("actionCount", 0)) == 7)
    while True:
        listed = await t.call("ListSchedules", quiet=True, query=f"ScheduleId = '{t.name}'")
        if (recent := len(listed["schedules"][0]["info"].get("recentActions", []))) >= 5:
            return t.note("recent actions in lists", recent)
        await asyncio.sleep(0.2)


@case
async def schedule_updates_that_are_refused(t):
    await t.call("CreateSchedule", **schedule(t))
    right = schedule(t)["schedule"]
    for more in [{"taskQueue": {"name": "temporal-sys-per-ns-tq"}}, {"input": payloads("x" * (2 << 20))}]:
        wrong = {**right, "action": {"startWorkflow": {**right["action"]["startWorkflow"], **more}}}
        await t.call("UpdateSchedule", scheduleId=t.name, schedule=wrong)
        await t.call("CreateSchedule", scheduleId=t.name + "-2", schedule=wrong, requestId="r")
    await t.call("UpdateSchedule", scheduleId=t.name, schedule=right, requestId="x" * 1001)
    await t.call("DeleteSchedule", scheduleId=t.name)
    await t.until_refused("DescribeSchedule", scheduleId=t.name)
    await t.call("UpdateSchedule", scheduleId=t.name, schedule=right)
    await t.call("PatchSchedule", scheduleId=t.name, patch={"pause": "x"})
    await t.call("ListScheduleMatchingTimes", scheduleId=t.name, startTime="2020-01-01T00:00:00Z", endTime="2020-01-07T00:00:00Z")
