"""Runs a protected pair in real pods, and maintains it while a stock SDK calls through the gateways.

Usage: pair.py CONTEXT TOOLS, with the output folder of `cargo xtask dist --image` and the folder of CI's tools.
"""

import json
import signal
import sys
import time
from functools import partial
from http import HTTPStatus
from pathlib import Path
from typing import Any
from urllib.error import HTTPError

from scenarios.deploy import application
from scenarios.deploy.buildah import build_image
from scenarios.deploy.guide import profile, require_failure
from scenarios.deploy.sandbox import meridian, run, sandbox, stop, wait_for
from scenarios.kubernetes.cloud import Cloud
from scenarios.kubernetes.node import Node, is_ready
from scenarios.kubernetes.releases import IMAGE, NAMES, SERVICES, SITES, TAGS, Releases


class Jobs:
    """An operator's jobs. After each, the pair must be protected, and no call may have failed."""

    def __init__(self, releases: Releases) -> None:
        self.releases = releases
        self.box = releases.box
        self.pair = releases.pair
        self.record = self.box.write("calls", "")
        self.application = [self.record, "gateway.example.com:7240", self.pair / "client"]
        self.active = "west"

    def install(self) -> None:
        description = self.pair / "pair.toml"
        options = 'protection = "automatic"\nmin_interval = "0s"\nbackup_retention = "1h"'
        description.write_text(description.read_text().replace('protection = "automatic"', options))
        for release in SERVICES:
            self.releases.install(release)
        for release in SERVICES:
            self.releases.wait_for_rollout(release)
        self._apply()
        assert (self.releases.witness_volume / "witness.db").exists()
        self.box.start("application", sys.executable, application.__file__, "run", *self.application)

    def upgrade(self) -> None:
        """Replaces every pod, one release at a time."""
        self.releases.tag = TAGS[1]
        for release in ("witness", "east", "west", "gateway"):
            self.releases.helm("upgrade", release)
            self.releases.wait_for_rollout(release)
            images = {pod["spec"]["containers"][0]["image"] for pod in self.releases.pods(release)}
            assert images == {f"{IMAGE}:{TAGS[1]}"}, images
            self.check(f"the upgrade of {release}")

    def delete_history_pod(self) -> None:
        victim = self.releases.pods("west", "history")[0]["metadata"]["name"]
        self.releases.kubectl("west", "delete", "pod", victim)
        self.releases.wait_for_rollout("west")

    def evict_frontends(self) -> None:
        """Evicts both frontends, as the drain of a node would. The budget must refuse the second eviction."""
        first, second = (pod["metadata"]["name"] for pod in self.releases.pods("west", "frontend"))
        eviction = {"apiVersion": "policy/v1", "kind": "Eviction"}
        self.releases.kube.resource("west", f"pods/{first}/eviction", "POST", {**eviction, "metadata": {"name": first}})
        try:
            self.releases.kube.resource("west", f"pods/{second}/eviction", "POST", {**eviction, "metadata": {"name": second}})
        except HTTPError as error:
            assert error.code == HTTPStatus.TOO_MANY_REQUESTS, error
        else:
            raise AssertionError("the disruption budget let both frontends be evicted")
        self.releases.wait_for_rollout("west")

    def renew_certificates(self) -> None:
        """No pod restarts. `pair apply` succeeds only when all servers, gateways and the witness have the new files."""
        before = self._containers()
        require_failure(f"pair rotate --timeout 10s --dir {self.pair}", 5, "secrets.json")
        for release in SERVICES:
            self.releases.apply_secrets(release)
        self._apply()
        assert self._containers() == before

    def lose_and_rebuild_west(self) -> None:
        """Disconnects west's pods without warning, so that they cannot hand anything over, and deletes the site and its database."""
        self.releases.cloud.node.cut_off([pod["status"]["podIP"] for pod in self.releases.pods("west")])
        self.releases.kubectl("west", "delete", "namespace", "west", "--wait=false")
        self.releases.cloud.database.drop("west")
        wait_for("east takes over", lambda: self._active_cluster("east") == "east")
        self.active = "east"
        self._wait_for_calls()
        self.releases.kubectl("west", "wait", "--for=delete", "namespace/west", "--timeout=5m")
        self.releases.install("west")
        self.releases.wait_for_rollout("west")
        self._apply()

    def verify(self) -> None:
        """Checks every acknowledged call, and the backup that the pods have written to the shared volume."""
        print(run(sys.executable, application.__file__, "verify", *self.application))
        stop(self.box.processes.pop("application"))
        assert not application.entries(self.record, "failed")
        source = f"--from file://{self.releases.backups}/orders"
        print(meridian(f"namespace backup verify {source} --key-file {self.releases.backup_keys}"))
        require_failure(f"namespace backup verify {source}", 1, "key")

    def check(self, job: str) -> None:
        self._wait_for_calls()
        for site in SITES:
            wait_for(f"{site} reports the pair as protected after {job}", partial(meridian, f"status --timeout 10s {profile(self.pair, site)}"))
        assert self._active_cluster(self.active) == self.active, f"{job} has caused a failover"
        failed = application.entries(self.record, "failed")
        assert not failed, f"calls have failed during {job}: {failed}"
        wait_for("all pods are ready", lambda: all(map(is_ready, self._pods())))
        restarted = [pod["metadata"]["name"] for pod in self._pods() if pod["status"]["containerStatuses"][0]["restartCount"]]
        assert not restarted, f"these pods have restarted during {job}: {restarted}"
        self.box.processes.require_running()

    def _apply(self) -> None:
        print(meridian(f"pair apply --timeout 5m --dir {self.pair}"))

    def _active_cluster(self, site: str) -> str:
        return str(json.loads(meridian(f"namespace describe -n orders -o json {profile(self.pair, site)}"))["active_cluster"])

    def _containers(self) -> set[str]:
        return {pod["status"]["containerStatuses"][0]["containerID"] for pod in self._pods()}

    def _pods(self) -> list[Any]:
        return [pod for release in SERVICES for pod in self.releases.pods(release)]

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
        node.import_image(buildah, "meridian", *(f"{IMAGE}:{tag}" for tag in TAGS))
        releases = Releases(Cloud(node, NAMES))
        box.stack.callback(releases.save_state)
        jobs = Jobs(releases)
        for job in (jobs.install, jobs.upgrade, jobs.delete_history_pod, jobs.evict_frontends, jobs.renew_certificates, jobs.lose_and_rebuild_west):
            began = time.monotonic()
            job()
            jobs.check(job.__name__)
            print(f"passed: {job.__name__}, in {time.monotonic() - began:.0f} s")
        jobs.verify()
        node.check_isolation()


if __name__ == "__main__":
    main(*sys.argv[1:])
