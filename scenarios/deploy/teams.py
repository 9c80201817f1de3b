"""Several teams share a running pair: a new namespace and its clients, a gateway, and two copies of the directory."""

import json
import shutil
import subprocess
from pathlib import Path
from typing import Any

from scenarios.deploy.guide import profile, require_failure
from scenarios.deploy.hosts import Network
from scenarios.deploy.sandbox import LOGS, MERIDIAN, meridian, sandbox, stop, wait_for

NAMES = ("witness", "east", "west", "gateway")
TEAM = """
[[namespace]]
name = "billing"
protection = "automatic"
retention = "30d"
backup_retention = "7d"

[[client]]
name = "billing-workers"
namespaces = ["billing"]

[[client]]
name = "web-ui"
namespaces = ["*"]
role = "read"
"""


class SharedPair:
    def __init__(self, network: Network) -> None:
        self.pair = network.box.folder / "pair"
        self.hosts = {name: network.add_host(f"{name}.example.com") for name in NAMES}
        self.running: dict[str, subprocess.Popen[bytes]] = {}
        storage = network.box.folder / "backups"
        storage.mkdir()
        sites = "--site west=west.example.com --site east=east.example.com --witness witness.example.com --gateway gateway.example.com"
        meridian(f"pair init {sites} --shards 2 -n orders --backup-storage file://{storage} --dir {self.pair}")
        self.copy(*NAMES)
        for name in NAMES:
            self.start(name)
        wait_for("the pair is armed", lambda: meridian(f"pair apply --dir {self.pair}"))

    def copy(self, *names: str, source: Path | None = None) -> None:
        for name in names:
            shutil.copytree((source or self.pair) / name, self.hosts[name].home / name, dirs_exist_ok=True)

    def start(self, name: str) -> None:
        self.running[name] = self.hosts[name].start(self.hosts[name].home / name / "start.sh")

    def steps(self, command: str) -> dict[str, str]:
        """Runs a command that must leave steps, and returns them by their targets."""
        words = [MERIDIAN, "pair", *command.split(), "--dir", str(self.pair), "--timeout", "20s", "-o", "json"]
        result = subprocess.run(words, capture_output=True, text=True, timeout=120, check=False)
        assert result.returncode == 5, result
        return {step["target"]: step["text"] for step in reversed(json.loads(result.stdout)["steps"])}

    def status(self) -> Any:
        words = [MERIDIAN, "status", "--timeout", "10s", "-o", "json", *profile(self.pair, "west").split()]
        return json.loads(subprocess.run(words, capture_output=True, timeout=60, check=False).stdout)

    def problems(self, kind: str) -> list[str]:
        return [problem["detail"] for problem in self.status()["problems"] if problem["kind"] == kind]

    def client(self, name: str, source: Path | None = None) -> str:
        files = (source or self.pair) / "clients" / name
        return f"--address gateway.example.com:7240 --tls-ca-path {files}/ca.pem --tls-cert-path {files}/{name}.pem --tls-key-path {files}/{name}.key"

    def add_team(self) -> None:
        with (self.pair / "pair.toml").open("a") as description:
            description.write(TEAM)
        steps = self.steps("apply")
        assert set(steps) == {"east", "west", "clients/billing-workers", "clients/web-ui"}, steps
        assert all("no restart is needed" in steps[site] for site in ("east", "west")), steps
        self.copy("east", "west")
        meridian(f"pair apply --dir {self.pair}")

        status = self.status()
        assert {(it["namespace"], it["active"], it["current"]) for it in status["namespaces"] if it["standbys"]} == {
            ("orders", "west", "automatic"),
            ("billing", "west", "automatic"),
        }, status
        assert [it["namespace"] for it in status["backups"]] == ["billing"] and self.problems("description") == [], status
        assert json.loads(meridian(f"namespace describe -o json -n billing {self.client('billing-workers')}"))["retention_days"] == 30
        load = "bench --rate 4 --warmup 1s --duration 2s --workflow-pollers 2 --activity-pollers 1"
        meridian(f"{load} -n billing {self.client('billing-workers')}")
        require_failure(f"namespace describe -n orders {self.client('billing-workers')}", 1, "PermissionDenied")
        assert "orders" in meridian(f"namespace list {self.client('web-ui')}")
        require_failure(f"namespace register -n other {self.client('web-ui')}", 1, "PermissionDenied")
        assert "its file has changed" in meridian(f"audit list --what ConfigureAuthorization {profile(self.pair, 'west')}")

    def make_mistakes(self) -> None:
        description = self.pair / "pair.toml"
        text = description.read_text()
        for old, new, message in [('"orders"', '"Orders"', "only in case"), ('"orders"', '"order"', "--remove-access"), ('"30d"', '"30"', "at least a day")]:
            description.write_text(text.replace(old, new))
            require_failure(f"pair apply --dir {self.pair}", 1, message)
        description.write_text(text)

        configuration = self.hosts["west"].home / "west/meridian.yaml"
        configuration.write_text(configuration.read_text().replace('["billing:write"]', "["))
        wait_for("west keeps its rules", lambda: "the earlier one stays in use" in self.log("west"))
        meridian(f"namespace describe -n billing {self.client('billing-workers')}")

        meridian(f"namespace register -n stray {profile(self.pair, 'west')}")
        [problem] = self.problems("description")
        assert "does not describe stray" in problem, problem

    def log(self, name: str) -> str:
        return (LOGS / f"{name}.example.com.log").read_text()

    def watch_gateway(self) -> None:
        self.steps("rotate")
        self.copy("witness", "east", "west")
        assert set(self.steps("apply")) == {"gateway"}
        self.copy("gateway")
        meridian(f"pair apply --dir {self.pair}")

        self.running["gateway"].kill()
        wait_for("the gateway is missed", lambda: "without shutting down" in "".join(self.problems("gateway")))
        assert "no gateway is connected" in meridian(f"pair apply --dir {self.pair}")
        self.start("gateway")
        wait_for("the gateway is back", lambda: self.problems("gateway") == [])
        stop(self.running["gateway"])
        assert ["none is connected" in problem for problem in self.problems("gateway")] == [True]
        self.start("gateway")

    def use_old_copy(self) -> None:
        old = shutil.copytree(self.pair, self.pair.with_name("old"))
        self.steps("rotate --revoke billing-workers")
        self.copy(*NAMES)
        meridian(f"pair apply --dir {self.pair}")
        for command in ("apply", "apply --dry-run", "rotate"):
            require_failure(f"pair {command} --dir {old}", 1, "newer files than this directory")
        self.copy("east", "west", source=old)
        wait_for("west keeps its revocation list", lambda: "is older than the revocation list in use" in self.log("west"))
        require_failure(f"namespace describe -n billing {self.client('billing-workers', old)}", 1, "is revoked")
        meridian(f"namespace describe -n billing {self.client('billing-workers')}")


def main() -> None:
    with sandbox() as box:
        pair = SharedPair(Network(box))
        servers = [pair.running[name] for name in ("east", "west")]
        pair.add_team()
        pair.make_mistakes()
        pair.watch_gateway()
        pair.use_old_copy()
        assert all(server.poll() is None for server in servers)


if __name__ == "__main__":
    main()
