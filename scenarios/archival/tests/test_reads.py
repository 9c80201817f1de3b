"""Reads archived runs from each provider, and checks the errors of wrong settings."""

import uuid

from temporalio.common import (
    SearchAttributeKey,
    SearchAttributePair,
    TypedSearchAttributes,
)

from scenarios.archival.tests import runs
from scenarios.archival.tests.runs import api, refused, register, temporal

IDS = ["large", "eu/a b+c&d?é%41#<x>", "../../../escape", "https://a//b", "x" * 1000, "WorkflowTypeName", "a__XLDIR__"]
# Object stores give these names a meaning of their own.
TYPES = ["__XLDIR__", "a__XLDIR__/b", "xl.meta"]


async def run(rig):
    await rig.start_minio()
    await rig.start_gcs()
    cluster = await rig.start_meridian()
    for namespace, uri in rig.uris.items():
        await register(cluster, namespace, uri)
        await temporal(cluster, namespace, "operator", "search-attribute", "create", "--name", "Number", "--type", "Int")
        await reads(cluster, await runs.connect(cluster, namespace))
        await types(await runs.connect(cluster, namespace))
        print(f"  {uri} passed")
    assert len({tuple(key.split("/")[:2]) for key in rig.s3_keys() if not key.startswith("runs/.meridian-probe")}) == 1
    await settings(rig, cluster)


async def reads(cluster, client):
    service = client.workflow_service
    for number, workflow_id in enumerate(IDS):
        attributes = TypedSearchAttributes([SearchAttributePair(SearchAttributeKey.for_int("Number"), number)])
        run = await runs.start(client, workflow_id, 3 if workflow_id == "large" else 0, search_attributes=attributes)
        events = await runs.close(client, run)
        describe = api.DescribeWorkflowExecutionRequest(namespace=client.namespace, execution=run)
        live = (await service.describe_workflow_execution(describe)).workflow_execution_info
        await runs.until_listed(client, number + 1)
        shown = await cli_output(cluster, client.namespace, run)
        await runs.delete(client, run)

        assert await cli_output(cluster, client.namespace, run) == shown
        assert await runs.history(client, run) == events
        assert await runs.history(client, run, history_event_filter_type="HISTORY_EVENT_FILTER_TYPE_CLOSE_EVENT") == events[-1:]
        reverse = api.GetWorkflowExecutionHistoryReverseRequest(namespace=client.namespace, execution=run)
        pages = runs.pages(service.get_workflow_execution_history_reverse, reverse)
        assert [event async for page in pages for event in page.history.events] == events[::-1]
        described = (await service.describe_workflow_execution(describe)).workflow_execution_info
        [row] = await runs.listed(client, f"WorkflowId = '{workflow_id}'")
        for field in ["execution", "type", "status", "start_time", "close_time", "history_length", "memo", "search_attributes"]:
            assert getattr(live, field) == getattr(described, field) == getattr(row, field), (field, live, described, row)

    closed, day = row.close_time.ToJsonString(), row.close_time.ToJsonString()[:10]
    same_day = sum(other.close_time.ToJsonString().startswith(day) for other in await runs.listed(client))
    for query, count in {
        "WorkflowTypeName = 'Order'": len(IDS), "Number < 2": 2, "ExecutionStatus = 'Failed'": 0,
        f"CloseTime >= '{closed}'": 1, f"CloseTime < '{closed}'": len(IDS) - 1,
        f"CloseTime = '{day}T00:00:01Z' AND SearchPrecision = 'Day'": same_day,
    }.items():
        assert len(await runs.listed(client, query, size=1)) == count, query
    await refused(runs.listed(client, "TaskQueue = 'orders'"), "not archived")
    await refused(runs.history(client, run, next_page_token=b"\0archive{"), "Invalid NextPageToken")
    assert "large" in await temporal(cluster, client.namespace, "workflow", "list", "--archived")
    run.run_id = str(uuid.uuid4())
    await refused(runs.history(client, run), "not found")


async def types(client):
    for number, kind in enumerate(TYPES, 1):
        await runs.close(client, await runs.start(client, f"type-{number}", kind=kind))
        await runs.until_listed(client, len(IDS) + number)
        assert [row.type.name for row in await runs.listed(client, f"WorkflowType = '{kind}'")] == [kind]


async def cli_output(cluster, namespace, run):
    """The events and the result as the stock CLI prints them."""
    events, description = [await temporal(cluster, namespace, "workflow", verb, "-w", run.workflow_id, "-r", run.run_id) for verb in ("show", "describe")]
    return events, description.split("Results:")[1]


async def settings(rig, cluster):
    for uri, cause in {
        "s3://missing/a": "NoSuchBucket", "gs://missing/a": "404", "file://relative": "must be file:///PATH",
        "s3://archive/../a": "must not contain", f"file://{cluster.config}/a": "Not a directory",
    }.items():
        await refused(register(cluster, "wrong", uri), cause)
    await refused(temporal(cluster, "s3", "operator", "namespace", "update", "--history-uri", "s3://archive/b"), "cannot be changed")
    await temporal(cluster, "later", "operator", "namespace", "create")
    await temporal(cluster, "later", "operator", "namespace", "update", "--history-archival-state", "enabled")
    assert rig.uris["file"] in await temporal(cluster, "later", "operator", "namespace", "describe")
    await cluster.stop()
    await cluster.start(rig.binary_with("AWS_SECRET_ACCESS_KEY=wrong"))
    await refused(register(cluster, "wrong", rig.uris["s3"]), "SignatureDoesNotMatch")
    await temporal(cluster, "s3", "operator", "namespace", "update", "--description", "needs no archive")
