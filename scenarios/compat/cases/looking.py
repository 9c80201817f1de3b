"""What is only read: lists and counts, histories in pages, task queues, namespaces, search attributes, the cluster."""

from scenarios.compat.steps import alone, case, command, complete, fields, payload, payloads


@case
async def lists_and_counts(t):
    for number, word in enumerate(["red", "green", "blue"]):
        await t.start(
            workflowId=f"{t.name}-{number}", workflowType={"name": "Listed"}, taskQueue={"name": f"{t.name}-{number}"},
            memo=fields(number=number), searchAttributes={"indexedFields": {"Word": payload(word), "Number": payload(number)}})
    await t.turn(complete(), queue=t.name + "-0")
    await t.turn(command("CancelWorkflowExecution"), queue=t.name + "-1")
    mine = "WorkflowType = 'Listed'"
    await t.wait_for(lambda answer: int(answer.get("count", 0)) == 3, "CountWorkflowExecutions", query=mine)
    await t.until(lambda answer: int(answer.get("count", 0)) == 2, "CountWorkflowExecutions", query=mine + " AND CloseTime IS NOT NULL")
    for query in [
        "Number >= 1", "Number BETWEEN 0 AND 1", "Word IN ('red', 'blue')", "Word != 'red'", "Word IS NOT NULL", "Number IS NULL",
        "ExecutionStatus = 'Running'", "ExecutionStatus = 1", "ExecutionStatus IN ('Completed', 'Canceled')", "WorkflowId STARTS_WITH 'lists'",
        "WorkflowId NOT STARTS_WITH 'lists'", "StartTime > '2020-01-01T00:00:00Z'", "StartTime > 5", "CloseTime IS NULL",
        "ExecutionDuration > '1h'", "ExecutionDuration < '1h'", "HistoryLength > 2", "(Word = 'red' OR Word = 'blue') AND Number = 2",
        "NOT Word = 'red'", "RunId = 'x'", "TaskQueue = 'lists_and_counts-1'", "`Word` = \"red\"",
    ]:
        await t.call("CountWorkflowExecutions", query=f"{mine} AND {query}")
    for query in ["Number", "Unheard = 1", "Number = 'x'", "Word = 5", "Word LIKE 'r%'", "Word = ", "ExecutionStatus = 'Nonsense'", "StartTime > 'x'", "Word = 'a' ORDER BY Word", "GROUP BY Word", "Word > 'a'", "Number STARTS_WITH 'a'", "count(*) > 5", "SELECT 1", "'a' = 'a'", "Word = Number", "ExecutionDuration = 'x'", "Word = 'a' LIMIT 1", "ORDER BY StartTime DESC", "ORDER BY CloseTime"]:
        await t.call("ListWorkflowExecutions", query=query if "BY" in query else f"{mine} AND {query}", pageSize=1)
    for query in [mine + " GROUP BY ExecutionStatus", mine + " GROUP BY Word", mine + " GROUP BY ExecutionStatus, Word", "GROUP BY WorkflowType"]:
        await t.call("CountWorkflowExecutions", query=query)
    await t.call("ListWorkflowExecutions", query=mine)
    page = await t.call("ListWorkflowExecutions", query=mine, pageSize=2)
    await t.call("ListWorkflowExecutions", query=mine, pageSize=2, nextPageToken=page["nextPageToken"])
    await t.call("ListWorkflowExecutions", query=mine, pageSize=-1)
    await t.call("ListWorkflowExecutions", query=mine, nextPageToken="bm9uc2Vuc2U=")
    await t.call("ScanWorkflowExecutions", query=mine)
    since = {"startTimeFilter": {"earliestTime": "2020-01-01T00:00:00Z"}}
    await t.call("ListOpenWorkflowExecutions", **since, typeFilter={"name": "Listed"})
    await t.call("ListClosedWorkflowExecutions", **since, typeFilter={"name": "Listed"})
    await t.call("ListClosedWorkflowExecutions", **since, executionFilter={"workflowId": t.name + "-1"})
    await t.call("ListClosedWorkflowExecutions", startTimeFilter={"earliestTime": "2021-01-01T00:00:00Z", "latestTime": "2020-01-01T00:00:00Z"})
    await t.call("ListArchivedWorkflowExecutions", pageSize=1, query="x = 1")


