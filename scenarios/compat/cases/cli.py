"""The commands of the `temporal` program, with what they print as text and as JSON."""

import asyncio
import json
import os
import re
import shlex
import shutil

from temporalio.worker import Worker

from scenarios.compat.cases.sdk import WORKER_OPTIONS, is_idle, w
from scenarios.compat.steps import alone, case

PROGRAM = os.environ.get("TEMPORAL_CLI") or shutil.which("temporal")
# Lines that tell sizes, or what `intended.toml` has a reason for where it is told as JSON.
SKIPPED = re.compile(r"^\s*(HistorySize|StateTransitionCount|SearchAttributes\s+map)")
# Ends a command that the CLI itself must reject.
EXPECTS_USAGE = " # prints the usage"
# A row of task queue statistics ends with three measured rates.
RATES = re.compile(r"^( *UNVERSIONED +\w+ +\d+ +<span>)( +\S+){3} *$", re.M)
ADDRESS = re.compile(r"127\.0\.0\.1:\d{4,5}")
AGO = re.compile(r"\b(\d+ (second|minute|hour|day)s? (ago|from now)|now)\b|\b(\d+h)?(\d+m)?\d+(\.\d+)?(s|ms|µs)\b")

WORKFLOWS = """
workflow start --type Basket --task-queue {q} -w {q} --memo 'note="m"' --search-attribute 'Word="blue"' --static-summary s --priority-key 2
workflow start --type Basket --task-queue {q} -w {q} --fail-existing
workflow start --type Basket --task-queue {q} -w {q}-dup --id-conflict-policy Nonsense # prints the usage
workflow signal -w {q} --name add --input '"apple"'
workflow query -w {q} --name content
workflow query -w {q} --name broken
workflow query -w {q} --name nothing
workflow stack -w {q}
workflow metadata -w {q}
workflow update execute -w {q} --name put --input '"pear"' --update-id one
workflow update execute -w {q} --name put --input '""' --update-id two
workflow update start -w {q} --name put --input '"plum"' --wait-for-stage accepted --update-id three
workflow update result -w {q} --update-id three
workflow update describe -w {q} --update-id three
workflow update result -w {q} --update-id unknown
workflow describe -w {q}
workflow describe -w {q} --reset-points
workflow describe -w {q} --raw
workflow show -w {q}
workflow show -w {q} --reverse
workflow pause -w {q} --reason why
workflow unpause -w {q} --reason why
workflow reset -w {q} --event-id 4 --reason why
workflow reset -w {q} --type FirstWorkflowTask --reason why
workflow reset -w {q} --type LastWorkflowTask --reason why --reapply-exclude Signal
workflow reset -w {q} --event-id 999 --reason why
workflow signal -w {q} --name finish
workflow result -w {q}
workflow show -w {q} --follow
workflow signal -w {q} --name finish
"""

ENDS = """
workflow execute --type Hello --task-queue {q} -w {q}-hello --input '"you"'
workflow execute --type Fails --task-queue {q} -w {q}-fails
workflow result -w {q}-fails
workflow describe -w {q}-fails
workflow trace -w {q}-fails
workflow signal-with-start --type Basket --task-queue {q} -w {q}-s --signal-name add --signal-input '"x"'
workflow execute-update-with-start --type Basket --task-queue {q} -w {q}-s --id-conflict-policy UseExisting --update-name put --update-input '"y"' --update-id u
workflow start-update-with-start --type Basket --task-queue {q} -w {q}-s --id-conflict-policy UseExisting --update-name put --update-input '"z"' --update-id v --update-wait-for-stage accepted
workflow cancel -w {q}-s
workflow result -w {q}-s
workflow start --type Sleeper --input 600 --task-queue {q} -w {q}-t
workflow terminate -w {q}-t --reason why
workflow result -w {q}-t
workflow update-options -w {q}-t --versioning-override-behavior auto_upgrade
workflow start --type Sleeper --input 600 --task-queue {q} -w {q}-v
workflow update-options -w {q}-v --versioning-override-behavior auto_upgrade
workflow delete -w {q}-v
"""

LOOKS = """
workflow execute --type Hello --task-queue {q} -w {q}-hello --input '"you"'
workflow terminate -w nobody
workflow cancel -w nobody
workflow delete -w nobody
workflow describe -w nobody
workflow show -w nobody
workflow list --query "WorkflowId = '{q}-hello'"
workflow list --query "WorkflowId = '{q}-hello'" --limit 1
workflow list --archived
workflow list --query "Nonsense"
workflow count --query "WorkflowId STARTS_WITH '{q}-f'"
workflow count --query "WorkflowId STARTS_WITH '{q}-f' GROUP BY ExecutionStatus"
task-queue describe --task-queue {q}
task-queue describe --task-queue {q} --legacy-mode
task-queue describe --task-queue {q} --report-config
task-queue list-partition --task-queue {q}
"""

