"""Times the overview with many namespaces, while the other cluster is healthy, frozen and dead."""

import argparse
import json
import os
import re
import runpy
import signal
import statistics
import subprocess
import tempfile
import time
import urllib.request
from pathlib import Path

if not __package__:
    runpy.run_path(str(Path(__file__).resolve().parents[1] / "as_module.py"))

from scenarios.console.secured import http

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


def measure(up: subprocess.Popen[str], port_base: int, count: int) -> None:
    assert up.stdout
    welcome = ""
    while "Ctrl-C" not in welcome:
        line = up.stdout.readline()
        assert line, "`meridian up` exited"
        welcome += line
    [west_pid] = map(int, re.findall(r"west +process (\d+)", welcome))
    west, east = port_base + HTTP_OFFSET, port_base + CLUSTER_STEP + HTTP_OFFSET
    for number in range(1, count):
        register(west, f"tenant-{number:05}")
    deadline = time.monotonic() + SETTLE_SECONDS
    while "Protected:" not in overview(west, True)[1]:
        assert time.monotonic() < deadline, "the namespaces did not become ready"
        time.sleep(2)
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
    with tempfile.TemporaryDirectory() as folder:
        options = ["--data", folder, "--port-base", str(args.port_base), "--log", "error"]
        with subprocess.Popen([args.binary, "up", "--processes", *options], stdout=subprocess.PIPE, text=True) as up:
            try:
                measure(up, args.port_base, args.namespaces)
            finally:
                up.terminate()


if __name__ == "__main__":
    main()
