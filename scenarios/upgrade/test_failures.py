"""Commands that fail, or come close to it, give scripts the same exit codes and JSON as in a release."""

import json
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from scenarios.harness.client import NAMESPACE
from scenarios.harness.cluster import Cluster
from scenarios.harness.pair import Pair, sqlite_pair
from scenarios.harness.process import command, succeed
from scenarios.harness.wait import until
from scenarios.upgrade.releases import Release


@dataclass(frozen=True)
class Case:
    line: str
    exit_code: int
    # A release with a wrong exit code, which is no reference for this case.
    wrong_in: str = ""


@dataclass(frozen=True)
class Result:
    exit_code: int
    # The JSON on standard output, and the JSON error on the last line of standard error.
    output: Any
    error: Any


SWITCHOVER = f"namespace switchover -n {NAMESPACE}"
FAILOVER = f"namespace failover -n {NAMESPACE}"

# Commands that call a server run on the standby, east.
CONNECTED = [
    Case(f"{SWITCHOVER} --to east --max-pause 60s", 1),
    Case(f"{SWITCHOVER} --to east --max-pause 60s --dry-run", 1),
    Case(f"{SWITCHOVER} --to east --max-pause 1ms", 1),
    Case(f"{SWITCHOVER} --to east --max-pause soon", 64),
    Case(f"{SWITCHOVER} --to west", 1),
    Case(f"{SWITCHOVER} --to north", 1),
    Case("namespace switchover -n missing --to east", 1),
    Case("namespace switchover -n local --to west", 1),
    Case(f"{FAILOVER} --to west", 1),
    Case(f"{FAILOVER} --to north", 1),
    Case("namespace failover -n missing --to east", 1),
    Case("namespace failover -n local --to west", 1),
    Case("namespace describe -n missing", 1),
    Case("namespace register -n local", 1),
    Case(f"namespace update -n {NAMESPACE} --clusters west,north", 1),
    Case("verify -n missing", 1),
    Case("verify -n local", 3),
    Case("replication repair -n missing --to east", 3),
    Case(f"replication repair -n {NAMESPACE} --workflow-id missing", 1),
]
WITHOUT_STREAMS = [
    Case(f"{SWITCHOVER} --to east", 1),
    Case(f"{FAILOVER} --to east --accept-loss 0 --accept-unknown --dry-run", 0, wrong_in="0.4.0"),
    Case("namespace failover -n moved --to east --accept-loss 0 --accept-unknown", 0, wrong_in="0.4.0"),
]
ACTIVE_DOWN = [
    Case(f"{SWITCHOVER} --to east", 4),
    Case(f"{FAILOVER} --to east --dry-run", 3),
    Case(f"{FAILOVER} --to east --accept-loss 0", 3),
]
SERVER_DOWN = [Case(f"namespace describe -n {NAMESPACE}", 4)]
# These run with a secondary visibility store that is unreachable, and then malformed.
LEFTOVER_STORE = [Case(line, 0, wrong_in="0.4.0") for line in ["schema upgrade", "schema status"]]
MALFORMED_STORE = [Case("server --check", 0, wrong_in="0.4.0")]
# This runs with the writing mode `false`.
BOOLEAN_MODE = [Case("server --check", 0, wrong_in="0.4.0")]

Results = dict[tuple[str, Case], Result]


def parse(text: str) -> Any:
    try:
        return json.loads(text)
    except ValueError:
        return None


def differences(old: Any, new: Any, path: str) -> Iterator[str]:
    """Lists what a script that reads `old` misses in `new`. Texts and measurements may differ."""
    if old is None:
        return
    if isinstance(old, dict) and isinstance(new, dict):
        for key, value in old.items():
            if key in new:
                yield from differences(value, new[key], f"{path}.{key}")
            else:
                yield f"{path}.{key} is missing"
    elif isinstance(old, list) and isinstance(new, list):
        if old:
            yield from differences(old[0], new[0] if new else None, f"{path}[0]")
    elif type(old) is not type(new) or (old != new and (isinstance(old, bool) or path.endswith("code"))):
        yield f"{path} was {json.dumps(old)}, and is {json.dumps(new)}"


