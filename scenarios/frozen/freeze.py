"""Freezes the databases of a release, for the tests in cluster/meridian/tests/it/frozen.rs.

Runs two clusters of the given binary, leaves every kind of work pending, kills them, and writes
their dumps with the steps that complete the work. Needs scenarios/python/requirements.txt and
PostgreSQL.
"""

import argparse
import asyncio
import json
import runpy
import socket
import sys
import tempfile
import time
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path

if not __package__:
    runpy.run_path(str(Path(__file__).resolve().parents[1] / "as_module.py"))

from scenarios.frozen import (
    format1,
    format2,
    format3,
    format4,
    format5,
    format6,
    multi_cluster,
)
from scenarios.frozen.sample import DUE_SECONDS, Sample
from scenarios.frozen.server import ENVIRONMENT, SampleCluster
from scenarios.frozen.stores import PostgresStore, Sqlite, Store
from scenarios.harness.pair import Pair
from scenarios.harness.postgres import postgres_server
from scenarios.harness.witness import Witness

SAMPLES = Path(__file__).resolve().parents[2] / "cluster/meridian/tests/samples/frozen"

SETTINGS = {
    "history.ReplicationTaskProcessorErrorRetryMaxAttempts": 5,
    "system.clusterMetadataRefreshInterval": "1s",
    "system.namespaceCacheRefreshInterval": "200ms",
}

Part = Callable[[Sample], None]

# Each part has the first format that can store its state. East receives the state of these parts.
REPLICATED: list[tuple[int, Part]] = [
    (1, multi_cluster.connect),
    (1, multi_cluster.conflicts),
    (1, multi_cluster.dead_letters),
    (1, multi_cluster.standby_run),
    (4, format4.parked_tasks),
    (4, format4.ledger_and_operations),
    (4, format4.idempotency_key),
    (4, format4.plans),
    (6, format6.fenced_namespace),
    (6, format6.backup_and_restore),
    (5, format5.armed_namespace),
    (5, format5.takeover),
    (3, format3.deleted_namespace),
    (3, format3.verification),
    (2, format2.namespace_settings),
    (6, format6.callback_keys),
    (1, format1.closed_runs),
    (1, format1.open_runs),
    (1, format1.activities),
    (5, format5.large_activity_input),
    (6, format6.priorities),
    (1, format1.search_attributes),
    (2, format2.updates),
    (2, format2.pauses),
    (2, format2.nexus_from_east),
    (2, format2.time_skipping),
    (2, format2.standalone_activities),
    (2, format2.visibility_dead_letter),
    (4, format4.deployments),
    (4, format4.archival_backlog),
    (4, format4.held_tasks),
]

# These parts run while east is down, and must end before their first timer is due.
UNSENT: list[tuple[int, Part]] = [
    (4, format4.standalone_operations),
    (2, format2.nexus),
    (2, format2.undelivered_callback),
    (1, format1.due_runs),
    (1, format1.due_activities),
    (2, format2.schedules),
    (2, format2.batch_job),
    (1, multi_cluster.unsent_work),
    (2, format2.audit_log),
]

# Long enough for write-behind state, visibility rows and queue positions to be stored.
FLUSH_SECONDS = 4


def run_parts(sample: Sample, parts: list[tuple[int, Part]]) -> None:
    """Runs the parts that the sample's format can store."""
    for first_format, part in parts:
        if first_format <= sample.format:
            print(f"  {part.__module__}.{part.__name__}", file=sys.stderr)
            part(sample)
    time.sleep(FLUSH_SECONDS)


def record_namespace(sample: Sample, namespace: str) -> None:
    """Records the namespace, its visibility rows and all its histories as west returns them."""
    west, selector = sample.west, {"namespace": namespace}
    keys = ["namespaceInfo", "config", "replicationConfig", "failoverVersion", "isGlobalNamespace"]
    sample.expect_unchanged(west, "DescribeNamespace", selector, *keys)
    # Capabilities and limits describe the release, not the stored namespace.
    for key in ("capabilities", "limits", "supportsSchedules"):
        sample.stored[-1]["response"]["namespaceInfo"].pop(key, None)
    rows = west.call("ListWorkflowExecutions", selector)["executions"]
    for row in rows:
        request = {**selector, "execution": row["execution"]}
        sample.expect_unchanged(west, "GetWorkflowExecutionHistory", request, "history")
        # A due timeout may close an open run as soon as the server starts.
        if "closeTime" not in row:
            del row["status"]
        # Format 1 did not index search attributes.
        if sample.format == 1:
            row.pop("searchAttributes", None)
    for cluster in ["west"] if namespace == "local" else ["west", "east"]:
        listed = {"on": cluster, "read": "ListWorkflowExecutions", "request": selector}
        if cluster == "west":
            sample.stored.append({**listed, "response": {"executions": rows}})
        runs = [{"execution": row["execution"]} for row in rows]
        sample.finished.append({**listed, "response": {"executions": runs}})
        running = {**selector, "query": "ExecutionStatus = 'Running'"}
        sample.finished.append({**listed, "request": running, "response": {"executions": []}})


