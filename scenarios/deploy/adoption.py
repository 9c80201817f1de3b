"""Adopts a running pair that release 0.5.0 generated, and then replaces a lost site with a new one."""

import json
import re
import shutil
import subprocess
import sys
from pathlib import Path

from scenarios.deploy.guide import profile, require_failure, run_workflows_as_client
from scenarios.deploy.hosts import Network
from scenarios.deploy.sandbox import MERIDIAN, meridian, run, sandbox, stop, wait_for

OWN_EDITS = {"meridian.yaml": "log: { level: warn }\n", "settings.yaml": "frontend.namespaceRPS: [{ value: 500 }]\n"}


def contents(folder: Path) -> dict[Path, bytes]:
    return {file: file.read_bytes() for file in folder.rglob("*") if file.is_file()}


class Adoption:
    def __init__(self, network: Network) -> None:
        self.program = network.box.folder / "bin/meridian"
        self.pair = network.box.folder / "pair"
        self.apply = f"pair apply --dir {self.pair}"
        self.hosts = {name: network.add_host(f"{name}.example.com") for name in ("witness", "east", "west", "north")}
        self.running: dict[str, subprocess.Popen[bytes]] = {}

    def install(self, binary: str) -> None:
        self.program.unlink()
        self.program.symlink_to(binary)

    def deploy(self, *names: str) -> None:
        """Copies each folder to its host, and starts or restarts its process."""
        for name in names:
            if name in self.running:
                stop(self.running[name])
            folder = shutil.copytree(self.pair / name, self.hosts[name].home / name, dirs_exist_ok=True)
            self.running[name] = self.hosts[name].start(folder / "start.sh")

    def require_armed(self, active: str) -> None:
        [orders] = json.loads(meridian(f"{self.apply} -o json"))["namespaces"]
        assert (orders["active"], orders["protection"]) == (active, "automatic"), orders

    def generate(self, old: str) -> None:
        self.install(old)
        sites = "--site west=west.example.com --site east=east.example.com --witness witness.example.com"
        run(old, *f"pair init {sites} -n orders --shards 2 --dir {self.pair}".split())
        for name, line in OWN_EDITS.items():
            with (self.pair / "west" / name).open("a") as file:
                file.write(line)
        self.deploy("witness", "east", "west")
        for command in ("pair connect --also-profile east", "namespace update --durability sync", "auto enable"):
            run(old, *f"{command} {profile(self.pair, 'west')}".split())
        run_workflows_as_client(self.pair, "west.example.com")

    def adopt(self) -> None:
        before = contents(self.pair)
        require_failure(f"{self.apply} --dry-run", 5, "upgrade it to release 0.6.0")
        require_failure(f"pair rotate --dir {self.pair}", 1, "no pair.toml")
        assert contents(self.pair) == before
        require_failure(self.apply, 5, "upgrade it to release 0.6.0")
        assert all(line in (self.pair / "west" / name).read_text() for name, line in OWN_EDITS.items())
        assert all(file.read_bytes() == text for file, text in before.items() if file.suffix in (".pem", ".key"))
        self.install(MERIDIAN)
        self.deploy("witness")
        self.deploy("east")
        wait_for("east is protected beside the old west", lambda: meridian(f"status --timeout 10s {profile(self.pair, 'east')}"))
        meridian(f"namespace switchover --to east {profile(self.pair, 'west')}")
        self.deploy("west")
        self.require_armed("east")
        meridian(f"{self.apply} --dry-run")

    def replace_east(self) -> None:
        """East is active when it loses its database, and returns empty before any failover."""
        meridian(f"auto disable --until 1h {profile(self.pair, 'east')}")
        stop(self.running.pop("east"))
        shutil.rmtree(self.hosts["east"].home / "east")
        self.deploy("east")
        require_failure(self.apply, 1, "west has the only copy")
        stop(self.running.pop("east"))
        description = self.pair / "pair.toml"
        description.write_text(re.sub("version = 2$", "version = 3", description.read_text().replace("east", "north")))
        require_failure(f"{self.apply} --reduce-protection", 1, "orders is active in east")
        meridian(f"namespace failover --to west {profile(self.pair, 'west')}")
        require_failure(f"{self.apply} --reduce-protection", 5, "done: remove cluster east from west")
        self.deploy("witness", "north")
        shutil.copytree(self.pair / "west", self.hosts["west"].home / "west", dirs_exist_ok=True)
        # Saves the five minutes after the forced failover.
        description.write_text(description.read_text().replace("protection = ", 'min_interval = "1s"\nprotection = '))
        self.require_armed("west")
        results = json.loads(meridian(f"verify --full -n orders -o json {profile(self.pair, 'west')}"))["verifications"]
        assert {(one["from"], one["to"]) for one in results if one["checked_runs"]} == {("west", "north"), ("north", "west")}, results
        run_workflows_as_client(self.pair, "north.example.com")


if __name__ == "__main__":
    with sandbox() as box:
        adoption = Adoption(Network(box))
        adoption.generate(sys.argv[1])
        adoption.adopt()
        adoption.replace_east()
