"""A generated pair with a witness and a gateway, on hosts of their own."""

import json
import shutil
import subprocess
from pathlib import Path
from typing import Any

from scenarios.deploy.guide import profile
from scenarios.deploy.hosts import Network
from scenarios.deploy.sandbox import LOGS, MERIDIAN, meridian, wait_for

NAMES = ("witness", "east", "west", "gateway")
INIT = "pair init --site west=west.example.com --site east=east.example.com --witness witness.example.com --gateway gateway.example.com --shards 2 -n orders"


class RunningPair:
    def __init__(self, network: Network, options: str = "") -> None:
        self.box = network.box
        self.pair = self.box.folder / "pair"
        self.hosts = {name: network.add_host(f"{name}.example.com") for name in NAMES}
        self.running: dict[str, subprocess.Popen[bytes]] = {}
        meridian(f"{INIT} {options} --dir {self.pair}")

    def install(self, options: str = "") -> None:
        self.copy(*self.hosts)
        for name in self.hosts:
            self.start(name)
        wait_for("the pair is armed", lambda: meridian(f"pair apply {options} --dir {self.pair}"))

    def describe(self, tables: str) -> None:
        with (self.pair / "pair.toml").open("a") as description:
            description.write(tables)

    def log(self, name: str) -> str:
        return (LOGS / f"{name}.example.com.log").read_text()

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

    def status(self, site: str = "west") -> Any:
        words = [MERIDIAN, "status", "--timeout", "10s", "-o", "json", *profile(self.pair, site).split()]
        return json.loads(subprocess.run(words, capture_output=True, timeout=60, check=False).stdout)

    def problems(self, kind: str, site: str = "west") -> list[str]:
        return [problem["detail"] for problem in self.status(site)["problems"] if problem["kind"] == kind]

    def client(self, name: str, source: Path | None = None) -> str:
        files = (source or self.pair) / "clients" / name
        return f"--address gateway.example.com:7240 --tls-ca-path {files}/ca.pem --tls-cert-path {files}/{name}.pem --tls-key-path {files}/{name}.key"
