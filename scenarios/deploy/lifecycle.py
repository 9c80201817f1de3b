"""Follows the guides from a default Temporal Server to an armed pair, and through each job of its maintenance.

An application runs throughout. Between the commands of a page, the check does only what its prose asks of the reader.
"""

import json
import os
import re
import shutil
import signal
import ssl
import subprocess
import sys
import threading
import urllib.request
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import yaml

from scenarios.deploy import application
from scenarios.deploy.guide import (
    PASSWORD,
    certificate,
    create_databases,
    is_rejected,
    profile,
    require_failure,
)
from scenarios.deploy.hosts import Network
from scenarios.deploy.sandbox import LOGS, ROOT, meridian, run, sandbox, stop, wait_for
from scenarios.manual import document
from scenarios.manual.page import Page

MIGRATION = ROOT / "docs/guides/migrate-to-a-pair.md"
MAINTENANCE = ROOT / "docs/guides/maintain-a-pair.md"
COMMANDS_MAX = 3
TEMPORAL = "temporal.example.com:7233"
BALANCER = "orders.example.com:7233"


def printed_toml(page: Path, key: str) -> str:
    """Returns the page's one TOML example with this key."""
    examples = [part for part in document.parse(page.read_text()) if not isinstance(part, document.Line)]
    [text] = [part.text for part in examples if part.language == "toml" and f"{key} = " in part.text]
    return text


def merged(base: Any, keys: Any) -> Any:
    if isinstance(base, dict) and isinstance(keys, dict):
        return base | {key: merged(base.get(key), value) for key, value in keys.items()}
    return keys


