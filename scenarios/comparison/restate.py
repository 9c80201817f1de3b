"""Measures Restate. Its server calls out at start, so this file runs itself in a network namespace with only loopback."""

import contextlib
import json
import os
import shutil
import socket
import subprocess
import sys
import urllib.request
from pathlib import Path

from scenarios.comparison import usage
from scenarios.comparison.cases import LONE, RESTATE_STEPS, Case, CaseFailed
from scenarios.compat import servers
from scenarios.harness.process import listening
from scenarios.harness.wait import block_until

SOURCE = Path(__file__).resolve().parent / "restate"
INSTALLED = servers.CACHE / "restate"
ISOLATED = ["unshare", "--net", "--map-root-user"]
# The namespace is private, so Restate's default ports are free.
INGRESS_PORT, ADMIN_PORT, SERVICE_PORT = 8080, 9070, 9080
# Node.js compiles the service's code only after it has run for a while.
WARM_UP_SECONDS = 2.0


def install() -> None:
    for program in ["node", "npm", "unshare", "ip"]:
        servers.lacks(shutil.which(program) is None, f"{program} to measure Restate, or --servers without restate")
    servers.lacks(subprocess.run([*ISOLATED, "true"], check=False).returncode, "permission to create a network namespace for Restate")
    shutil.copytree(SOURCE, INSTALLED, dirs_exist_ok=True)
    # The install scripts would report the installation to a third party.
    command = ["npm", "install", "--ignore-scripts", "--no-audit", "--no-fund", "--prefer-offline", "--loglevel=error"]
    subprocess.run(command, cwd=INSTALLED, check=True, stdout=subprocess.DEVNULL)


def measure(case: Case, duration: float, folder: Path) -> dict[str, float]:
    # Without the user's variables, so that no proxy or Restate setting applies.
    environment = {
        "PATH": os.environ["PATH"], "HOME": str(Path.home()),
        "RESTATE_DISABLE_TELEMETRY": "true", "RESTATE_LOG_FILTER": "warn", "RESTATE_LOGGING": "WARN", "NO_COLOR": "1",
    }
    command = [*ISOLATED, sys.executable, "-m", __name__, case.workload, str(case.in_flight), str(duration), str(folder.resolve())]
    result = subprocess.run(command, cwd=servers.ROOT, env=environment, capture_output=True, text=True, check=False)
    if result.returncode:
        logs = "".join(log.read_text()[-500:] for log in folder.glob("*.log"))
        raise CaseFailed(f"{result.stderr[-1000:]}{logs}")
    figures: dict[str, float] = json.loads(result.stdout)
    return figures


def measure_isolated(case: Case, duration: float) -> dict[str, float]:
    servers.lacks([name for _, name in socket.if_nameindex()] != ["lo"], "a network namespace with only loopback")
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    # The package's own command is a Node.js wrapper around this binary.
    binary = next(INSTALLED.glob("node_modules/@restatedev/restate-server-*/bin/restate-server"))
    server = [str(binary), "--no-logo", "--listen-mode=tcp", "--bind-ip=127.0.0.1", "--advertised-host=127.0.0.1"]
    service = ["node", str(INSTALLED / "service.mjs"), str(SERVICE_PORT)]
    with contextlib.ExitStack() as running:
        pids = {}
        for name, command, port in [("service", service, SERVICE_PORT), ("server", server, INGRESS_PORT)]:
            process = running.enter_context(listening(command, Path(f"{name}.log"), port))
            running.callback(process.kill)
            pids[name] = process.pid
        post(ADMIN_PORT, "deployments", {"uri": f"http://127.0.0.1:{SERVICE_PORT}"})
        post(INGRESS_PORT, "steps/run", {"steps": 0})
        load(case, WARM_UP_SECONDS)
        meter = usage.CpuMeter(**pids)
        totals = load(case, duration)
        if case.workload == LONE:
            return {"p50_ms": totals["p50_ms"]}
        return meter.per_workflow(int(totals["workflows"])) | {
            "per_second": totals["workflows"] / totals["seconds"],
            "peak_memory_mb": usage.peak_memory_mb(pids["server"]),
        }


def post(port: int, path: str, body: object) -> None:
    """Retries, because the server opens its ports before it is ready."""
    request = urllib.request.Request(f"http://127.0.0.1:{port}/{path}", json.dumps(body).encode(), {"content-type": "application/json"})
    block_until(f"Restate accepts /{path}", lambda: urllib.request.urlopen(request, timeout=60), seconds=60, retry_on=(OSError,)).close()


def load(case: Case, seconds: float) -> dict[str, float]:
    arguments = [INGRESS_PORT, RESTATE_STEPS[case.workload], case.in_flight, seconds]
    output = subprocess.check_output(["node", str(INSTALLED / "load.mjs"), *map(str, arguments)], timeout=seconds + 60)
    totals: dict[str, float] = json.loads(output)
    return totals


if __name__ == "__main__":
    os.chdir(sys.argv[4])
    print(json.dumps(measure_isolated(Case("sqlite", sys.argv[1], "restate", int(sys.argv[2])), float(sys.argv[3]))))
