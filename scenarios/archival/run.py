"""Tests archival, backups and rehearsals on real processes, with the binaries in MERIDIAN_BIN and TEMPORAL_SERVER.

Needs PostgreSQL, minio, openssl, libfaketime, the `temporal` CLI, botocore, gcp-storage-emulator and scenarios/python/requirements.txt.
"""

import argparse
import asyncio
import importlib
import subprocess
import sys
import tempfile
from pathlib import Path

from scenarios.archival.tests.rig import Rig
from scenarios.python.program import run_and_exit

TESTS = [
    "reads", "temporal", "kills", "failover", "memory",
    "restore", "backup_damage", "backup_deletion", "backup_rollback", "backup_switchover", "backup_moves",
    "undo", "undo_cases", "undo_families", "rehearsal", "rehearsal_builds",
]


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("tests", nargs="*", default=TESTS, help=f"any of {', '.join(TESTS)}")
    parser.add_argument("--port", type=int, default=23000, help="the first of 200 ports; a multiple of 100")
    arguments = parser.parse_args()
    *earlier, last = arguments.tests
    # An SDK's pollers can outlive their test, and would take tasks from the next test's servers.
    for name in earlier:
        line = [sys.executable, "-m", "scenarios.archival.run", "--port", str(arguments.port), name]
        if subprocess.run(line, check=False).returncode != 0:
            return 1
    with tempfile.TemporaryDirectory() as folder, Rig(Path(folder), arguments.port) as rig:
        asyncio.run(importlib.import_module(f"scenarios.archival.tests.test_{last}").run(rig))
    print(f"{last} passed", flush=True)
    return 0


if __name__ == "__main__":
    run_and_exit(main)
