"""A namespace moves to another generated pair, back, and there for good, while an application uses the old pair's gateway."""

import json
import subprocess
import sys
from typing import Any

from scenarios.deploy import application
from scenarios.deploy.application import entries
from scenarios.deploy.guide import certificate, profile, require_failure
from scenarios.deploy.hosts import Network
from scenarios.deploy.running_pair import RunningPair
from scenarios.deploy.sandbox import MERIDIAN, meridian, run, sandbox, stop, wait_for

APPLICATION = (sys.executable, application.__file__)
GATEWAY = "gateway.example.com:7240"
SITES = "--site north=north.example.com --site south=south.example.com --witness witness-2.example.com"


class SecondPair(RunningPair):
    def __init__(self, network: Network, first: RunningPair, options: str) -> None:
        self.box = network.box
        self.pair = self.box.folder / "pair-2"
        hosts = {"witness": "witness-2", "south": "south", "north": "north"}
        self.hosts = {name: network.add_host(f"{host}.example.com") for name, host in hosts.items()}
        self.running = {}
        meridian(f"pair init {SITES} --shards 4 -n billing --beside {first.pair} {options} --dir {self.pair}")


class Move:
    def __init__(self, old: RunningPair, new: RunningPair) -> None:
        self.old, self.new = old, new

    def run(self, code: int, options: str = "", seconds_max: int = 900) -> Any:
        line = f"namespace move -n orders --from-pair {self.old.pair} --to-pair {self.new.pair} --max-pause 20s --timeout 3m -o json {options}"
        result = subprocess.run([MERIDIAN, *line.split()], capture_output=True, text=True, timeout=seconds_max, check=False)
        assert result.returncode == code, f"{options}: {result.returncode}\n{result.stdout}{result.stderr}"
        print(f"ok: move {options} exited with {code}")
        return json.loads(result.stdout)

    def connect(self) -> None:
        """Does the steps with which the pairs begin to trust each other."""
        self.run(5)
        self.copy_folders()
        stop(self.old.running["gateway"])
        self.old.start("gateway")

    def copy_folders(self) -> None:
        for pair in (self.new, self.old):
            pair.copy(*pair.hosts)


def protection(pair: RunningPair, site: str) -> list[tuple[str, str, str]]:
    return [(it["namespace"], it["active"], it["current"]) for it in pair.status(site)["namespaces"] if it["is_protected"]]


def prepare(move: Move) -> None:
    description = (move.old.pair / "pair.toml").read_text()
    planned = move.run(5, "--dry-run")
    assert any("does not reach north" in text for text in planned["warnings"]), planned
    assert (move.old.pair / "pair.toml").read_text() == description

    steps = {step["target"]: step["text"] for step in move.run(5)["steps"]}
    assert sorted(steps) == ["east", "gateway", "north", "south", "west"], steps
    assert all("no restart" in steps[site] for site in ("east", "north", "south", "west")), steps
    move.copy_folders()
    assert [it["check"] for it in move.run(1)["obstacles"]] == ["gateways"] * 2
    stop(move.old.running["gateway"])
    move.old.start("gateway")


def check_independence(move: Move) -> None:
    """Neither pair takes the namespace back or registers it again, and no access to another one has leaked."""
    for pair in (move.old, move.new):
        report = json.loads(meridian(f"pair apply --dir {pair.pair} -o json"))
        assert report["actions"] == [], report
    assert protection(move.new, "north") == [("billing", "north", "automatic"), ("orders", "north", "automatic")]
    assert [it["name"] for it in move.new.status("north")["clusters"]] == ["north", "south"]
    assert move.old.status()["namespaces"] == []
    for holder, namespace, is_allowed in (("client", "orders", True), ("client", "billing", False), ("operator", "orders", False)):
        line = f"namespace describe -n {namespace} --address {GATEWAY} {certificate(move.old.pair, holder)}"
        result = subprocess.run([MERIDIAN, *line.split()], capture_output=True, text=True, timeout=60, check=False)
        assert (result.returncode == 0) == is_allowed, result


