"""A running pair follows the rebuilds that `pair apply --beside` prints, while an application uses its gateway."""

import json
import re
import shlex
import sys
import tomllib

from scenarios.deploy import application
from scenarios.deploy.application import entries
from scenarios.deploy.hosts import Network
from scenarios.deploy.running_pair import RunningPair
from scenarios.deploy.sandbox import MERIDIAN, meridian, run, sandbox, stop, wait_for

OTHER = "pair init --site west=west.other.example.com --site east=east.other.example.com --shards 2 -n billing"
APPLICATION = (sys.executable, application.__file__)
MASTER = "west"
GATEWAY = "gateway.example.com:7240"


class CollidingPair(RunningPair):
    def rebuild(self, site: str, instructions: str) -> None:
        """Does what the instructions and the steps of each later `pair apply` say."""
        self.evacuate(instructions)
        settings = re.search(r'name = "(\S+)", initial_failover_version = (\d+)', instructions)
        assert settings, instructions
        name, version = settings.groups()
        self.rename(site, name, version)
        steps = self.steps("apply --reduce-protection")
        assert "for good" in steps[site] and "restart" in steps["gateway"], steps

        stop(self.running.pop(site))
        self.hosts[name] = self.hosts.pop(site)
        self.copy(*self.hosts)
        self.start(name)
        self.restart("gateway")
        self.restart("witness")
        if site == MASTER:
            # The peer learns the master's new name only when it restarts.
            [peer] = set(self.hosts) - {name, "gateway", "witness"}
            self.evacuate(wait_for(f"{peer} must restart", lambda: self.steps("apply")[peer]))
            self.restart(peer)
        wait_for("the pair is armed", lambda: meridian(f"pair apply --dir {self.pair}"))

    def evacuate(self, step: str) -> None:
        command = re.search(r"meridian (cluster evacuate [^`]*)", step)
        assert command, step
        wait_for(command[1], lambda: run(MERIDIAN, *shlex.split(command[1])))

    def rename(self, site: str, name: str, version: str) -> None:
        """The new name is also a new folder on the site's host, and so a new SQLite database."""
        description = self.pair / "pair.toml"
        section = rf'name = "{site}"(.*?)initial_failover_version = \d+'
        description.write_text(re.sub(section, rf'name = "{name}"\1initial_failover_version = {version}', description.read_text(), count=1, flags=re.DOTALL))

    def restart(self, name: str) -> None:
        stop(self.running[name])
        self.start(name)


def main() -> None:
    with sandbox() as box:
        pair = CollidingPair(Network(box))
        pair.install()
        other = box.folder / "other"
        meridian(f"{OTHER} --dir {other}")
        record = box.write("record", "")
        arguments = (record, GATEWAY, pair.pair / "client")
        client = box.start("application", *APPLICATION, "run", *arguments)
        wait_for("the application works", lambda: entries(record, "payment"))

        for remaining in (["east", "west"], ["west"]):
            rebuilds = pair.steps(f"apply --beside {other}")
            assert sorted(rebuilds) == remaining, rebuilds
            pair.rebuild(remaining[0], rebuilds[remaining[0]])

        report = json.loads(meridian(f"pair apply --dir {pair.pair} --beside {other} -o json"))
        assert [(it["namespace"], it["protection"]) for it in report["namespaces"]] == [("orders", "automatic")], report
        sites = tomllib.loads((pair.pair / "pair.toml").read_text())["site"]
        assert [(it["name"], it["initial_failover_version"]) for it in sites] == [("west-2", 12), ("east-2", 11)], sites
        paid = len(entries(record, "payment"))
        wait_for("the application still works", lambda: paid < len(entries(record, "payment")))
        assert entries(record, "failed") == [] and client.poll() is None, entries(record, "failed")
        # The queries of the verification need its worker.
        print(run(*APPLICATION, "verify", *arguments))


if __name__ == "__main__":
    main()
