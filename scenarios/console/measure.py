"""Times the overview with many namespaces, while the other cluster is healthy, frozen and dead."""

import argparse
import json
import os
import runpy
import signal
import statistics
import tempfile
import time
import urllib.request
from pathlib import Path

if not __package__:
    runpy.run_path(str(Path(__file__).resolve().parents[1] / "as_module.py"))

from scenarios.console.secured import http
from scenarios.harness.up import meridian_up
from scenarios.harness.wait import block_until

# Offsets from the first port of `meridian up`.
CLUSTER_STEP = 100
HTTP_OFFSET = 10
REQUESTS = 10
SETTLE_SECONDS = 600


def overview(port: int, is_refresh: bool) -> tuple[float, str]:
    headers = {"x-console-refresh": "1"} if is_refresh else {}
    start = time.monotonic()
    with http.open(urllib.request.Request(f"http://127.0.0.1:{port}/console", headers=headers)) as response:
        page = response.read().decode()
    return time.monotonic() - start, page


def report(label: str, port: int) -> None:
    for kind, is_refresh in (("page load", False), ("refresh", True)):
        seconds, pages = zip(*(overview(port, is_refresh) for _ in range(REQUESTS)), strict=True)
        complete = sum('data-refresh="0"' not in page for page in pages)
        print(
            f"{label:<22} {kind:<10} median {statistics.median(seconds):.3f} s, max {max(seconds):.3f} s, "
            f"{complete} of {REQUESTS} complete",
            flush=True,
        )


def register(port: int, name: str) -> None:
    body = {
        "namespace": name,
        "workflowExecutionRetentionPeriod": "86400s",
        "isGlobalNamespace": True,
        "clusters": [{"clusterName": "west"}, {"clusterName": "east"}],
    }
    request = urllib.request.Request(f"http://127.0.0.1:{port}/cluster/namespaces", json.dumps(body).encode())
    http.open(request).close()


def measure(west_pid: int, port_base: int, count: int) -> None:
    west, east = port_base + HTTP_OFFSET, port_base + CLUSTER_STEP + HTTP_OFFSET
    for number in range(1, count):
        register(west, f"tenant-{number:05}")
    block_until("the namespaces are ready", lambda: "Protected:" in overview(west, True)[1], seconds=SETTLE_SECONDS, every=2)
    report("active", west)
    report("standby", east)
    os.kill(west_pid, signal.SIGSTOP)
    try:
        report("standby, active frozen", east)
    finally:
        os.kill(west_pid, signal.SIGKILL)
    report("standby, active dead", east)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary")
    parser.add_argument("--namespaces", type=int, default=1000)
    parser.add_argument("--port-base", type=int, default=17233)
    args = parser.parse_args()
    with (
        tempfile.TemporaryDirectory() as folder,
        meridian_up(args.binary, Path(folder, "data"), Path(folder, "up.log"), args.port_base, "--processes", "--log", "error") as pids,
    ):
        measure(pids["west"], args.port_base, args.namespaces)


if __name__ == "__main__":
    main()
