"""Follows docs/guides/kubernetes.md with real pods, while a stock SDK calls through the gateways.

Usage: pair.py CONTEXT TOOLS, with the output folder of `cargo xtask dist --image` and the folder of CI's tools.
"""

import json
import os
import shutil
import signal
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from http import HTTPStatus
from pathlib import Path
from urllib.error import HTTPError

from scenarios.deploy import application
from scenarios.deploy.buildah import build_image
from scenarios.deploy.guide import certificate, profile, require_failure
from scenarios.deploy.sandbox import (
    DEPLOY,
    LOGS,
    MERIDIAN,
    ROOT,
    meridian,
    run,
    sandbox,
    stop,
    wait_for,
)
from scenarios.kubernetes.admission import WRONG_CONTEXT
from scenarios.kubernetes.cloud import Cloud
from scenarios.kubernetes.node import Node, is_ready
from scenarios.kubernetes.releases import SITES, Releases, namespace_of
from scenarios.manual.page import Page

GUIDE = ROOT / "docs/guides/kubernetes.md"
IMAGES = {"IMAGE": "localhost/meridian:first", "NEW_IMAGE": "localhost/meridian:next"}
# The application runs in east's region, where the gateways' name leads to east's gateways.
RECORDS = {"east-meridian-gateway": "gateway.example.com", "west-meridian-gateway": "gateway.west.example.com"}
NAMES = ["witness.example.com", "west.example.com", "east.example.com", *RECORDS.values()]
COMMANDS_MAX = 8


def commands_in(script: str) -> list[str]:
    lines = (" ".join(line.split()) for line in script.replace("\\\n", " ").splitlines())
    return [line for line in lines if line.startswith(("meridian ", "kubectl ", "(kubectl ", "helm "))]


def set_up_workstation(cloud: Cloud, releases: Releases) -> dict[str, str]:
    """Returns the variables of an operator who has a checkout, the tools and three contexts."""
    box = releases.box
    (box.folder / "deploy").symlink_to(DEPLOY)
    (box.folder / "bin").mkdir()
    (box.folder / "bin/meridian").symlink_to(MERIDIAN)
    env = {"PATH": f"{box.folder}/bin:{os.environ['PATH']}", "HOME": str(box.folder), "KUBECONFIG": str(releases.kubeconfig)}
    return {**env, **IMAGES, "WEST_PASSWORD": cloud.password, "EAST_PASSWORD": cloud.password}