def check_lowered_protection(move: Move) -> None:
    site = profile(move.new.pair, "north")
    meridian(f"auto disable -n orders {site}")
    assert [it["check"] for it in move.run(1)["obstacles"]] == ["protection"]
    assert move.new.problems("description", "north")
    meridian(f"auto enable -n orders {site}")


def check_revocation(move: Move) -> None:
    """The old pair reports a step until the new pair's hosts have its revocation list."""
    assert "neighbour" in move.old.steps("rotate --revoke client")
    move.old.copy(*move.old.hosts)
    assert "its files" in move.old.steps("apply")["neighbour"]
    move.new.steps("apply")
    assert "its hosts" in move.old.steps("apply")["neighbour"]
    move.new.copy(*move.new.hosts)
    wait_for("both pairs have the revocation", lambda: meridian(f"pair apply --dir {move.old.pair}"))


def check_replacement_of_cas(move: Move) -> None:
    """The second phase waits until the other pair's hosts trust the new CAs too."""
    move.old.steps("rotate --ca")
    move.old.copy(*move.old.hosts)
    # The steps of the callers are always listed. A new phase would list the sites again.
    remaining = {"neighbour", "operator", "gateway", "client"}
    wait_for("only the neighbour is missing the CAs", lambda: set(move.old.steps("rotate --clients-updated")) == remaining)
    require_failure(f"pair rotate --clients-updated --timeout 1s --dir {move.old.pair}", 5, "has not begun")


def check_silent_pair(move: Move) -> None:
    """The old pair may have its own namespace of that name, so the new pair's must not count as moved."""
    for site in ("east", "west"):
        stop(move.old.running[site])
    line = f"namespace move -n billing --from-pair {move.old.pair} --to-pair {move.new.pair} --dry-run"
    require_failure(line, 4, "west does not respond")
    for site in ("east", "west"):
        move.old.start(site)
    wait_for("the old pair works again", lambda: meridian(f"pair apply --dir {move.old.pair}"))


def main() -> None:
    with sandbox() as box:
        network = Network(box)
        storage = f"--backup-storage file://{box.folder}/backups"
        (box.folder / "backups").mkdir()
        old = RunningPair(network, storage)
        description = old.pair / "pair.toml"
        description.write_text(description.read_text().replace('name = "orders"', 'name = "orders"\nbackup_retention = "1d"'))
        subprocess.run([MERIDIAN, "pair", "apply", "--dir", str(old.pair), "--timeout", "0s"], capture_output=True, timeout=60, check=False)
        old.install()
        new = SecondPair(network, old, storage)
        new.install()
        move = Move(old, new)
        prepare(move)

        record = box.write("record", "")
        arguments = (record, GATEWAY, old.pair / "client")
        client = box.start("application", *APPLICATION, "run", *arguments)
        wait_for("the application works", lambda: entries(record, "payment"))
        assert move.run(0)["state"] == "moved"
        assert ("orders", "north", "automatic") in protection(new, "north")
        check_lowered_protection(move)
        assert move.run(0, "--back")["active"] == "west"
        assert protection(old, "west") == [("orders", "west", "automatic")]
        assert move.run(5, "--keep-for 0s")["state"] == "finished"
        move.copy_folders()
        assert move.run(0)["next_command"] is None
        check_independence(move)

        paid = len(entries(record, "payment"))
        wait_for("the application still works", lambda: paid < len(entries(record, "payment")))
        assert entries(record, "failed") == [] and client.poll() is None, entries(record, "failed")
        # The queries of the verification need its worker.
        print(run(*APPLICATION, "verify", *arguments))
        [backup] = new.status("north")["backups"]
        assert backup["is_current"] and backup["gaps"] == [], backup
        check_revocation(move)
        check_silent_pair(move)
        check_replacement_of_cas(move)


if __name__ == "__main__":
    main()
