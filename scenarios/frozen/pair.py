"""Freezes a generated pair of a release, and checks that a later binary runs and maintains it.

The pair has a witness, a gateway, an operator's edit and an open workflow. Run this module under
`unshare --net --mount`, with the binary in MERIDIAN_BIN and a folder for logs in WORK.
"""

import argparse
import asyncio
import json
import os
import shutil
import signal
import sqlite3
import subprocess
import sys
import time
from contextlib import closing
from pathlib import Path

from temporalio.api.enums.v1 import EventType
from temporalio.client import Client, TLSConfig

from scenarios.deploy.guide import require_failure
from scenarios.deploy.hosts import Network
from scenarios.deploy.sandbox import ROOT, meridian, run, sandbox, wait_for
from scenarios.frozen.freeze import check_portable
from scenarios.frozen.server import ENVIRONMENT
from scenarios.frozen.stores import Sqlite
from scenarios.harness.process import kill
from scenarios.python.program import run_and_exit

SAMPLES = ROOT / "cluster/meridian/tests/samples/pairs"
# The folders that run a process, in the order in which they start.
HOSTS = ["witness", "west", "east", "gateway"]
DATABASES = {"witness": "witness", "west": "meridian", "east": "meridian"}
OWN_EDIT = "frontend.namespaceRPS: [{ value: 500 }]\n"
WORKFLOW_ID = "frozen"


class GeneratedPair:
    """The operator's directory, and a host for each of its folders."""

    def __init__(self, network: Network) -> None:
        self.directory = network.box.folder / "pair"
        self.hosts = {name: network.add_host(f"{name}.example.com") for name in HOSTS}
        self.running: dict[str, subprocess.Popen[bytes]] = {}

    def folder(self, name: str) -> Path:
        return self.hosts[name].home / name

    def copy_to_hosts(self) -> None:
        for name in HOSTS:
            shutil.copytree(self.directory / name, self.folder(name), dirs_exist_ok=True)

    def start(self, name: str) -> None:
        self.running[name] = self.hosts[name].start(self.folder(name) / "start.sh")

    def require_armed(self) -> None:
        """Runs `pair apply`, which exits with 0 only if no host needs other files."""
        [orders] = json.loads(meridian(f"pair apply --dir {self.directory} -o json"))["namespaces"]
        assert (orders["active"], orders["protection"]) == ("west", "automatic"), orders

    def as_client(self, action: str) -> str:
        """Runs `call_gateway` in a new process, which has the same clock as the servers."""
        return run(sys.executable, "-m", "scenarios.frozen.pair", "client", action, self.directory).strip()


async def call_gateway(action: str, directory: Path) -> None:
    """Starts or signals the workflow with the client's certificate, and prints the signals that it has."""
    files = directory / "client"
    tls = TLSConfig(
        server_root_ca_cert=(files / "ca.pem").read_bytes(),
        client_cert=(files / "client.pem").read_bytes(),
        client_private_key=(files / "client.key").read_bytes(),
    )
    # The default identity contains the host name.
    client = await Client.connect("gateway.example.com:7240", namespace="orders", tls=tls, identity="freeze")
    if action == "start":
        await client.start_workflow("Order", id=WORKFLOW_ID, task_queue="orders")
    workflow = client.get_workflow_handle(WORKFLOW_ID)
    await workflow.signal(action)
    events = (await workflow.fetch_history()).events
    signals = (event for event in events if event.event_type == EventType.EVENT_TYPE_WORKFLOW_EXECUTION_SIGNALED)
    print(*(event.workflow_execution_signaled_event_attributes.signal_name for event in signals))