async def run_cases(binary: Path, situation: str, cases: list[Case], *options: str | Path) -> Results:
    results = {}
    for case in cases:
        ended = await command(binary, *case.line.split(), *options)
        last_line = ended.stderr.strip().rpartition("\n")[2]
        results[situation, case] = Result(ended.returncode, parse(ended.stdout), parse(last_line))
    return results


async def run_on_clusters(binary: Path, pair: Pair[Cluster]) -> Results:
    west, east = pair

    async def run(situation: str, cases: list[Case], cluster: Cluster) -> Results:
        return await run_cases(binary, situation, cases, "--address", cluster.address, "--output", "json")

    async def dry_run() -> str:
        line = [*SWITCHOVER.split(), "--to", "east", "--max-pause", "20s", "--dry-run"]
        return (await command(binary, *line, "--address", east.address)).stdout

    async def is_ready() -> bool:
        return "\nGO " in await dry_run()

    async def has_no_streams() -> bool:
        return "4 of 4 shards have no stream" in await dry_run()

    await pair.start()
    await pair.connect_clusters()
    for name in ("moved", NAMESPACE):
        await pair.register(name)
    await succeed(binary, "namespace", "register", "-n", "local", "--address", east.address)
    await until("a switchover is possible", is_ready)
    results = await run("connected", CONNECTED, east)

    disable = ["cluster", "upsert", "--frontend-address", west.address, "--disable-replication"]
    await succeed(binary, *disable, "--address", east.address)
    await until("the streams are closed", has_no_streams)
    results |= await run("without streams", WITHOUT_STREAMS, east)

    await west.stop()
    results |= await run("active down", ACTIVE_DOWN, east)
    await east.stop()
    return results | await run("server down", SERVER_DOWN, east)


async def run_on_files(binary: Path, cluster: Cluster) -> Results:
    config = json.loads(cluster.config.read_text())
    settings = cluster.config.with_name("settings.yaml")

    async def run(situation: str, cases: list[Case], changes: dict[str, Any]) -> Results:
        cluster.config.write_text(json.dumps(config | changes))
        return await run_cases(binary, situation, cases, "--config", cluster.config)

    def with_secondary(section: dict[str, Any]) -> dict[str, Any]:
        stores = config["persistence"]["datastores"] | {"unused": {"elasticsearch": section}}
        return {"persistence": config["persistence"] | {"secondaryVisibilityStore": "unused", "datastores": stores}}

    # The cluster has stopped, so nothing listens on its port.
    unreachable = {"url": {"scheme": "http", "host": cluster.address}, "indices": {"visibility": "v"}}
    settings.write_text("system.secondaryVisibilityWritingMode: [{ value: false }]\n")
    results = await run("leftover store", LEFTOVER_STORE, with_secondary(unreachable))
    results |= await run("malformed store", MALFORMED_STORE, with_secondary({"url": [1]}))
    return results | await run("boolean mode", BOOLEAN_MODE, {"dynamicConfigClient": {"filepath": str(settings)}})


async def record(binary: Path, folder: Path, port: int) -> Results:
    folder.mkdir()
    with sqlite_pair(binary, folder, port) as pair:
        return await run_on_clusters(binary, pair) | await run_on_files(binary, pair.active)


async def compare_failures(release: Release, new: Path, _level: int, folder: Path, port: int) -> None:
    before = await record(release.binary(), folder / "old", port)
    after = await record(new, folder / "new", port)
    problems = []
    for (situation, case), result in after.items():
        old, found = before[situation, case], []
        if result.exit_code != case.exit_code:
            found.append(f"exits with {result.exit_code} instead of {case.exit_code}")
        if (old.exit_code == case.exit_code) == (case.wrong_in == release.version):
            found.append(f"exited with {old.exit_code} in {release.version}")
        if case.wrong_in != release.version:
            found += [*differences(old.output, result.output, "output"), *differences(old.error, result.error, "error")]
        problems += [f"{situation}: meridian {case.line}: {problem}" for problem in found]
    assert not problems, "\n" + "\n".join(problems)
    print(f"  {len(after)} commands agree with {release.version}")
