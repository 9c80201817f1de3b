"""Runs the test suite of an SDK against Temporal Server and against Meridian, and makes the table in docs/reference/compatibility.md of what
all suites came to; see README.md beside this file."""

import argparse
import asyncio
import contextlib
import datetime
import json
import os
import re
import subprocess
import sys
import tomllib
from pathlib import Path
from xml.etree import ElementTree

from scenarios.compat import armed_pair
from scenarios.compat import omes
from scenarios.compat import sdk_core
from scenarios.compat import servers
from scenarios.harness.process import listening, output_of, require_running, run
from scenarios.python.program import run_and_exit
from scenarios.compat.servers import CACHE, HERE, ROOT

PLAN = tomllib.loads((HERE / "suites.toml").read_text())
BEGIN, END = "<!-- made by cargo xtask compat -->\n", "<!-- end -->\n"
# By the name of each test that was not skipped, whether it passed.
Outcomes = dict[str, bool]


def of_junit(text: str) -> Outcomes:
    cases = [case for case in ElementTree.fromstring(text).iter("testcase") if case.find("skipped") is None]
    return {f"{case.get('classname')}.{case.get('name')}": case.find("failure") is None and case.find("error") is None for case in cases}


def of_go(text: str) -> Outcomes:
    """What `go test -v` prints. A test that began and did not end has failed; one that only holds others does not count."""
    ended = dict.fromkeys(re.findall(r"^=== RUN +(\S+)", text, re.M), "FAIL")
    ended |= {name: word for word, name in re.findall(r"^ *--- (PASS|FAIL|SKIP): (\S+)", text, re.M)}
    parents = {name.rpartition("/")[0] for name in ended}
    return {name: word == "PASS" for name, word in ended.items() if word != "SKIP" and name not in parents}


def of_tap(text: str) -> Outcomes:
    lines = re.findall(r"^(ok|not ok) \d* *-? *(.*)", text, re.M)
    failed = {name for word, name in lines if word != "ok"}
    return {name: name not in failed for _, name in lines if not re.search(r"# (SKIP|TODO)", name)}


FORMATS = {"junit": of_junit, "go": of_go, "tap": of_tap}
# The suites that come as packages, and need no command.
PACKAGED = {"rust": sdk_core, "go": omes}


@contextlib.contextmanager
def serving(server: str, arguments: argparse.Namespace, log: Path):
    """A server as the SDKs' suites expect theirs; gives its address."""
    settings = PLAN["settings"] | PLAN["suite_settings"].get(arguments.name, {})
    settings |= {key: json.loads(value) for key, value in (told.split("=", 1) for told in arguments.set)}
    attributes = dict(told.split("=", 1) for told in arguments.attribute) or PLAN["search_attributes"]
    if arguments.suite == "go":
        attributes = attributes | omes.ATTRIBUTES
    address = f"127.0.0.1:{arguments.port}"
    if server == "meridian" and arguments.armed_pair:
        running = armed_pair.armed_pair(settings, arguments.port, log)
    else:
        running = listening(servers.command(server, settings, arguments.port), log, arguments.port)
    with running as process:
        asyncio.run(servers.with_namespace(address, arguments.namespace, attributes))
        yield address
        if process:
            # If the server has exited, the later tests failed for that reason alone.
            require_running(process, log)


def outcomes_on(server: str, arguments: argparse.Namespace) -> Outcomes:
    folder = CACHE / "suites" / file_name(arguments.name) / server
    folder.mkdir(parents=True, exist_ok=True)
    print(f"{arguments.name} on {server}; what it prints is in {folder}", flush=True)
    tests = None if arguments.command else PACKAGED[arguments.suite].built()
    with serving(server, arguments, folder / "server.log") as address:
        if arguments.suite == "go":
            return of_go(omes.run(tests, address, folder))
        if arguments.suite == "rust":
            return sdk_core.run(tests, address, PLAN["left_out"], folder)
        results = folder / "results"
        results.unlink(missing_ok=True)
        told = {"SERVER": address, "RESULTS": str(results)}
        with open(folder / "output", "w") as output:
            subprocess.run(arguments.command, env=os.environ | told, stdout=output, stderr=output, check=False)
    servers.lacks(not results.exists(), f"a command that writes the file $RESULTS; see {folder / 'output'}")
    outcomes = FORMATS[arguments.format](results.read_text(errors="replace"))
    return {test: passed for test, passed in outcomes.items() if not re.search(PLAN["left_out"], test)}


def file_name(suite: str) -> str:
    return re.sub(r"[^a-z0-9.]+", "-", suite.lower())