def freeze(network: Network, sample: Path) -> None:
    """Generates and runs a pair, and stores its directory and the dumps of its databases."""
    os.environ.update(ENVIRONMENT)
    network.env.update(ENVIRONMENT)
    pair = GeneratedPair(network)
    sites = "--site west=west.example.com --site east=east.example.com"
    others = "--witness witness.example.com --gateway gateway.example.com"
    meridian(f"pair init {sites} {others} --namespace orders --shards 2 --dir {pair.directory}")
    with (pair.directory / "west/settings.yaml").open("a") as settings:
        settings.write(OWN_EDIT)
    pair.copy_to_hosts()
    for name in HOSTS:
        pair.start(name)
    pair.require_armed()
    assert pair.as_client("start") == "start"
    # A frozen process cannot react when the others stop, so the sample stays armed in west.
    for process in pair.running.values():
        process.send_signal(signal.SIGSTOP)
    for process in pair.running.values():
        kill(process)

    shutil.copytree(pair.directory, sample / "directory")
    for name, database in DATABASES.items():
        (sample / name).mkdir()
        for file, text in Sqlite(pair.folder(name)).dump(database).items():
            check_portable(file, text, network.box.folder)
            (sample / name / file).write_text(text)
    (sample / "frozen-at").write_text(f"{time.time():.0f}\n")


def load(sample: Path, pair: GeneratedPair) -> None:
    """Gives each host the release's files and database."""
    shutil.copytree(sample / "directory", pair.directory)
    # Git does not keep the modes of private files.
    run("chmod", "-R", "go=", pair.directory)
    pair.copy_to_hosts()
    for name in DATABASES:
        for file in (sample / name).iterdir():
            if file.suffix != ".sql":
                shutil.copy(file, pair.folder(name))
                continue
            with closing(sqlite3.connect(pair.folder(name) / file.stem)) as database:
                database.executescript(file.read_text())


def turn_clock_back(sample: Path, network: Network) -> None:
    """Later processes run an hour after the sample was frozen, when its certificates were valid."""
    offset = int((sample / "frozen-at").read_text()) + 3600 - time.time()
    [library] = Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1")
    clock = {"LD_PRELOAD": str(library), "FAKETIME": f"{offset:+.0f}", "DONT_FAKE_MONOTONIC": "1"}
    os.environ.update(clock)
    network.env.update(clock)


def check(network: Network, sample: Path) -> None:
    """Runs the unchanged files, renews their certificates, and loses the active site."""
    pair = GeneratedPair(network)
    load(sample, pair)
    turn_clock_back(sample, network)
    for name in HOSTS:
        pair.start(name)
    profile = f"--config-file {pair.directory}/temporal.toml --profile west"
    wait_for("the release's files protect the namespace", lambda: meridian(f"status {profile}"))
    assert pair.as_client("upgraded") == "start upgraded"

    certificate = (pair.directory / "gateway/gateway.pem").read_text()
    # Exit code 5 means that the operator has steps to do.
    require_failure(f"pair rotate --dir {pair.directory}", 5, "gateway")
    assert (pair.directory / "gateway/gateway.pem").read_text() != certificate
    assert OWN_EDIT in (pair.directory / "west/settings.yaml").read_text()
    pair.copy_to_hosts()
    wait_for("the hosts use the new certificates", lambda: meridian(f"pair apply --dir {pair.directory}"))
    pair.require_armed()

    kill(pair.running["west"])
    assert pair.as_client("taken-over") == "start upgraded taken-over"
    print(f"ok: the pair {sample.name} continues in east")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    commands = parser.add_subparsers(dest="command", required=True)
    for name, about in (("freeze", "write a new sample"), ("check", "run a sample")):
        commands.add_parser(name, help=about).add_argument("sample", help=f"a folder of {SAMPLES}, such as format-6")
    client = commands.add_parser("client", help="call the gateway; the other commands run this")
    client.add_argument("action")
    client.add_argument("directory", type=Path)
    arguments = parser.parse_args()
    if arguments.command == "client":
        asyncio.run(call_gateway(arguments.action, arguments.directory))
        return
    sample = SAMPLES / arguments.sample
    if arguments.command == "freeze" and sample.exists():
        parser.error(f"{sample} exists; the samples of a release are never rewritten")
    with sandbox() as box:
        (freeze if arguments.command == "freeze" else check)(Network(box), sample)


if __name__ == "__main__":
    run_and_exit(main)
