"""Tests visibility on a real Elasticsearch or OpenSearch node, with the binary in MERIDIAN_BIN.

Needs Java, openssl, the `temporal` CLI, botocore and scenarios/python/requirements.txt.
"""

import argparse
import asyncio
import os
import subprocess
import tempfile
from pathlib import Path

from scenarios.python.program import run_and_exit
from scenarios.visibility import engine
from scenarios.visibility.test_access import aws_signing, tls_and_password
from scenarios.visibility.test_move import move_under_load
from scenarios.visibility.test_trust import (
    a_restore_rebuilds_the_index,
    an_index_has_one_database,
    drainage_waits_for_the_index,
)

ROOT = Path(__file__).resolve().parents[2]
# The last one needs Elasticsearch, and leaves its security on.
TESTS = {
    "move": move_under_load,
    "drainage": drainage_waits_for_the_index,
    "owner": an_index_has_one_database,
    "restore": a_restore_rebuilds_the_index,
    "aws": aws_signing,
    "tls": tls_and_password,
}


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("installation", type=Path, help="the folder with bin/elasticsearch or bin/opensearch")
    parser.add_argument("tests", nargs="+", choices=["store", *TESTS])
    parser.add_argument("--port", type=int, default=27400, help="the first of 100 ports; a multiple of 100")
    arguments = parser.parse_args()
    binary = Path(os.environ.get("MERIDIAN_BIN", ROOT / "target/debug/meridian")).resolve()
    print(f"starting {arguments.installation}", flush=True)
    with engine.running(arguments.installation.resolve(), arguments.port + 50) as node:
        for name in arguments.tests:
            if name == "store":
                line = ["cargo", "test", "-p", "schema-elasticsearch", "--test", "server", "--", "--ignored"]
                subprocess.run(line, cwd=ROOT, env={**os.environ, "ELASTICSEARCH_URL": f"http://{node.address}"}, check=True)
            else:
                with tempfile.TemporaryDirectory() as folder:
                    asyncio.run(TESTS[name](node, binary, Path(folder), arguments.port))
            print(f"{name} passed", flush=True)
    return 0


if __name__ == "__main__":
    run_and_exit(main)