def only_here(result: dict) -> dict[str, str | None]:
    """The tests that fail on Meridian and not on Temporal Server, each with its reason, if one is known."""
    failed = sorted(set(result["meridian"]["failed"]) - set(result["temporal"]["failed"]))
    # Unlike a waiver, a reason in a stored result explains only that run: the next run replaces it.
    stored = result["meridian"].get("reasons", {})
    return {test: next((known["reason"] for known in PLAN["known"] if re.search(known["tests"], test)), stored.get(test)) for test in failed}


def table() -> str:
    lines = ["| Suite | Passed on Temporal | Passed on Meridian | Failed only on Meridian |", "| --- " * 4 + "|"]
    reasons: dict[str, list[str]] = {}
    for file in sorted((HERE / "results").glob("*.json")):
        result = json.loads(file.read_text())
        if not {"temporal", "meridian"} <= result.keys():
            continue
        passed = [f"{side['run'] - len(side['failed'])} of {side['run']}" for side in (result["temporal"], result["meridian"])]
        lines.append(f"| {result['suite']} | {' | '.join(passed)} | {len(only_here(result))} |")
        for test, reason in only_here(result).items():
            reasons.setdefault(reason or "Cause unknown", []).append(f"`{test}`")
    return "\n".join([*lines, "", *(f"* {reason}: {', '.join(tests)}." for reason, tests in reasons.items()), ""])


def write_table() -> None:
    page = ROOT / "docs/reference/compatibility.md"
    before, rest = page.read_text().split(BEGIN)
    page.write_text(before + BEGIN + table() + END + rest.split(END, 1)[1])
    print(table())


def main() -> None:
    parser = argparse.ArgumentParser(prog="cargo xtask compat", description=__doc__)
    parser.add_argument("--on", choices=["temporal", "meridian"], help="this server alone; of the other the last result counts")
    parser.add_argument("--armed-pair", action="store_true", help="run Meridian as two clusters with automatic failover, behind their gateway")
    parser.add_argument("--check", action="store_true", help="write neither results nor table")
    parser.add_argument("--table", action="store_true", help="run nothing; make the table of the last results")
    parser.add_argument("--suite", choices=PACKAGED, help="what is run without a command; by default the tests of the Rust SDK")
    parser.add_argument("--name", help="of the suite that the command runs, with its version")
    parser.add_argument("--format", choices=FORMATS, default="junit", help="of what the command writes to $RESULTS")
    parser.add_argument("--set", action="append", default=[], metavar="KEY=JSON", help="a setting of both servers")
    parser.add_argument("--attribute", action="append", default=[], metavar="NAME=TYPE", help="a search attribute, instead of the usual ones")
    parser.add_argument("--namespace", default="default")
    parser.add_argument("--port", type=int, default=27433)
    parser.add_argument("command", nargs="*", help="runs a suite against $SERVER")
    arguments = parser.parse_args()
    if arguments.table:
        return write_table()
    if bool(arguments.name) != bool(arguments.command):
        parser.error("--name and a command go together")
    if arguments.suite and arguments.command:
        parser.error("--suite or a command, not both")
    if arguments.armed_pair and arguments.namespace != armed_pair.NAMESPACE:
        parser.error(f"--armed-pair arms only the namespace {armed_pair.NAMESPACE}")
    if not arguments.command:
        arguments.suite = arguments.suite or "rust"
        arguments.name = PACKAGED[arguments.suite].NAME
    servers.in_environment()

    file = HERE / "results" / f"{file_name(arguments.name)}.json"
    sides = {}
    for server in [arguments.on] if arguments.on else ["temporal", "meridian"]:
        outcomes = outcomes_on(server, arguments)
        servers.lacks(not any(outcomes.values()), "a suite of which some test passes")
        failed = sorted(test for test, passed in outcomes.items() if not passed)
        sides[server] = {"day": str(datetime.date.today()), "run": len(outcomes), "failed": failed}
        if server == "meridian":
            release = output_of(run(servers.meridian(), "--version")).split()[1]
            sides[server] |= {"release": release, "armed_pair": arguments.armed_pair}
        print(f"{len(outcomes) - len(failed)} of {len(outcomes)} passed", flush=True)
    result = (json.loads(file.read_text()) if file.exists() else {"suite": arguments.name}) | sides
    if not arguments.check:
        file.write_text(json.dumps(result, indent=1, ensure_ascii=False) + "\n")
        write_table()
    servers.lacks(not {"temporal", "meridian"} <= result.keys(), "a run on the other server, too, to compare with")
    wrong = [f"fails only on Meridian and has no waiver in suites.toml: {test}" for test, reason in only_here(result).items() if not reason]
    for test, reason in only_here(result).items():
        if reason:
            print(f"waived: {test}: {reason}")
    if result["meridian"]["run"] < result["temporal"]["run"]:
        wrong.append("fewer tests ran on Meridian than on Temporal Server")
    sys.exit("\n".join(wrong) or 0)


if __name__ == "__main__":
    run_and_exit(main)
