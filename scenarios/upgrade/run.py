"""Tests upgrades from the released binaries to the binary in MERIDIAN_BIN, under Python SDK load, and compares
their failing commands.

Needs PostgreSQL, the packages of scenarios/python/requirements.txt, and this repository's history.
"""

import argparse
import asyncio
import os
import re
import runpy
import shutil
import subprocess
import sys
import tempfile
import time
import traceback
from pathlib import Path

if not __package__:
    runpy.run_path(str(Path(__file__).resolve().parents[1] / "as_module.py"))

from scenarios.python.program import run_and_exit
from scenarios.upgrade.releases import RELEASES, ROOT
from scenarios.upgrade.test_armed import upgrade_armed_pair
from scenarios.upgrade.test_failures import compare_failures
from scenarios.upgrade.test_pair import upgrade_pair
from scenarios.upgrade.test_rolling import guard_the_schema, replace_every_process

TESTS = {
    **{f"pair-{release.version}": (upgrade_pair, release) for release in RELEASES},
    # Earlier releases lack most of the commands and the JSON errors.
    **{f"failures-{release.version}": (compare_failures, release) for release in RELEASES if release.format_level >= 3},
    # The upgrade guide promises this for the last two releases.
    **{f"rolling-{release.version}": (replace_every_process, release) for release in RELEASES[-2:]},
    f"armed-{RELEASES[-1].version}": (upgrade_armed_pair, RELEASES[-1]),
    "schema-guard": (guard_the_schema, RELEASES[0]),
}


def supported_level(binary: Path) -> int:
    version = subprocess.check_output([binary, "--version"], text=True)
    found = re.search(r"format level (\d+)", version)
    if found is None:
        sys.exit(f"{binary} does not report a format level: {version}")
    return int(found[1])


def run_test(name: str, binary: Path, port: int) -> bool:
    test, release = TESTS[name]
    folder = Path(tempfile.mkdtemp(prefix=f"meridian-upgrade-{name}-"))
    print(f"{name}:")
    began = time.monotonic()
    try:
        asyncio.run(test(release, binary, supported_level(binary), folder, port))
    except Exception:  # noqa: BLE001 - any error fails this test, and the next one still runs
        traceback.print_exc()
        print(f"{name} FAILED; the server logs are in {folder}")
        return False
    shutil.rmtree(folder)
    print(f"{name} passed in {time.monotonic() - began:.0f} s")
    return True


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("tests", nargs="*", metavar="TEST", help=f"any of {', '.join(TESTS)}; all by default")
    parser.add_argument("--from", dest="source", choices=["last", "older"], help="only tests of the last release, or of the others")
    parser.add_argument("--port", type=int, default=27000, help="the first of 200 ports; a multiple of 100")
    arguments = parser.parse_args()
    if unknown := [name for name in arguments.tests if name not in TESTS]:
        parser.error(f"unknown test {unknown[0]}")
    if arguments.port % 100 != 0:
        parser.error("--port must be a multiple of 100")
    binary = Path(os.environ.get("MERIDIAN_BIN", ROOT / "target/debug/meridian")).resolve()
    if not binary.exists():
        sys.exit(f"{binary} does not exist; run `cargo build`, or set MERIDIAN_BIN")
    names = arguments.tests or list(TESTS)
    if arguments.source:
        names = [name for name in names if (TESTS[name][1] == RELEASES[-1]) == (arguments.source == "last")]
    if not names:
        parser.error("--from excludes every named test")
    for name in names:
        TESTS[name][1].binary()
    results = [run_test(name, binary, arguments.port) for name in names]
    print(f"{results.count(True)} passed, {results.count(False)} failed")
    return 0 if all(results) else 1


if __name__ == "__main__":
    run_and_exit(main)
