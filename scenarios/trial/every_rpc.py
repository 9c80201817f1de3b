"""Has the stock clients call every mutating RPC during a fault, and counts the effects after its repair.

every_rpc.json lists independent *tours*. Each has `steps`, which are sent in order, and `effects`: reads
whose response must have each of the JSON strings in `counts` that many times. A tour that `needs` the
`master` cluster runs only while both clusters do. A step that `prepares` only sets up the later ones.

In a request, `$id` makes a name unique, `$namespace` is the namespace, and `$token` and `$endpoint` are
the last task token and endpoint id that the tour has received.
"""

import asyncio
import itertools
import json
import time
from collections import Counter
from collections.abc import Awaitable, Callable, Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from scenarios.trial.call_checker import StockCall

TOURS: list[dict[str, Any]] = json.loads(Path(__file__).with_suffix(".json").read_text())
SETTINGS = {
    "frontend.WorkflowPauseEnabled": True,
    "frontend.workflowRulesAPIsEnabled": True,
    "history.enableStandaloneActivityOperatorCommands": True,
    "nexusoperation.enableStandalone": True,
    # Each tour leaves a deployment, and several have a batch job at the same time.
    "matching.maxDeployments": 10_000,
    "frontend.MaxConcurrentBatchOperationPerNamespace": 100,
}
# A takeover can lose a task on its way to the worker. It would return only after its long timeout.
TASK_SECONDS = 15
# Lists follow their writes, and a deletion is carried out after its response.
EFFECT_SECONDS = 90

# Makes one call in a namespace.
Send = Callable[[str, str, dict[str, Any]], Awaitable[StockCall]]


@dataclass
class Tour:
    definition: dict[str, Any]
    send: Send
    namespace: str
    values: dict[str, str]

    def fill(self, template: Any) -> Any:
        text = json.dumps(template)
        for name, value in self.values.items():
            text = text.replace(name, value)
        return json.loads(text)

    async def call(self, step: dict[str, Any]) -> StockCall:
        return await self.send(self.namespace, step["rpc"], self.fill(step["request"]))

    def __str__(self) -> str:
        return f"{self.namespace}/{self.definition['name']} {self.values['$id']}"


def count_effects(response: Any, counts: dict[str, int]) -> Iterator[str]:
    """Yields a violation for each JSON string that the response has too often or too rarely."""
    text = json.dumps(response)
    for name, expected in counts.items():
        found = text.count(json.dumps(name))
        if found != expected:
            yield f"{name} appears {found} times instead of {expected}"


@dataclass
class Tours:
    """The tours of all clients."""

    violations: list[str] = field(default_factory=list)
    succeeded: Counter[str] = field(default_factory=Counter)
    lost_tasks: int = 0
    finished: list[Tour] = field(default_factory=list)
    numbers: Iterator[int] = field(default_factory=itertools.count)

    async def run_until(self, has_ended: asyncio.Event, send: Send, namespace: str, has_master: bool) -> None:
        """Runs one tour after another, and finishes the last."""
        while not has_ended.is_set():
            number = next(self.numbers)
            definition = TOURS[number % len(TOURS)]
            if has_master or definition.get("needs") != "master":
                await self._run(Tour(definition, send, namespace, {"$id": f"{number}x", "$namespace": namespace}))

    async def check_effects(self) -> None:
        """Checks the tours that have finished since the last check."""
        tours, self.finished = self.finished, []
        deadline = time.monotonic() + EFFECT_SECONDS
        for tour in tours:
            for effect in tour.definition["effects"]:
                while (violations := await self._read_effect(tour, effect)) and time.monotonic() < deadline:
                    await asyncio.sleep(1)
                self.violations += [f"{tour}: {effect['rpc']}: {violation}" for violation in violations]

    def list_uncalled(self) -> list[str]:
        """Returns the RPCs of the table that have never succeeded."""
        return sorted({step["rpc"] for tour in TOURS for step in tour["steps"]} - set(self.succeeded))

    async def _read_effect(self, tour: Tour, effect: dict[str, Any]) -> list[str]:
        call = await tour.call(effect)
        return [call.error] if call.error is not None else list(count_effects(call.value, tour.fill(effect["counts"])))

    async def _run(self, tour: Tour) -> None:
        for step in tour.definition["steps"]:
            call = await (self._poll(tour, step) if step["rpc"].startswith("Poll") else tour.call(step))
            # The gateway's guide lists this response of a workflow task as an exception.
            if call is None or (step["rpc"] == "RespondWorkflowTaskCompleted" and call.code == "NOT_FOUND"):
                self.lost_tasks += 1
                return
            if call.error is not None:
                self.violations.append(f"{tour}: {step['rpc']} failed after {time.time() - call.sent:.1f} s: {call.error}")
                return
            self.succeeded[step["rpc"]] += 1
            if "taskToken" in call.value:
                tour.values["$token"] = call.value["taskToken"]
            if "endpoint" in call.value:
                tour.values["$endpoint"] = call.value["endpoint"]["id"]
        self.finished.append(tour)

    async def _poll(self, tour: Tour, step: dict[str, Any]) -> StockCall | None:
        """Polls again after an empty response, as a worker does. Returns None if no task comes."""
        try:
            async with asyncio.timeout(TASK_SECONDS):
                while (call := await tour.call(step)).error is None and "taskToken" not in call.value:
                    pass
        except TimeoutError:
            return None
        return call