class Lifecycle:
    def __init__(self, network: Network) -> None:
        self.network = network
        self.box = network.box
        self.database = create_databases(network)
        # The guide has the addresses of the first two.
        self.hosts = {name: network.add_host(f"{name}.example.com") for name in ("west", "west-2", "east", "witness", "orders", "temporal")}
        self.pair = self.box.folder / "pair"
        self.record = self.box.write("record", "")
        self.sites = ["west", "east"]
        self.target: list[object] = [TEMPORAL]
        self.application: subprocess.Popen[bytes] | None = None
        # The credentials that the application has now, for the connections of `no_call_fails`.
        self.context = ssl.create_default_context()

    def open(self, path: Path) -> Page:
        page = Page(path, self.box.folder, {**self.network.env, "DATABASE_PASSWORD": PASSWORD}, print, timeout=600)
        self.box.stack.callback(shutil.copy, self.box.folder / "shell.log", LOGS)
        self.box.stack.callback(page.close)
        return page

    @contextmanager
    def job(self, page: Page) -> Iterator[None]:
        """Requires that a job takes few commands, leaves the pair protected, and loses nothing."""
        before = list(page.remaining)
        yield
        text = "".join(block.text for block in before if block not in page.remaining)
        assert 1 <= len(re.findall(r"\bmeridian ", text)) <= COMMANDS_MAX, text
        for site in self.sites:
            [orders] = json.loads(meridian(f"status -n orders --timeout 10s -o json {profile(self.pair, site)}"))["namespaces"]
            assert orders["current"] == ("automatic" if len(self.sites) == 2 else "none"), orders
        self.wait_for_calls()
        print(run(sys.executable, application.__file__, "verify", self.record, *self.target))

    def wait_for_calls(self) -> None:
        before = len(application.entries(self.record, "payment"))
        wait_for("the application's calls succeed", lambda: len(application.entries(self.record, "payment")) >= before + 2)

    def restart_application(self) -> None:
        if self.application:
            stop(self.application)
        self.application = self.box.start("application", sys.executable, application.__file__, "run", self.record, *self.target)
        self.wait_for_calls()

    def update_application(self) -> None:
        files = shutil.copytree(self.pair / "client", self.box.folder / "client", dirs_exist_ok=True)
        context = ssl.create_default_context(cafile=files / "ca.pem")
        context.load_cert_chain(files / "client.pem", files / "client.key")
        self.context = context
        self.target = [BALANCER, files]
        self.restart_application()

    @contextmanager
    def no_call_fails(self) -> Iterator[None]:
        """An SDK keeps its connection and retries, so this also calls both sites on new connections."""
        done = threading.Event()

        def call(site: str) -> int:
            calls = 0
            while not done.wait(0.3):
                url = f"https://{site}.example.com:7243/namespaces/orders/workflows/{application.ACCOUNTS[0]}"
                urllib.request.urlopen(url, context=self.context, timeout=30).close()
                calls += 1
            return calls

        failed = application.entries(self.record, "failed")
        with ThreadPoolExecutor() as pool:
            counts = pool.map(call, self.sites)
            try:
                yield
            finally:
                done.set()
            assert min(counts) > 0
        assert application.entries(self.record, "failed") == failed

    def edit(self, pattern: str, replacement: str) -> None:
        """Replaces the first match in pair.toml. West's section comes before east's."""
        text, count = re.subn(pattern, replacement, (self.pair / "pair.toml").read_text(), count=1, flags=re.DOTALL)
        assert count == 1, pattern
        (self.pair / "pair.toml").write_text(text)

    def require_refusal(self, pattern: str, replacement: str, message: str) -> None:
        before = {file: file.read_text() for file in [self.pair / "pair.toml", *self.pair.glob("*/*.*")]}
        self.edit(pattern, replacement)
        require_failure(f"pair apply --dir {self.pair}", 1, message)
        (self.pair / "pair.toml").write_text(before[self.pair / "pair.toml"])
        assert all(file.read_text() == text for file, text in before.items())

    def start_temporal(self, binary: str, keys: Any) -> subprocess.Popen[bytes]:
        config = merged(yaml.safe_load((ROOT / "scenarios/deploy/temporal.yaml").read_text()), keys)
        server = self.hosts["temporal"].start(binary, "-config", self.box.write("temporal.yaml", config))
        wait_for("Temporal serves", lambda: meridian(f"namespace list --address {TEMPORAL}"))
        return server

    def migrate(self, binary: str) -> None:
        page = self.open(MIGRATION)
        temporal = self.start_temporal(binary, {})
        meridian(f"namespace register -n orders --address {TEMPORAL}")
        wait_for("Temporal has the namespace", lambda: urllib.request.urlopen("http://temporal.example.com:7243/namespaces/orders/workflows", timeout=30))
        self.restart_application()
        with self.job(page):
            page.run("1. Generate and start the pair")
            addresses = [f"{site.upper()}_ADDRESS={self.hosts[site].address}:7233" for site in self.sites]
            self.hosts["orders"].start("env", *addresses, f"ADMIN_SOCKET={self.box.folder}/admin.sock", "haproxy", "-f", self.pair / "haproxy.cfg")
            files = shutil.copytree(self.pair / "temporal", self.hosts["temporal"].home / "meridian")
            keys = (files / "config.yaml").read_text().replace("/etc/temporal/meridian", str(files))
            stop(temporal)
            temporal = self.start_temporal(binary, yaml.safe_load(keys))
            # An early `apply` must not register an empty namespace under the same name.
            require_failure(f"pair apply --dir {self.pair}", 5, "meridian migrate --from")
            page.run("3. Hand over")
            self.wait_for_calls()
            self.update_application()
            self.require_refusal(r"\[temporal\].*", "", "may still replicate with Temporal")
            self.edit("keep_replica = true\n", printed_toml(MIGRATION, "keep_replica"))
            # Saves the five minutes that the reader waits after the handover, and after the takeover.
            self.edit("(?=protection = )", 'min_interval = "1s"\n')
            page.run("4. Leave Temporal")
            temporal.kill()
        assert not page.remaining

    def lose_and_rebuild_west(self, page: Page) -> None:
        self.require_refusal('/west"', '/empty"', "orders is active in west")
        self.require_refusal('min_interval.*"automatic"', 'protection = "asynchronous"', "--reduce-protection")
        home = self.hosts["west"].home
        os.kill(int((home / "meridian-west.pid").read_text()), signal.SIGKILL)
        shutil.rmtree(home)
        self.database.query("postgres", "DROP DATABASE west WITH (FORCE)")
        self.wait_for_calls()
        require_failure(f"status {profile(self.pair, 'east')}", 1, "NOT PROTECTED")
        self.require_refusal('/east"', '/empty"', "west does not respond")
        with self.job(page):
            home.mkdir()
            self.database.create("west")
            page.run("Rebuild a lost site")
        with self.job(page):
            page.run("Fail back")
        assert json.loads(meridian(f"namespace describe -o json {profile(self.pair, 'east')}"))["active_cluster"] == "west"

    def add_host(self, page: Page) -> None:
        with self.job(page):
            self.edit("(?=shards = )", printed_toml(MAINTENANCE, "hosts"))
            page.run("Add a host")
        west = json.loads(meridian(f"status --timeout 10s -o json {profile(self.pair, 'west')}"))["clusters"][0]
        assert ["history" in host["services"] for host in west["hosts"]] == [True, True], west
        # The other site's certificate is from the same CA.
        internal = f"--address {self.hosts['west-2'].address}:7234 --tls-server-name west"
        require_failure(f"cluster list {internal} {certificate(self.pair, 'east')}", 1, "accepts only the services of cluster west")

    def rotate(self, page: Page) -> None:
        with self.job(page), self.no_call_fails():
            page.run("Renew the certificates")
            self.update_application()
        old = shutil.copytree(self.pair, self.box.folder / "old")
        with self.job(page), self.no_call_fails():
            page.run("1. Trust the new CAs")
            self.update_application()
            self.require_phase_waits_for("west-2", old / "west/ca.pem", "west")
            self.require_phase_waits_for("witness", old / "witness/ca.pem", "witness")
            page.run("2. Use the new certificates")
            self.update_application()
            page.run("3. Stop trusting the old CAs")
            meridian(f"pair apply --dir {self.pair}")
        self.require_rejected(old, "client", "operator", "east")
        shutil.copytree(self.pair, old, dirs_exist_ok=True)
        with self.job(page), self.no_call_fails():
            assert "in this order:\n  operator:" in page.run("Revoke a certificate")
        self.require_rejected(old, "operator")

    def require_phase_waits_for(self, host: str, old_file: Path, folder: str) -> None:
        def has_steps(of_hosts: str) -> bool:
            require_failure(f"pair rotate --ca --dir {self.pair}", 5, f"in this order:\n{of_hosts}  client:")
            return True

        # A host that is about to load the new file would show the same step.
        wait_for("every host has the new files", lambda: has_steps(""))
        installed = Path(shutil.copy(old_file, self.hosts[host].home / folder))
        name = self.hosts[host].name if folder == "witness" else self.hosts[host].address
        step = f"{folder}: copy {self.pair}/{folder} to {name}; no restart is needed"
        wait_for(f"only {host} has an old file", lambda: has_steps(f"  {step}\n"))
        require_failure(f"pair rotate --clients-updated --timeout 1s --dir {self.pair}", 5, "has not begun")
        shutil.copy(self.pair / folder / installed.name, installed)

    def require_rejected(self, old: Path, *holders: str) -> None:
        for holder in holders:
            # With the current CA, only the server can reject the connection.
            shutil.copy(self.pair / "operator/ca.pem", old / holder)
            for site in self.sites:
                assert is_rejected(f"namespace describe -n orders --address {site}.example.com:7233 {certificate(old, holder)}"), holder

    def change_shards(self, page: Page) -> None:
        self.require_refusal("shards = 16", "shards = 32", "new, empty database")
        with self.job(page):
            self.database.create("west_2")
            self.edit("database = [^\n]*\n", "")
            self.edit("shards = 16\n", printed_toml(MAINTENANCE, "shards"))
            page.run("Change the shard count")
        assert {one["name"]: one["shards"] for one in json.loads(meridian(f"cluster list -o json {profile(self.pair, 'east')}"))} == {"west": 32, "east": 16}
        # The new database must serve every run, and replicate from its new shards.
        meridian(f"namespace switchover --to west {profile(self.pair, 'east')}")
        self.wait_for_calls()
        run(sys.executable, application.__file__, "verify", self.record, *self.target)
        meridian(f"namespace switchover --to east {profile(self.pair, 'west')}")

    def remove_west(self, page: Page) -> None:
        west = r"\[\[site\]\].*?(?=\[\[site\]\])"
        self.require_refusal(west, "", "--reduce-protection")
        old = shutil.copytree(self.pair, self.box.folder / "with-west")
        with self.job(page):
            self.edit(west, "")
            self.edit(r"\[temporal\].*", "")
            self.sites = ["east"]
            page.run("Remove a site")
        self.require_rejected(old, "west", "temporal")


def main(temporal: str) -> None:
    with sandbox() as box:
        lifecycle = Lifecycle(Network(box))
        lifecycle.migrate(temporal)
        page = lifecycle.open(MAINTENANCE)
        page.run("Maintain a pair")
        lifecycle.lose_and_rebuild_west(page)
        lifecycle.add_host(page)
        lifecycle.rotate(page)
        lifecycle.change_shards(page)
        lifecycle.remove_west(page)
        assert not page.remaining


if __name__ == "__main__":
    main(sys.argv[1])