def write_state(sample: Sample) -> None:
    """Runs the clusters until the databases hold every kind of state, and kills them."""
    sample.west.start_and_connect()
    sample.east.start_and_connect()
    run_parts(sample, REPLICATED)
    if sample.format >= 4:
        asyncio.run(sample.east.stop())
    else:
        sample.east.kill()
    deadline = time.monotonic() + DUE_SECONDS
    run_parts(sample, UNSENT)
    for namespace in ("orders", "remote", "local", "clash"):
        record_namespace(sample, namespace)
    # This part comes last, because no later commit completes.
    format1.external_calls(sample)
    sample.west.kill()
    sample.witness.kill()
    if time.monotonic() > deadline:
        raise RuntimeError(
            "timers fired before the server was killed; retry on a less busy machine"
        )


def manifest(sample: Sample) -> str:
    """Returns steps.json, with one step on each line."""
    addresses = {cluster.name: cluster.address for cluster in (sample.west, sample.east)}
    fields = [f'"format": {sample.format}', f'"addresses": {json.dumps(addresses)}']
    if sample.format >= 4:
        fields.append(f'"archive": "{sample.archive}"')
    if sample.format >= 6:
        fields.append(f'"backups": "{sample.backups}"')
    for phase, steps in (
        ("stored", sample.stored),
        ("work", sample.work),
        ("finished", sample.finished),
        ("before_takeover", sample.before_takeover),
        ("after_takeover", sample.after_takeover),
    ):
        if not steps:
            continue
        lines = ",\n".join(json.dumps(step, separators=(",", ":")) for step in steps)
        fields.append(f'"{phase}": [\n{lines}\n]')
    return "{\n" + ",\n".join(fields) + "\n}\n"


def check_portable(name: str, text: str, folder: Path) -> None:
    """Fails if the file contains the host name or a path of this machine, as text or in hex."""
    host = socket.gethostname()
    # A very short name occurs in binary data by chance. Identities have the form `user@host`.
    for private in (host if len(host) > 4 else f"@{host}", str(folder), str(Path.home())):
        if private in text or private.encode().hex() in text.lower():
            raise RuntimeError(f"{name} contains {private!r}")


def freeze(binary: Path, format_level: int, kind: str, port: int) -> dict[str, bytes]:
    """Returns the files of one sample by name."""
    with ExitStack() as cleanup:
        folder = Path(cleanup.enter_context(tempfile.TemporaryDirectory()))
        settings = SETTINGS | (format2.SETTINGS if format_level >= 2 else {})
        settings |= format4.SETTINGS if format_level >= 4 else {}
        witness = Witness(binary, folder, port + 21, "--no-tls --data witness.db", ENVIRONMENT)
        if format_level >= 5:
            settings |= format5.SETTINGS | {"system.witnessAddress": witness.address}
        sections = format4.SECTIONS if format_level >= 4 else {}
        archive = cleanup.enter_context(tempfile.TemporaryDirectory(prefix="archive-", dir="/tmp"))
        backups = cleanup.enter_context(tempfile.TemporaryDirectory(prefix="backups-", dir="/tmp"))
        store: Store = Sqlite(folder)
        if kind == "postgres":
            store = PostgresStore(cleanup.enter_context(postgres_server(folder, port + 20)))
        west = SampleCluster("west", binary, folder, port, store)
        east = SampleCluster("east", binary, folder, port + 10, store)
        for cluster in cleanup.enter_context(Pair(west, east)):
            cluster.configure(sections)
            cluster.write_settings(settings)
            asyncio.run(cluster.schema("setup"))
        cleanup.callback(witness.kill)
        sample = Sample(format_level, west, east, witness, store, archive, backups)
        try:
            write_state(sample)
        except Exception:
            for log in folder.glob("*.log"):
                print(
                    f"end of {log.name}:",
                    *log.read_text().splitlines()[-15:],
                    sep="\n",
                    file=sys.stderr,
                )
            raise
        files = {**store.dump("west"), **store.dump("east"), "steps.json": manifest(sample)}
        if format_level >= 5:
            # The witness uses SQLite, whatever the clusters use.
            files |= Sqlite(folder).dump("witness")
        for name, text in files.items():
            check_portable(name, text, folder)
        objects = (path for path in Path(backups).rglob("*") if path.is_file())
        backup = {f"backups/{path.relative_to(backups)}": path.read_bytes() for path in objects}
        return backup | {name: text.encode() for name, text in files.items()}


def main() -> None:
    """Writes the samples that the arguments ask for."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path, help="the meridian binary of the release")
    parser.add_argument("--format", type=int, required=True, help="the format level of the release")
    parser.add_argument("--store", choices=["sqlite", "postgres"], help="freeze only this store")
    parser.add_argument(
        "--port", type=int, default=14100, help="the first of 22 free five-digit ports"
    )
    arguments = parser.parse_args()
    if not 10000 <= arguments.port <= 65500:
        parser.error("--port must be between 10000 and 65500")
    for kind in [arguments.store] if arguments.store else ["sqlite", "postgres"]:
        target = SAMPLES / f"format-{arguments.format}-{kind}"
        if target.exists():
            parser.error(f"{target} exists; the samples of a release are never rewritten")
        print(f"writing {target.name}", file=sys.stderr)
        files = freeze(arguments.binary.resolve(), arguments.format, kind, arguments.port)
        for name, content in files.items():
            (target / name).parent.mkdir(parents=True, exist_ok=True)
            (target / name).write_bytes(content)
    due = "an hour" if arguments.format >= 6 else f"{DUE_SECONDS} seconds"
    print(f"the timers of the new samples are due in {due}; test them after that", file=sys.stderr)


if __name__ == "__main__":
    main()