@case
async def external_payloads(t):
    def kept_elsewhere(*sizes):
        return payload("reference") | {"externalPayloads": [{"sizeBytes": size} for size in sizes]}

    await t.start(input={"payloads": [kept_elsewhere(1, 20)]}, memo={"fields": {"big": kept_elsewhere(300)}})
    await t.call("DescribeWorkflowExecution", **t.execution())
    cause = {"applicationFailureInfo": {"details": {"payloads": [kept_elsewhere(4000)]}}}
    await t.turn(command("FailWorkflowExecution", failure={"message": "no", "cause": cause}))
    await t.call("DescribeWorkflowExecution", **t.execution())
    await t.until(lambda answer: answer.get("executions"), "ListWorkflowExecutions", query="TemporalExternalPayloadSizeBytes = 4321")


@case
async def histories_in_parts(t):
    run = await t.start()
    await t.signal("one")
    await t.turn(complete())
    page = await t.call("GetWorkflowExecutionHistory", **t.execution(), maximumPageSize=2)
    if page.get("nextPageToken"):
        await t.call("GetWorkflowExecutionHistory", **t.execution(), maximumPageSize=2, nextPageToken=page["nextPageToken"])
    last = {"historyEventFilterType": "HISTORY_EVENT_FILTER_TYPE_CLOSE_EVENT"}
    await t.call("GetWorkflowExecutionHistory", **t.execution(), **last)
    await t.call("GetWorkflowExecutionHistory", **t.execution(), **last, waitNewEvent=True)
    await t.call("GetWorkflowExecutionHistory", **t.execution(), waitNewEvent=True)
    await t.call("GetWorkflowExecutionHistoryReverse", **t.execution())
    await t.call("GetWorkflowExecutionHistoryReverse", **t.execution(), maximumPageSize=2)
    for rpc in ["GetWorkflowExecutionHistory", "GetWorkflowExecutionHistoryReverse", "DescribeWorkflowExecution"]:
        for wrong in [{}, {"workflowId": "nobody"}, {"workflowId": t.name, "runId": "x"}, {"workflowId": "x" * 1001}]:
            await t.call(rpc, execution=wrong)
        await t.call(rpc, execution={"workflowId": t.name, "runId": "11111111-1111-4111-8111-111111111111"})
        await t.call(rpc, execution={"workflowId": "other", "runId": run})
        await t.call(rpc, **t.execution(), namespace="nowhere")
    await t.call("GetWorkflowExecutionHistory", **t.execution(), nextPageToken="bm9uc2Vuc2U=")


@case
async def task_queues(t):
    await t.start()
    await t.turn()
    kinds = ["TASK_QUEUE_TYPE_WORKFLOW", "TASK_QUEUE_TYPE_ACTIVITY"]
    queue = {"name": t.name}
    await t.wait_for(lambda answer: "approximateBacklogCount" not in answer["stats"], "DescribeTaskQueue", taskQueue=queue, reportStats=True)
    await t.call("DescribeTaskQueue", taskQueue=queue)
    await t.call("DescribeTaskQueue", taskQueue=queue, taskQueueType=kinds[0], reportStats=True, reportConfig=True, includeTaskQueueStatus=True)
    await t.call("DescribeTaskQueue", taskQueue=queue, taskQueueType=kinds[1])
    await t.call("DescribeTaskQueue", taskQueue=queue, apiMode="DESCRIBE_TASK_QUEUE_MODE_ENHANCED", taskQueueTypes=kinds, reportPollers=True, reportStats=True, reportTaskReachability=True)
    for wrong in [{}, {"name": "x" * 1001}, {"name": "/_sys/x"}, {"name": "s", "kind": "TASK_QUEUE_KIND_STICKY"}]:
        await t.call("DescribeTaskQueue", taskQueue=wrong)
    await t.call("ListTaskQueuePartitions", taskQueue=queue)


