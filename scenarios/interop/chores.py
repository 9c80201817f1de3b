"""Standalone activities across a planned move and across a partition. A Temporal Server keeps them as state without events."""

import uuid
from datetime import timedelta

from scenarios.interop.clusters import HERE, until
from scenarios.interop.journey import STAGE
from temporalio.api import workflowservice
from temporalio.api.enums.v1 import ActivityExecutionStatus as Status
from temporalio.client import Client
from temporalio.converter import PayloadConverter
from temporalio.service import RPCError, RPCStatusCode

api = workflowservice.v1
# What two clusters have to tell alike of one, beside its input and its outcome.
ALIKE = ["run_id", "status", "run_state", "attempt", "task_queue", "schedule_time", "heartbeat_details", "last_failure", "canceled_reason"]


def coded(value) -> dict:
    return {"payloads": PayloadConverter.default.to_payloads([value])}


class Chore:
    """One activity, on a task queue of its own, for which this is the worker."""

    def __init__(self, id: str) -> None:
        self.id, self.token, self.request_id = id, b"", str(uuid.uuid4())

    async def call(self, client: Client, rpc: str, request: type, **fields):
        return await getattr(client.workflow_service, rpc)(request(namespace=client.namespace, **fields), retry=True)

    async def start(self, client: Client, seconds: int = 3600, attempts: int = 0) -> str:
        """Starts it, or asks for that once more; its run."""
        started = await self.call(
            client, "start_activity_execution", api.StartActivityExecutionRequest, activity_id=self.id, activity_type={"name": "Wash"},
            task_queue={"name": self.id}, input=coded("dishes"), request_id=self.request_id, retry_policy={"maximum_attempts": attempts},
            start_to_close_timeout=timedelta(seconds=seconds), search_attributes={"indexed_fields": {STAGE.name: coded(7)["payloads"][0]}})
        return started.run_id

    async def take(self, client: Client, attempt: int = 1) -> None:
        async def polled():
            task = await self.call(client, "poll_activity_task_queue", api.PollActivityTaskQueueRequest, task_queue={"name": self.id})
            return task.task_token and task

        task = await until(f"a task of {self.id}", polled)
        if (task.activity_id, task.attempt, task.input.payloads[0].data) != (self.id, attempt, b'"dishes"'):
            raise RuntimeError(f"{self.id} has the task {task}")
        self.token = task.task_token

    async def beat(self, client: Client, details: str) -> bool:
        """Whether it is asked to cancel."""
        answer = await self.call(
            client, "record_activity_task_heartbeat", api.RecordActivityTaskHeartbeatRequest, task_token=self.token, details=coded(details))
        return answer.cancel_requested

    async def complete(self, client: Client, result: str = "clean") -> None:
        await self.call(client, "respond_activity_task_completed", api.RespondActivityTaskCompletedRequest, task_token=self.token, result=coded(result))

    async def told(self, client: Client) -> dict | None:
        """What this very cluster tells of it."""
        try:
            answer = await client.workflow_service.describe_activity_execution(api.DescribeActivityExecutionRequest(
                namespace=client.namespace, activity_id=self.id, include_input=True, include_outcome=True, include_heartbeat_details=True,
                include_last_failure=True), metadata=HERE)
        except RPCError as error:
            if error.status != RPCStatusCode.NOT_FOUND:
                raise
            return None
        stage = answer.info.search_attributes.indexed_fields[STAGE.name].data
        return {field: getattr(answer.info, field) for field in ALIKE} | {"input": answer.input, "outcome": answer.outcome, "stage": stage}

    async def is_alike(self, clients: list[Client], status: str | None) -> None:
        """Waits until both tell the same of it, with this status, or until both have none."""
        async def is_so() -> bool:
            one, other = [await self.told(client) for client in clients]
            if one != other:
                raise RuntimeError(f"{one} / {other}" if None in [one, other] else str({key: (one[key], other[key]) for key in one if one[key] != other[key]}))
            return (one and Status.Name(one["status"]).removeprefix("ACTIVITY_EXECUTION_STATUS_")) == status

        await until(f"{self.id} to be {status} in both clusters", is_so)


