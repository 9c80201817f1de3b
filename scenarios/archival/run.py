"""Tests archival on real processes, with the binaries in MERIDIAN_BIN and TEMPORAL_SERVER.

Needs minio, openssl, libfaketime, the `temporal` CLI, botocore, gcp-storage-emulator and scenarios/python/requirements.txt.
"""

import argparse
import asyncio
import importlib
import sys
import tempfile
from pathlib import Path

SCENARIOS = Path(__file__).resolve().parents[1]
sys.path += [str(SCENARIOS / folder) for folder in ("archival/tests", "python", "upgrade")]

from program import run_and_exit

TESTS = ["reads", "temporal", "kills", "failover", "memory"]


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("tests", nargs="*", default=TESTS, help=f"any of {', '.join(TESTS)}")
    parser.add_argument("--port", type=int, default=23000, help="the first of 200 ports; a multiple of 100")
    arguments = parser.parse_args()
    for name in arguments.tests:
        with tempfile.TemporaryDirectory() as folder, importlib.import_module("rig").Rig(Path(folder), arguments.port) as rig:
            asyncio.run(importlib.import_module(f"test_{name}").run(rig))
        print(f"{name} passed", flush=True)
    return 0


if __name__ == "__main__":
    run_and_exit(main)
