"""A real Prometheus scrapes a pair: faults fire their alerts, and every dashboard query has data."""

import asyncio
import json
import re
import sqlite3
import time
from contextlib import closing
from functools import partial
from typing import Any
from urllib.parse import urlencode

from temporalio.api.command.v1 import Command, FailWorkflowExecutionCommandAttributes
from temporalio.api.enums.v1 import CommandType
from temporalio.api.failure.v1 import Failure
from temporalio.api.taskqueue.v1 import TaskQueue
from temporalio.api.workflowservice.v1 import (
    PollWorkflowTaskQueueRequest,
    RespondWorkflowTaskCompletedRequest,
)
from temporalio.client import Client

from scenarios.deploy import monitored
from scenarios.deploy.sandbox import (
    DEPLOY,
    ROOT,
    Sandbox,
    get,
    meridian,
    run,
    run_workflows,
    sandbox,
    switch_over,
    wait_for,
)
from scenarios.python.program import run_and_exit

ALERTS = DEPLOY / "monitoring/alerts.yaml"


def query(expression: str, endpoint: str = "query", **options: float) -> Any:
    return json.loads(get(f"http://127.0.0.1:9999/api/v1/{endpoint}?{urlencode({'query': expression, **options})}"))["data"][
        "result"
    ]


def expect(expression: str) -> None:
    wait_for(expression, partial(query, expression))


def firing(alerts: str) -> str:
    return f'ALERTS{{alertstate="firing", alertname=~"Meridian({alerts})"}}'


def start_prometheus(box: Sandbox, ports: list[int]) -> None:
    run("promtool", "check", "rules", "--lint-fatal", ALERTS)
    run("promtool", "test", "rules", ROOT / "scenarios/deploy/alerts.test.yaml")
    rules = ALERTS.read_text()
    pages = re.findall(r"runbook_url: ([^#\s]+)", rules)
    assert len(pages) == rules.count("- alert:") and all((ROOT / page).is_file() for page in pages)
    reference = (ROOT / "docs/reference/metrics.md").read_text()
    for metric in re.findall(r"\b(?:meridian|persistence)_\w+", rules):
        assert f"\n| `{metric}` |" in reference, f"an alert uses the unknown metric {metric}"
    # Only the waiting times are shortened, from minutes to seconds.
    box.write("alerts.yaml", re.sub(r"(for: \d+)m", r"\1s", rules))
    job = {"job_name": "meridian", "static_configs": [{"targets": [f"127.0.0.1:{port}" for port in ports]}]}
    intervals = {"scrape_interval": "2s", "evaluation_interval": "2s"}
    box.write("prometheus.yml", {"global": intervals, "rule_files": ["alerts.yaml"], "scrape_configs": [job]})
    box.start(
        "prometheus",
        "prometheus",
        "--config.file=prometheus.yml",
        "--storage.tsdb.path=tsdb",
        "--web.listen-address=127.0.0.1:9999",
    )


async def fail_one_and_terminate_one() -> None:
    client = await Client.connect("127.0.0.1:7233")
    await client.start_workflow("any", id="fails", task_queue="fails")
    service = client.workflow_service
    task = await service.poll_workflow_task_queue(
        PollWorkflowTaskQueueRequest(namespace="default", task_queue=TaskQueue(name="fails"))
    )
    attributes = FailWorkflowExecutionCommandAttributes(failure=Failure(message="on purpose"))
    command = Command(
        command_type=CommandType.COMMAND_TYPE_FAIL_WORKFLOW_EXECUTION, fail_workflow_execution_command_attributes=attributes
    )
    await service.respond_workflow_task_completed(
        RespondWorkflowTaskCompletedRequest(namespace="default", task_token=task.task_token, commands=[command])
    )
    await (await client.start_workflow("any", id="terminated", task_queue="unpolled")).terminate()


def expand(target: Any) -> str:
    return target["expr"].replace("$cluster", "west|east").replace("$namespace", "default").replace("$__rate_interval", "1m")


def check_states(color: str, *titles: str) -> bool:
    """Checks that these panels of the first rows show the color. Without titles, all must show only that color."""
    shown = {}
    for file in (DEPLOY / "monitoring/dashboards").glob("*.json"):
        row = [panel for panel in json.loads(file.read_text())["panels"] if panel["gridPos"]["y"] == 0]
        assert {panel["type"] for panel in row} == {"stat"}, file
        for panel in row:
            (target,) = panel["targets"]
            assert target["instant"], "a range query would show the last value of a cluster that is down"
            steps = panel["fieldConfig"]["defaults"]["thresholds"]["steps"]
            values = [float(series["value"][1]) for series in query(expand(target))]
            colors = {[s["color"] for s in steps if s["value"] is None or s["value"] <= value][-1] for value in values}
            assert titles or colors == {color}, (panel["title"], values)
            shown[panel["title"]] = colors
    assert all(color in shown[title] for title in titles), shown
    return True


def expect_states(color: str, *titles: str) -> None:
    wait_for(f"{color}: {', '.join(titles) or 'all states'}", partial(check_states, color, *titles))


def check_dashboards(since: float) -> bool:
    empty = []
    for file in (DEPLOY / "monitoring/dashboards").glob("*.json"):
        for panel in json.loads(file.read_text())["panels"]:
            for target in panel["targets"]:
                expression = expand(target)
                series = query(expression, "query_range", start=since, end=time.time(), step=2)
                if all(value == "NaN" for one in series for _, value in one["values"]):
                    empty.append(expression)
    assert not empty, empty
    return True


def main() -> None:
    with sandbox() as box:
        since = time.time()
        pair = monitored.configure(box)
        west, east = pair
        start_prometheus(box, [host.metrics_port for cluster in pair for host in cluster.hosts])
        monitored.start(west)
        monitored.start(east)
        monitored.replicate(pair)
        expect("sum(up) == 2")
        asyncio.run(fail_one_and_terminate_one())
        run_workflows(east.address)
        expect("sum(workflow_failed) == 1 and sum(workflow_terminate) == 1")
        switch_over(meridian)
        run_workflows(west.address)
        expect('meridian_namespace_loss_window_seconds{cluster="west"} >= 0')
        expect('absent(meridian_namespace_loss_window_seconds{cluster="east"})')
        expect("absent(ALERTS)")
        expect_states("green")

        print("killing the standby")
        west.kill()
        run_workflows(east.address)
        for alert in ("ProcessDown", "PeerDown", "ReplicationLag"):
            expect(firing(alert))
        expect_states("red", "Peer connections", "Ready to switch over")
        expect_states("orange", "Longest lag")

        print("stopping the active cluster, and restarting the standby")
        asyncio.run(east.stop())
        monitored.start(west)
        expect(firing("DataAtRisk"))
        expect_states("red", "Longest loss window", "Active clusters")

        print("corrupting a history that the standby is missing")
        with closing(sqlite3.connect(box.folder / "east.db")) as database, database:
            database.execute("ATTACH ? AS west", [str(box.folder / "west.db")])
            database.execute(
                "UPDATE main.history_node SET data = x'ff' WHERE tree_id = (SELECT tree_id FROM main.history_node EXCEPT SELECT tree_id FROM west.history_node)"
            )
        monitored.start(east)
        expect(firing("DeadLetters"))
        expect_states("orange", "Dead letters now")
        expect(f"absent({firing('ProcessDown|PeerDown')})")
        wait_for("data for every dashboard query", partial(check_dashboards, since))


if __name__ == "__main__":
    run_and_exit(main)
