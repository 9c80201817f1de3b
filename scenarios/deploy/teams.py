"""Several teams share a running pair: a new namespace and its clients, a gateway, and two copies of the directory."""

import json
import shutil
from urllib.parse import quote

from scenarios.deploy.guide import profile, require_failure
from scenarios.deploy.hosts import Network
from scenarios.deploy.running_pair import INIT, NAMES, RunningPair
from scenarios.deploy.sandbox import LOGS, get, meridian, sandbox, stop, wait_for

TEAM = """
[backups]
storage = "file://{storage}"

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


class SharedPair(RunningPair):
    def add_team(self) -> None:
        storage = self.box.folder / "backups"
        storage.mkdir()
        self.describe(TEAM.format(storage=storage))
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
        load = "bench --rate 1 --warmup 1s --duration 10s --workflow-pollers 2 --activity-pollers 1"
        meridian(f"{load} -n billing {self.client('billing-workers')}")
        require_failure(f"namespace describe -n orders {self.client('billing-workers')}", 1, "PermissionDenied")
        assert "orders" in meridian(f"namespace list {self.client('web-ui')}")
        require_failure(f"namespace register -n other {self.client('web-ui')}", 1, "PermissionDenied")
        wait_for("the backup can restore", lambda: meridian(f"namespace backup verify --from file://{storage}/billing"))
        assert "its file has changed" in meridian(f"audit list --what ConfigureAuthorization {profile(self.pair, 'west')}")

    def make_mistakes(self) -> None:
        description = self.pair / "pair.toml"
        text = description.read_text()
        for old, new, message in [('"orders"', '"Orders"', "only in case"), ('"orders"', '"order"', "--remove-access"), ('"30d"', '"30"', "at least a day")]:
            description.write_text(text.replace(old, new))
            require_failure(f"pair apply --dir {self.pair}", 1, message)
        description.write_text(text)

        meridian(f"namespace backup disable -n billing {profile(self.pair, 'west')}")
        wait_for("the backup is missed", lambda: any("backup of billing differs" in problem for problem in self.problems("description")))
        meridian(f"pair apply --dir {self.pair}")

        configuration = self.hosts["west"].home / "west/meridian.yaml"
        configuration.write_text(configuration.read_text().replace('["billing:write"]', "["))
        wait_for("west keeps its rules", lambda: "the earlier one stays in use" in self.log("west"))
        meridian(f"namespace describe -n billing {self.client('billing-workers')}")

        meridian(f"namespace register -n stray {profile(self.pair, 'west')}")
        [problem] = self.problems("description")
        assert "does not describe stray" in problem, problem

    def open_web_ui(self) -> None:
        files = self.pair / "clients/web-ui"
        tls = f"-tls-ca {files}/ca.pem -tls-cert {files}/web-ui.pem -tls-key {files}/web-ui.key -tls-server-name gateway.example.com"
        self.box.start("webui", LOGS / "webui", "-address", "gateway.example.com:7240", *tls.split())
        api = "http://127.0.0.1:8080/api/v1"
        assert "billing" in wait_for("the Web UI", lambda: get(f"{api}/namespaces"))
        run = json.loads(get(f"{api}/namespaces/billing/workflows"))["executions"][0]["execution"]
        workflow = f"namespaces/billing/workflows/{quote(run['workflowId'], safe='')}"
        for path in ("cluster-info", "system-info", "namespaces/billing/search-attributes", "namespaces/billing/schedules", workflow, f"{workflow}/history"):
            get(f"{api}/{path}")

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

    def use_copy_of_revoked_operator(self) -> None:
        old = shutil.copytree(self.pair, self.pair.with_name("revoked"))
        self.steps("rotate --revoke operator")
        self.copy(*NAMES)
        meridian(f"pair apply --dir {self.pair}")
        require_failure(f"pair apply --dir {old} --timeout 1s", 5, "Copy no file from here")

    def restart_with_old_list(self) -> None:
        old = self.pair.with_name("old")
        stop(self.running["east"])
        shutil.copy(old / "east/clients.crl", self.hosts["east"].home / "east")
        self.start("east")
        current, revoked = (
            self.client("billing-workers", source).replace("gateway.example.com:7240", "east.example.com:7233") for source in (self.pair, old)
        )
        wait_for("east serves", lambda: meridian(f"namespace describe -n billing {current}"))
        require_failure(f"namespace describe -n billing {revoked}", 4, "closed the connection")
        assert "older than one that was in use before" in self.log("east")
        self.copy(*NAMES)
        wait_for("the pair is armed", lambda: meridian(f"pair apply --dir {self.pair}"))

    def rotate_without_gateway(self) -> None:
        self.running["gateway"].kill()
        self.steps("rotate --ca")
        self.copy("witness", "east", "west")
        wait_for("the gateway is missed", lambda: "without shutting down" in "".join(self.problems("gateway")))
        assert "had older files" in self.steps("rotate --clients-updated")["gateway"]
        self.start("gateway")
        wait_for("the gateway is back", lambda: "without shutting down" not in "".join(self.problems("gateway")))

    def lose_directory(self) -> None:
        for name in NAMES:
            stop(self.running[name])
        description = (self.pair / "pair.toml").read_text()
        shutil.rmtree(self.pair)
        meridian(f"{INIT} --dir {self.pair}")
        (self.pair / "pair.toml").write_text(description)
        self.steps("apply")
        self.install("--supersede")
        meridian(f"namespace describe -n billing {self.client('billing-workers')}")


def main() -> None:
    with sandbox() as box:
        pair = SharedPair(Network(box))
        pair.install()
        servers = [pair.running[name] for name in ("east", "west")]
        pair.add_team()
        pair.open_web_ui()
        pair.make_mistakes()
        pair.watch_gateway()
        pair.use_old_copy()
        pair.use_copy_of_revoked_operator()
        assert all(server.poll() is None for server in servers)
        pair.restart_with_old_list()
        pair.rotate_without_gateway()
        pair.lose_directory()


if __name__ == "__main__":
    main()
