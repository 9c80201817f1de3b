"""The pages of Worker Deployments, during a rollout from v1 to v2."""

import contextlib
from typing import Any

from temporalio.client import Client

from scenarios.python.versioned import DEPLOYMENT, Controller, build_of, start, worker


async def begin_rollout(client: Client, workers: contextlib.AsyncExitStack) -> None:
    controller = Controller(client)
    for build in ["v1", "v2"]:
        await workers.enter_async_context(worker(client, build))
        await controller.wait_for(build)
    await controller.set_current("v1")
    await start(client, "Pinned", "pinned")
    assert await build_of(client, "pinned") == "v1"
    await controller.set_ramp("v2", 25)


def deployments(ui: Any) -> None:
    workers = contextlib.AsyncExitStack()
    ui.work.call(begin_rollout(ui.work.client, workers))
    ui.follow(f"{ui.namespace}/workers/deployments")
    ui.check("deployments", DEPLOYMENT, "v1")
    ui.browser.click("table a", DEPLOYMENT)
    ui.check("deployment", "v1", "Current", "v2", "Ramping", "25%")
    # The first row is the newest version.
    ui.browser.click("table button[aria-label=Actions]")
    ui.browser.click("[role=menuitem]", "Current")
    ui.browser.click("#set-current-version-modal-v2 [data-testid=confirm-modal-button]")
    ui.check("deployment-promoted", "Draining")
    ui.browser.click("table a", "v1")
    ui.check("deployment-workflows", "1 Workflow", "pinned")
    ui.work.call(workers.aclose())
