"""Checks that the standby takes over after a long election in etcd, during which the active cluster has died.

The length of a real election is random. So the script adds a second member to etcd, which takes its quorum away, and
starts that member later.
"""

import argparse
import asyncio
import os
import sys
import tempfile
from pathlib import Path

from scenarios.harness.client import NAMESPACE
from scenarios.harness.process import succeed
from scenarios.harness.wait import until
from scenarios.trial.deployment import ROOT, Deployment, deploy

# Well above the 10 s for which a cluster may be out of contact.
ELECTION_SECONDS = 20


async def kill_active_without_quorum(deployment: Deployment) -> None:
    clients, first = deployment.witness_urls()
    second = f"http://127.0.0.2:{deployment.etcd_port + 1}"
    second_clients = f"http://127.0.0.2:{deployment.etcd_port}"
    await succeed(Path("etcdctl"), f"--endpoints={clients}", *deployment.etcdctl_tls(), "member", "add", "second", f"--peer-urls={second}")
    deployment.active.kill()
    print(f"etcd has no quorum for {ELECTION_SECONDS} s", file=sys.stderr)
    await asyncio.sleep(ELECTION_SECONDS)
    urls = f"--listen-client-urls={second_clients} --advertise-client-urls={second_clients} --listen-peer-urls={second}"
    members = f"--initial-advertise-peer-urls={second} --initial-cluster=default={first},second={second}"
    deployment.processes.spawn("second", f"etcd --name=second --initial-cluster-state=existing {urls} {members}".split())


async def check(binary: Path, folder: Path, port: int) -> None:
    async with deploy(binary, folder, port) as deployment:
        active, standby = deployment.clusters
        await deployment.start_witness()
        await active.cli(f"namespace update -n {NAMESPACE} --durability sync")
        await active.cli(f"auto enable -n {NAMESPACE} --min-interval 0s")
        await kill_active_without_quorum(deployment)
        await until("the standby takes over", standby.is_active)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--port", type=int, default=23000, help="the first port; a multiple of 100 (default: 23000)")
    port = parser.parse_args().port
    binary = Path(os.environ.get("MERIDIAN_BIN", ROOT / "target/debug/meridian")).resolve()
    with tempfile.TemporaryDirectory(prefix="meridian-election-") as folder:
        try:
            asyncio.run(check(binary, Path(folder), port))
        except TimeoutError as error:
            sys.exit(f"FAIL: {error}")
    print("PASS: the standby took over after the election")


if __name__ == "__main__":
    main()