SCHEDULES = """
schedule create -s {q} --type Hello --task-queue {q} -w {q} --interval 5000h --input '"s"' --notes n --schedule-memo m=1 --schedule-search-attribute 'Word="cli"'
schedule create -s {q} --type Hello --task-queue {q} -w {q} --interval 5000h
schedule create -s {q}-2 --type Hello --task-queue {q} -w {q} --cron "0 12 * * MON" --calendar '{{"hour":"3","dayOfMonth":"1"}}' --time-zone Europe/Berlin --paused --overlap-policy BufferAll --catchup-window 1h --pause-on-failure --remaining-actions 5 --jitter 3s
schedule create -s {q}-3 --type Hello --task-queue {q} -w {q} --cron nonsense
schedule describe -s {q}
schedule describe -s {q}-2
schedule toggle -s {q} --pause --reason wait
schedule toggle -s {q} --unpause --reason go
schedule trigger -s {q}
schedule backfill -s {q} --start-time 2020-01-01T00:00:00Z --end-time 2020-01-01T01:00:00Z
schedule update -s {q} --type Hello --task-queue {q} -w {q} --interval 6000h
schedule list --query "ScheduleId = '{q}-2'"
schedule list --long --query "ScheduleId = '{q}-2'"
schedule list --really-long --query "ScheduleId = '{q}-2'"
schedule delete -s {q}
schedule delete -s {q}-2
schedule describe -s nobody
schedule toggle -s nobody --pause --reason wait
schedule delete -s nobody
"""

OPERATING = """
operator cluster health
operator cluster system
operator cluster describe
operator cluster list
operator cluster remove --name mars
operator cluster upsert --frontend-address 127.0.0.1:1
operator namespace create -n {n}-cli --description d --email o@example.org --retention 3d --data k=v
operator namespace create -n {n}-cli
operator namespace describe -n {n}-cli
operator namespace update -n {n}-cli --description e --retention 4d
operator namespace update -n {n}-cli --active-cluster mars
operator namespace describe -n {n}-cli
operator namespace describe -n nowhere
operator search-attribute create -n {n}-cli --name CliWord --type Keyword
operator search-attribute create -n {n}-cli --name CliWord --type Keyword
operator search-attribute create -n {n}-cli --name CliWord --type Text
operator search-attribute list -n {n}-cli
operator search-attribute remove -n {n}-cli --name CliWord --yes
operator search-attribute remove -n {n}-cli --name CliWord --yes
activity complete --activity-id a -w nobody --result 1
activity fail --activity-id a -w nobody --reason r
activity pause --activity-id a -w nobody
activity unpause --activity-id a -w nobody
activity reset --activity-id a -w nobody
activity update-options --activity-id a -w nobody --start-to-close-timeout 5s
"""

ACTIVITIES = """
workflow start --type CompletedElsewhere --task-queue {q} -w {q}
workflow describe -w {q}
activity pause --activity-id by-hand -w {q} --reason r
activity update-options --activity-id by-hand -w {q} --start-to-close-timeout 50s --retry-maximum-attempts 7
activity reset --activity-id by-hand -w {q}
activity unpause --activity-id by-hand -w {q}
workflow describe -w {q}
activity complete --activity-id by-hand -w {q} --result '"by hand"'
workflow result -w {q}
workflow start --type CompletedElsewhere --task-queue {q} -w {q}-2
workflow query -w {q}-2 --name nothing
activity fail --activity-id by-hand -w {q}-2 --reason r --detail '"d"'
"""


async def play(t, commands: str) -> None:
    if PROGRAM is None:
        raise FileNotFoundError("the `temporal` CLI is neither on the path nor in TEMPORAL_CLI")
    async with Worker(t.client, task_queue=t.name, workflows=w.ALL_WORKFLOWS, activities=w.ALL_ACTIVITIES, **WORKER_OPTIONS):
        for line in commands.strip().format(q=t.name, n=t.namespace).splitlines():
            if line.startswith("task-queue describe"):
                await _wait_for_empty_backlog(t)
            await _say(t, line, "text")
            reads = re.match(r"(workflow (describe|show|list|count|result|query|trace|update describe)|task-queue|schedule (desc|list)|operator \w+ \w*(desc|list|sys))", line)
            if reads and "--archived" not in line:
                await _say(t, line, "json")
            if not reads and t.record[-1].get("exit") == 0:
                await _wait_for_effect(t, line)