@case
@alone
async def namespaces(t):
    name = t.namespace + "-2"
    spaced = f"a b {t.namespace}"
    config = {"workflowExecutionRetentionPeriod": "172800s", "description": "d", "ownerEmail": "o@example.org", "data": {"k": "v"}}
    await t.call("RegisterNamespace", namespace=name, **config)
    await t.call("RegisterNamespace", namespace=name, **config)
    for wrong in [
        {"namespace": ""}, {"namespace": spaced}, {"namespace": "x" * 1001}, {"workflowExecutionRetentionPeriod": "0s"},
        {"workflowExecutionRetentionPeriod": "60s"}, {"workflowExecutionRetentionPeriod": "-1s"}, {"isGlobalNamespace": True}, {"activeClusterName": "mars"},
        {"clusters": [{"clusterName": "mars"}]}, {"historyArchivalState": "ARCHIVAL_STATE_ENABLED"}, {"namespace": "temporal-system"},
    ]:
        await t.call("RegisterNamespace", **{"namespace": name + "-3", **config, **wrong})
    await t.until(lambda answer: True, "DescribeNamespace", namespace=name)
    await t.call("UpdateNamespace", namespace=name, updateInfo={"description": "new", "data": {"l": "w"}}, config={"workflowExecutionRetentionTtl": "86400s"})
    for wrong in [
        {"config": {"workflowExecutionRetentionTtl": "60s"}}, {"replicationConfig": {"activeClusterName": "mars"}}, {"promoteNamespace": True},
        {"deleteBadBinary": "x"}, {"config": {"badBinaries": {"binaries": {"sum": {"reason": "r"}}}}}, {},
        {"config": {"customSearchAttributeAliases": {"Keyword02": "Word"}}}, {"updateInfo": {"state": "NAMESPACE_STATE_DEPRECATED"}},
    ]:
        await t.call("UpdateNamespace", namespace=name, **wrong)
    await t.call("DeprecateNamespace", namespace=name)
    await t.call("DescribeNamespace", namespace=name)
    await t.call("DescribeNamespace", namespace="nowhere")
    await t.call("DescribeNamespace", namespace="", id="11111111-1111-4111-8111-111111111111")
    await t.call("DescribeNamespace", namespace="")
    await t.call("DescribeNamespace", namespace="temporal-system")
    await t.call("UpdateNamespace", namespace="nowhere")


@case
@alone
async def search_attributes(t):
    await t.call("ListSearchAttributes")
    await t.call("GetSearchAttributes")
    for kind in ["KEYWORD", "TEXT"]:
        await t.call("AddSearchAttributes", searchAttributes={"Word": "INDEXED_VALUE_TYPE_" + kind})
    await t.call("AddSearchAttributes", searchAttributes={"WorkflowId": "INDEXED_VALUE_TYPE_KEYWORD"})
    await t.call("AddSearchAttributes", searchAttributes={"TemporalX": "INDEXED_VALUE_TYPE_KEYWORD"})
    await t.call("AddSearchAttributes", searchAttributes={"X": "INDEXED_VALUE_TYPE_UNSPECIFIED"})
    await t.call("AddSearchAttributes", searchAttributes={f"B{number}": "INDEXED_VALUE_TYPE_BOOL" for number in range(9)})
    await t.call("AddSearchAttributes", searchAttributes={})
    await t.call("AddSearchAttributes", searchAttributes={"Gone": "INDEXED_VALUE_TYPE_DOUBLE"})
    await t.call("RemoveSearchAttributes", searchAttributes=["Gone"])
    await t.call("RemoveSearchAttributes", searchAttributes=["Gone"])
    await t.call("RemoveSearchAttributes", searchAttributes=["WorkflowId"])
    await t.call("RemoveSearchAttributes", searchAttributes=[])
    await t.call("ListSearchAttributes", namespace="nowhere")


@case
async def cluster(t):
    await t.call("GetSystemInfo")
    await t.call("GetClusterInfo")
    await t.call("ListClusters")
    await t.call("DescribeNamespace")
    # An empty address in AddOrUpdateRemoteCluster ends the published server.
    await t.call("RemoveRemoteCluster")