class Jobs:
    """An operator's jobs. After each, the pair must be protected, and no call may have failed."""

    def __init__(self, cloud: Cloud, releases: Releases) -> None:
        self.cloud = cloud
        self.releases = releases
        self.box = releases.box
        self.variables = set_up_workstation(cloud, releases)
        self.guide = Page(GUIDE, self.box.folder, self.variables, print, timeout=900)
        self.box.stack.callback(shutil.copy, self.box.folder / "shell.log", LOGS)
        self.box.stack.callback(self.guide.close)
        self.pair = self.box.folder / "pair"
        self.backups = cloud.node.isolation.create_folder("backups")
        self.record = self.box.write("calls", "")
        self.application = [self.record, "gateway.example.com:7240", self.pair / "client"]
        self.active = "west"
        self.may_have_restarted: set[str] = set()

    def install(self) -> None:
        for site in SITES:
            self.cloud.database.create(site)
        witness_volume = self.cloud.node.isolation.create_folder("witness")
        self.cloud.add_volume(witness_volume, "ReadWriteOnce")
        platform = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": namespace_of("east"), "labels": {"team": "platform"}}}
        self.releases.kubectl("east", "apply", "-f", self.box.write("namespace.json", json.dumps(platform)))
        section = "Install the pair"
        typed = [line for block in self.guide.remaining if block.section == section for line in commands_in(block.text)]
        output = self.guide.run(section)
        assert len(typed) <= COMMANDS_MAX and commands_in(output) == typed[1:], f"the guide differs from the printed commands:\n{output}"
        assert "orders is active in west; protection: automatic" in output, output
        assert (witness_volume / "witness.db").exists()
        assert "team=platform" in self.releases.kubectl("east", "get", "namespace", namespace_of("east"), "--show-labels")
        self._check_contexts()
        self._check_second_pair(typed[0])
        self.guide.run("Connect workers")
        inside = f"--tls-server-name east-meridian-gateway.{namespace_of('east')}.svc"
        meridian(f"namespace describe -n orders --address gateway.example.com:7240 {certificate(self.pair, 'client')} {inside}")
        self.box.start("application", sys.executable, application.__file__, "run", *self.application)

    def add_client(self) -> None:
        self.guide.run("Change the pair")
        before = self.releases.containers()
        assert "have older values" in self.guide.run("Add a namespace or a client")
        assert self.releases.containers() == before
        client = certificate(self.pair / "clients", "billing-workers")
        meridian(f"namespace describe -n billing --address gateway.example.com:7240 {client}")

    def configure_backups(self) -> None:
        for site in SITES:
            self.cloud.claim_shared_volume(namespace_of(site), self.backups)
        self._paste_step(self.guide.run("Configure backups"), "east")

    def upgrade(self) -> None:
        assert "witness: it does not report the current values" in self.guide.run("Upgrade")
        self.releases.wait_for_rollouts()
        images = {pod["spec"]["containers"][0]["image"] for pod in self.releases.all_pods()}
        assert images == {IMAGES["NEW_IMAGE"]}, images

    def delete_history_pod(self) -> None:
        victim = self.releases.pods("west", "history")[0]["metadata"]["name"]
        self.releases.kubectl("west", "delete", "pod", victim)

    def evict_frontends(self) -> None:
        """Evicts both frontends, as the drain of a node would. The budget must refuse the second eviction."""
        first, second = (pod["metadata"]["name"] for pod in self.releases.pods("west", "frontend"))
        self.releases.evict("west", first)
        try:
            self.releases.evict("west", second)
        except HTTPError as error:
            assert error.code == HTTPStatus.TOO_MANY_REQUESTS, error
        else:
            raise AssertionError("the disruption budget let both frontends be evicted")

    def renew_certificates(self) -> None:
        """No pod restarts. `pair apply` succeeds only when all servers, gateways and the witness have the new files."""
        before = self.releases.containers()
        self._paste_step(self.guide.run("Renew the certificates"), "witness")
        assert self.releases.containers() == before

    def replace_standby_database(self) -> None:
        self.cloud.database.drop("east")
        self.cloud.database.create("east")
        self.guide.run("Replace a lost database")
        self.may_have_restarted |= {pod["metadata"]["name"] for pod in self.releases.pods("east")}

    def lose_and_rebuild_west(self) -> None:
        """Disconnects west's pods without warning, so that they cannot hand anything over, and deletes the site and its database."""
        west = namespace_of("west")
        self.cloud.node.cut_off([pod["status"]["podIP"] for pod in self.releases.pods("west")])
        self.releases.kubectl("west", "delete", "namespace", west, "--wait=false")
        self.cloud.database.drop("west")
        wait_for("east takes over", lambda: all(self._active_cluster("east", name) == "east" for name in ("orders", "billing")))
        self.active = "east"
        self._wait_for_calls()
        self.releases.kubectl("west", "wait", "--for=delete", f"namespace/{west}", "--timeout=5m")
        self.cloud.database.create("west")
        with ThreadPoolExecutor() as pool:
            claim = pool.submit(self._claim_backups, west)
            self.guide.run("Rebuild a lost site")
            claim.result()

    def verify(self) -> None:
        """Checks every acknowledged call, and the backup that the pods have written to the shared volume."""
        assert not self.guide.remaining, self.guide.remaining
        print(run(sys.executable, application.__file__, "verify", *self.application))
        stop(self.box.processes.pop("application"))
        assert not application.entries(self.record, "failed")
        source = f"--from file://{self.backups}/orders"
        print(meridian(f"namespace backup verify {source} --key-file {self.box.folder}/backup.keys"))
        require_failure(f"namespace backup verify {source}", 1, "key")

    def check(self, job: str) -> None:
        self.releases.wait_for_rollouts()
        self._wait_for_calls()
        for site in SITES:
            wait_for(f"{site} reports the pair as protected after {job}", partial(meridian, f"status --timeout 10s {profile(self.pair, site)}"))
        assert self._active_cluster(self.active) == self.active, f"{job} has caused a failover"
        failed = application.entries(self.record, "failed")
        assert not failed, f"calls have failed during {job}: {failed}"
        wait_for("all pods are ready", lambda: all(map(is_ready, self.releases.all_pods())))
        restarted = {pod["metadata"]["name"] for pod in self.releases.all_pods() if pod["status"]["containerStatuses"][0]["restartCount"]}
        restarted -= self.may_have_restarted
        assert not restarted, f"these pods have restarted during {job}: {restarted}"
        self.box.processes.require_running()
        self.cloud.require_running()

    def _paste_step(self, output: str, target: str) -> None:
        """Runs the commands that `meridian pair` has printed. The guide has done the same, so they change nothing."""
        step = next(line for line in output.splitlines() if line.startswith(f"  {target}: "))
        self._shell(step.split("; run: ")[1])

    def _shell(self, line: str) -> str:
        return run("bash", "-c", line, cwd=self.box.folder, env=self.variables)

    def _check_second_pair(self, init: str) -> None:
        """Another pair with the same names and contexts must change nothing, also if its commands continue after a failure."""
        secrets = partial(self.releases.kubectl, "west", "get", "secrets", "-o", "yaml")
        before = secrets()
        commands = [line for line in commands_in(self._shell(f"{init} --dir second")) if "second/west" in line]
        for command, error in zip(commands, ["field is immutable", "secrets of another pair"], strict=True):
            assert error in self._shell(f"! (WEST_PASSWORD=other; {command}) 2>&1"), command
        assert secrets() == before

    def _check_contexts(self) -> None:
        """The install proves its contexts only if a wrong one fails."""
        try:
            self.releases.kubectl("west", "--context=east", "create", "configmap", "misplaced")
        except AssertionError as error:
            assert WRONG_CONTEXT in str(error), error
        else:
            raise AssertionError("east's context has written to west's namespace")

    def _claim_backups(self, namespace: str) -> None:
        """The claim is the operator's own object. It needs the namespace, which the guide's first command creates."""
        wait_for(f"{namespace} exists", partial(self.cloud.kube.call, f"api/v1/namespaces/{namespace}"))
        self.cloud.claim_shared_volume(namespace, self.backups)

    def _active_cluster(self, site: str, namespace: str = "orders") -> str:
        return str(json.loads(meridian(f"namespace describe -n {namespace} -o json {profile(self.pair, site)}"))["active_cluster"])

    def _wait_for_calls(self) -> None:
        before = len(application.entries(self.record, "payment"))
        wait_for("the application's calls succeed", lambda: len(application.entries(self.record, "payment")) >= before + 2)


def main(context: str, tools: str) -> None:
    # The node's cgroup must also be removed when CI stops the stage.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("stopped by SIGTERM"))
    with sandbox() as box:
        buildah = build_image(box, context)
        node = Node(box, Path(tools))
        node.import_pause_image(buildah)
        node.import_image(buildah, "meridian", *IMAGES.values())
        releases = Releases(node)
        box.stack.callback(releases.save_state)
        jobs = Jobs(Cloud(node, NAMES, RECORDS), releases)
        changes = (jobs.install, jobs.add_client, jobs.configure_backups, jobs.upgrade)
        losses = (jobs.replace_standby_database, jobs.lose_and_rebuild_west)
        for job in (*changes, jobs.delete_history_pod, jobs.evict_frontends, jobs.renew_certificates, *losses):
            began = time.monotonic()
            job()
            jobs.check(job.__name__)
            print(f"passed: {job.__name__}, in {time.monotonic() - began:.0f} s")
        jobs.verify()
        node.check_isolation()


if __name__ == "__main__":
    main(*sys.argv[1:])