class Chores:
    """One in each state that a move can find it in, by how it is to end."""

    ENDS = {
        "done": "COMPLETED", "waiting": "COMPLETED", "running": "COMPLETED", "retried": "COMPLETED", "canceled": "CANCELED",
        "terminated": "TERMINATED", "slow": "TIMED_OUT", "deleted": None}

    def __init__(self, to: str) -> None:
        self.name = f"chore-{to}"
        self.each = {name: Chore(f"{self.name}-{name}") for name in self.ENDS}

    async def begin(self, old: Client, new: Client) -> None:
        done, _, running, retried, canceled, *_, slow, _ = self.each.values()
        for chore in self.each.values():
            await (chore.start(old, 15, 1) if chore is slow else chore.start(old))
        for chore in [done, running, retried, canceled]:
            await chore.take(old)
        await done.complete(old)
        await running.beat(old, "half")
        failure = {"message": "no water", "application_failure_info": {}}
        await retried.call(old, "respond_activity_task_failed", api.RespondActivityTaskFailedRequest, task_token=retried.token, failure=failure)
        await canceled.call(old, "request_cancel_activity_execution", api.RequestCancelActivityExecutionRequest, activity_id=canceled.id, reason="why")
        for chore in self.each.values():
            await chore.is_alike([old, new], "COMPLETED" if chore is done else "RUNNING")
        await slow.take(old)

    async def end(self, new: Client, old: Client) -> None:
        _, waiting, running, retried, canceled, terminated, _, deleted = self.each.values()
        if await running.start(new) != (await running.told(new))["run_id"]:
            raise RuntimeError("a start that is sent again makes another run")
        await waiting.take(new)
        await retried.take(new, 2)
        if await running.beat(new, "most") or not await canceled.beat(new, "little"):
            raise RuntimeError("the wrong one is asked to cancel")
        for chore in [waiting, running, retried]:
            await chore.complete(new)
        await canceled.call(new, "respond_activity_task_canceled", api.RespondActivityTaskCanceledRequest, task_token=canceled.token)
        await terminated.call(new, "terminate_activity_execution", api.TerminateActivityExecutionRequest, activity_id=terminated.id, reason="why")
        await deleted.call(new, "delete_activity_execution", api.DeleteActivityExecutionRequest, activity_id=deleted.id)
        for name, status in self.ENDS.items():
            await self.each[name].is_alike([new, old], status)
        query = f"ActivityId STARTS_WITH '{self.name}' AND ExecutionStatus = 'Completed' AND {STAGE.name} = 7"
        for client in [new, old]:
            async def lists_them() -> bool:
                counted = await client.workflow_service.count_activity_executions(
                    api.CountActivityExecutionsRequest(namespace=client.namespace, query=query), metadata=HERE)
                return counted.count == list(self.ENDS.values()).count("COMPLETED")

            await until("the lists of activities", lists_them)


class Contested:
    """One that the losing side of a partition completes, while its worker goes on with the winner."""

    def __init__(self, winner: Client, loser: Client) -> None:
        self.chore, self.winner, self.loser = Chore("chore-contested"), winner, loser

    async def begin(self) -> None:
        await self.chore.start(self.loser)
        await self.chore.take(self.loser)
        await self.chore.is_alike([self.winner, self.loser], "RUNNING")

    async def part(self) -> None:
        await self.chore.complete(self.loser, "lost")
        await until("the winner to take a heartbeat", self.goes_on)

    async def goes_on(self) -> bool:
        return not await self.chore.beat(self.winner, "apart")

    async def end(self) -> None:
        await self.chore.is_alike([self.winner, self.loser], "RUNNING")
        await self.chore.complete(self.winner)
        await self.chore.is_alike([self.winner, self.loser], "COMPLETED")