async def _wait_for_empty_backlog(t) -> None:
    """Temporal counts a task in the backlog for a moment after it has dispatched the task."""
    request = {"taskQueue": {"name": t.name}, "reportStats": True}
    await t.wait_for(lambda answer: "approximateBacklogCount" not in answer["stats"], "DescribeTaskQueue", **request)


async def _wait_for_effect(t, line: str) -> None:
    """Waits until the worker and visibility have caught up with a command that succeeded."""
    if found := re.match(r"(workflow|activity) (?!delete|pause).*-w (\S+)", line):
        await t.wait_for(is_idle, "DescribeWorkflowExecution", **t.execution(found[2]))
    if found := re.match(r"workflow execute .*-w (\S+)", line):
        query = f"WorkflowId = '{found[1]}' AND CloseTime IS NOT NULL"
        await t.wait_for(lambda answer: answer.get("count"), "CountWorkflowExecutions", query=query)
    if found := re.match(r"schedule create -s (\S+)", line):
        await t.wait_for(lambda answer: answer.get("schedules"), "ListSchedules", query=f"ScheduleId = '{found[1]}'")
    if found := re.match(r"operator namespace create -n (\S+)", line):
        await t.wait_for(lambda answer: True, "CountWorkflowExecutions", namespace=found[1])
    if found := re.match(r"operator search-attribute create -n (\S+) --name (\S+)", line):
        await t.wait_for(lambda answer: True, "CountWorkflowExecutions", namespace=found[1], query=f"{found[2]} IS NULL")


def check_usage(line: str, printed: str) -> None:
    """A command that prints the usage has not reached the server, so equal results prove nothing."""
    has_usage = re.search(r"^Usage:", printed, re.M) is not None
    if has_usage and not line.endswith(EXPECTS_USAGE):
        raise AssertionError(f"the CLI printed its usage for `temporal {line}`")
    if not has_usage and line.endswith(EXPECTS_USAGE):
        raise AssertionError(f"the CLI did not print its usage for `temporal {line}`")


async def _say(t, line: str, output: str) -> None:
    step = {"call": f"temporal {line} -o {output}".replace(t.namespace, "<namespace>")}
    t.record.append(step)
    arguments = [*shlex.split(line.removesuffix(EXPECTS_USAGE)), "-o", output, "--color", "never", "--address", t.address]
    if " -n " not in line:
        arguments += ["-n", t.namespace]
    process = await asyncio.create_subprocess_exec(
        PROGRAM, *arguments, stdin=asyncio.subprocess.DEVNULL, stdout=asyncio.subprocess.PIPE, stderr=asyncio.subprocess.PIPE)
    try:
        out, err = await asyncio.wait_for(process.communicate(), 20)
    except TimeoutError:
        process.kill()
        step["hangs"] = True
        return
    step["exit"] = process.returncode
    check_usage(line, f"{out.decode()}\n{err.decode()}")
    if err:
        step["stderr"] = "\n".join(_plain(t, err.decode()))
    try:
        step["answer"] = t._equal(json.loads(out))
    except ValueError:
        step["answer"] = _plain(t, out.decode())
        if line.startswith(("operator search-attribute list", "task-queue describe")):
            # The CLI prints them in the order of a Go map, which is random.
            step["answer"].sort()


def _plain(t, text: str) -> list[str]:
    """Lines without times, addresses and measured rates, and without the spaces that follow from how long they are."""
    text = AGO.sub("<span>", t._text(text)).replace(t.address, "<address>")
    text = RATES.sub(r"\1 <rates>", ADDRESS.sub("<address>", text))
    return [re.sub(r"[\s─-]+", " ", line).strip() for line in text.splitlines() if line.strip() and not SKIPPED.search(line)]


@case
async def cli_workflows(t):
    await play(t, WORKFLOWS)


@case
async def cli_ends(t):
    await play(t, ENDS)


@case
async def cli_looks(t):
    await play(t, LOOKS)


@case
async def cli_schedules(t):
    await play(t, SCHEDULES)


@case
@alone
async def cli_operating(t):
    await play(t, OPERATING)


@case
async def cli_activities(t):
    await play(t, ACTIVITIES)
