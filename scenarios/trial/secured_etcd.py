"""Checks automatic failover with three members of etcd that require TLS and authentication.

The clusters authenticate first with their certificates, and then with a password. Each way must be refused without the
right to the key prefix. With that right, it must allow a takeover while etcd's leader is down too.
"""

import argparse
import asyncio
import json
import os
import sys
import tempfile
from contextlib import AsyncExitStack
from pathlib import Path

from scenarios.harness.client import NAMESPACE
from scenarios.harness.process import CommandFailed, kill, succeed
from scenarios.harness.wait import until
from scenarios.python.program import run_and_exit
from scenarios.trial.deployment import ETCD_OFFSET, ROOT, Deployment, TrialCluster

MEMBERS = range(3)
PASSWORD = "only-for-this-test"


class Etcd:
    """Three members with mutual TLS for clients and between each other. The operator's certificate is their root."""

    def __init__(self, deployment: Deployment, program: Path) -> None:
        self.deployment = deployment
        self.program = program
        first_port = deployment.port + ETCD_OFFSET
        self.addresses = [f"127.0.0.1:{first_port + 2 * member}" for member in MEMBERS]
        self.peer_urls = [f"https://127.0.0.1:{first_port + 2 * member + 1}" for member in MEMBERS]

    def start(self, member: int) -> None:
        name, clients, peers = f"etcd-{member}", f"https://{self.addresses[member]}", self.peer_urls[member]
        flags = [f"--name={name}", f"--listen-client-urls={clients}", f"--advertise-client-urls={clients}"]
        flags += [f"--listen-peer-urls={peers}", f"--initial-advertise-peer-urls={peers}", "--auto-compaction-retention=1h"]
        flags.append("--initial-cluster=" + ",".join(f"etcd-{other}={self.peer_urls[other]}" for other in MEMBERS))
        for side in ("--", "--peer-"):
            flags += [f"{side}client-cert-auth", f"{side}trusted-ca-file=certs/ca.pem"]
            flags += [f"{side}cert-file=certs/witness.pem", f"{side}key-file=certs/witness.key"]
        self.deployment.processes.spawn(name, [self.program, *flags])

    async def control(self, *commands: str) -> str:
        """Runs commands of etcdctl, and returns the output of the last."""
        endpoints = ",".join(f"https://{address}" for address in self.addresses)
        output = ""
        for words in commands:
            output = await succeed(Path("etcdctl"), f"--endpoints={endpoints}", *self.deployment.etcdctl_tls(), *words.split())
        return output

    async def leader(self) -> int:
        """Waits until all members respond, and have a leader."""

        async def leaders() -> list[int]:
            statuses = json.loads(await self.control("endpoint status --write-out=json"))
            leading = (it for it in statuses if it["Status"].get("leader") == it["Status"]["header"]["member_id"])
            return [self.addresses.index(it["Endpoint"].removeprefix("https://")) for it in leading]

        return (await until("etcd has a leader", leaders, retry_on=(CommandFailed,)))[0]

    async def start_with_authentication(self) -> None:
        for member in MEMBERS:
            self.start(member)
        await self.leader()
        await self.control("role add root", "role add meridian", "role grant-permission meridian --prefix readwrite meridian/")
        for user in ("root", "operator"):
            await self.control(f"user add {user} --no-password", f"user grant-role {user} root")
        await self.control("user add west --no-password", "user add east --no-password", f"user add pair:{PASSWORD}", "auth enable")


async def require_refusal(cluster: TrialCluster, cause: str) -> None:
    """Waits until the status fails, and names the cause."""

    async def is_reported() -> bool:
        result = await cluster.run_cli(f"auto status -n {NAMESPACE}")
        return result.returncode != 0 and cause in result.stdout + result.stderr

    await until(f"{cluster.name} reports: {cause}", is_reported)


async def take_over(deployment: Deployment, etcd: Etcd, active: TrialCluster, standby: TrialCluster) -> None:
    """Kills the active cluster together with etcd's leader, and restarts both after the takeover."""
    for cluster in (active, standby):
        await cluster.retry_cli(f"auto status -n {NAMESPACE}")
    workflow_id = f"acknowledged-by-{active.name}"
    await (await deployment.connect(active.address)).start_workflow("order", id=workflow_id, task_queue="orders")
    leader = await etcd.leader()
    kill(deployment.processes[f"etcd-{leader}"])
    active.kill()
    await until(f"{standby.name} takes over", standby.is_active)
    await (await deployment.connect(standby.address)).get_workflow_handle(workflow_id).describe()
    etcd.start(leader)
    await active.start()
    await standby.retry_cli(f"auto status -n {NAMESPACE}")
    print(f"{standby.name} took over, and failover is armed again", file=sys.stderr)


async def check(binary: Path, program: Path, folder: Path, port: int) -> None:
    async with AsyncExitStack() as stack:
        deployment = Deployment(stack, binary, folder, port, shards=4)
        west, east = deployment.clusters
        etcd = Etcd(deployment, program)
        settings = {"system.witnessAddress": ",".join(etcd.addresses)}
        for cluster in (west, east):
            cluster.set_settings(settings)
        await deployment.start()
        await etcd.start_with_authentication()

        await west.cli(f"namespace update -n {NAMESPACE} --durability sync")
        enable = f"auto enable -n {NAMESPACE} --min-interval 0s"
        refused = await west.run_cli(enable)
        assert refused.returncode != 0 and "permission denied" in refused.stdout + refused.stderr, refused
        await etcd.control("user grant-role west meridian", "user grant-role east meridian")
        await west.cli(enable)
        await take_over(deployment, etcd, west, east)

        await etcd.control("user delete west", "user delete east")
        await require_refusal(east, "permission denied")
        await etcd.control("user grant-role pair meridian")
        password = folder / "password"
        password.write_text("wrong")
        for cluster in (west, east):
            cluster.set_settings(settings | {"system.witnessUser": "pair", "system.witnessPasswordFile": str(password)})
        await require_refusal(east, "invalid user ID or password")
        password.write_text(f"{PASSWORD}\n")
        await take_over(deployment, etcd, east, west)
        deployment.require_running()


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("etcd", type=Path, help="the program of etcd; `go -C scenarios/trial/etcd build` makes one")
    parser.add_argument("--port", type=int, default=23000, help="the first port; a multiple of 100 (default: 23000)")
    arguments = parser.parse_args()
    binary = Path(os.environ.get("MERIDIAN_BIN", ROOT / "target/debug/meridian")).resolve()
    with tempfile.TemporaryDirectory(prefix="meridian-etcd-") as folder:
        asyncio.run(check(binary, arguments.etcd.resolve(), Path(folder), arguments.port))
    print("PASS: takeovers with certificates and with a password")
    return 0


if __name__ == "__main__":
    run_and_exit(main)
