"""Checks that a restored etcd does not let a standby take over without acknowledged writes.

The standby is cut off, etcd is backed up, and the active cluster continues alone, acknowledges a start and is killed.
etcd is then restored under the same id, so the standby finds its keys as it last saw them.
"""

import argparse
import asyncio
import os
import runpy
import sys
import tempfile
import time
from pathlib import Path

if not __package__:
    runpy.run_path(str(Path(__file__).resolve().parents[1] / "as_module.py"))

from scenarios.harness.client import NAMESPACE
from scenarios.harness.process import succeed
from scenarios.trial.deployment import ROOT, Deployment, deploy

# After a longer interruption, a cluster distrusts the witness anyway.
GAP_SECONDS_MAX = 10
# The standby waits 4 s for a silent peer.
TAKEOVER_SECONDS = 10


async def restore_behind_the_standby(deployment: Deployment) -> float:
    """Returns for how many seconds the standby was cut off from the witness."""
    folder, (clients, peers) = deployment.folder, deployment.witness_urls()
    tls = deployment.etcdctl_tls()
    client = await deployment.connect(deployment.active.address)

    began = time.monotonic()
    deployment.cut_links()
    deployment.standby.witness_link.cut()
    await succeed(Path("etcdctl"), f"--endpoints={clients}", *tls, "snapshot", "save", folder / "backup")
    members = [f"--initial-advertise-peer-urls={peers}", f"--initial-cluster=default={peers}"]
    await asyncio.gather(
        client.start_workflow("order", id="only-in-west", task_queue="orders"),
        succeed(Path("etcdctl"), "snapshot", "restore", folder / "backup", f"--data-dir={folder / 'restored'}", *members),
    )
    deployment.active.kill()
    etcd = deployment.processes.pop("etcd")
    etcd.kill()
    await asyncio.to_thread(etcd.wait)
    await deployment.start_witness("restored")
    deployment.reset_links()
    return time.monotonic() - began


async def check(binary: Path, folder: Path, port: int) -> str | None:
    """Returns the violation, if there is one."""
    async with deploy(binary, folder, port) as deployment:
        active, standby = deployment.clusters
        await deployment.start_witness()
        await active.cli(f"namespace update -n {NAMESPACE} --durability sync")
        await active.cli(f"auto enable -n {NAMESPACE} --min-interval 0s")
        await standby.retry_cli(f"auto status -n {NAMESPACE}")

        gap = await restore_behind_the_standby(deployment)
        print(f"etcd was restored within {gap:.1f} s", file=sys.stderr)
        if gap >= GAP_SECONDS_MAX:
            print("that is too slow to test more than the limit on interruptions", file=sys.stderr)
        await asyncio.sleep(TAKEOVER_SECONDS)
        if any(operation["kind"] == "automatic" for operation in await standby.cli(f"failover list -n {NAMESPACE}")):
            return "the standby took over, although it is missing an acknowledged start"

        await active.start()
        for cluster in deployment.clusters:
            await cluster.retry_cli(f"auto status -n {NAMESPACE}")
        await (await deployment.connect(standby.address)).get_workflow_handle("only-in-west").describe()
        return None


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--port", type=int, default=23000, help="the first port; a multiple of 100 (default: 23000)")
    port = parser.parse_args().port
    binary = Path(os.environ.get("MERIDIAN_BIN", ROOT / "target/debug/meridian")).resolve()
    with tempfile.TemporaryDirectory(prefix="meridian-witness-") as folder:
        violation = asyncio.run(check(binary, Path(folder), port))
    if violation:
        sys.exit(f"FAIL: {violation}")
    print("PASS: the standby waited, and failover was armed again")


if __name__ == "__main__":
    main()
