"""Builds the image, and runs its file system read-only as its user: alone, and as the Compose pair.

The argument is the output folder of `cargo xtask dist --image`.
"""

import json
import shutil
import subprocess
import sys
from functools import partial
from pathlib import Path
from typing import Any

from scenarios.deploy.buildah import build_image
from scenarios.deploy.console import check_console
from scenarios.deploy.sandbox import (
    DEPLOY,
    LOGS,
    Sandbox,
    get,
    meridian,
    run,
    run_workflows,
    sandbox,
    stop,
    switch_over,
    wait_for,
)
from scenarios.harness.postgres import postgres_server

ADDRESSES = {"west": "127.0.1.1", "east": "127.0.2.1"}
# The services of the Compose profile `armed`, each of which waits for the one before.
ARMING = ["register", "make-synchronous", "arm"]
HEALTH_CHECKS = ["temporal operator cluster health", "tctl --address west:7233 workflow list", "nc -z west 7233"]


class Image:
    """The unpacked image, with the mounts that a container runtime adds."""

    def __init__(self, box: Sandbox, context: str) -> None:
        buildah = build_image(box, context)
        self.config = json.loads(buildah("inspect", "--type=image", "meridian"))["OCIv1"]["config"]
        assert self.config["User"] == "1000:1000"
        self.root = Path(buildah("mount", buildah("from", "--pull-never", "meridian").strip()).strip())
        hosts = "".join(f"{address} {name}\n127.0.0.1 {name}-db\n" for name, address in ADDRESSES.items())
        (self.root / "etc/hosts").write_text(f"{hosts}127.0.0.1 witness\n::1 six\n")
        shutil.copytree(DEPLOY / "compose", self.root / "etc/meridian")
        run("cp", "-a", self.root / "var/lib/meridian", box.folder / "volume")
        box.mount(self.root, self.root)
        box.mount(box.folder / "volume", self.root / "var/lib/meridian", "rw")

    def command(self, variables: dict[str, str], arguments: list[str] | None = None) -> list[str]:
        return self.execute(variables, [*self.config["Entrypoint"], *(arguments or self.config["Cmd"])])

    def execute(self, variables: dict[str, str], words: list[str]) -> list[str]:
        """Returns a command that bypasses the entry point, as a health check does."""
        user, group = self.config["User"].split(":")
        environment = [*self.config["Env"], *(f"{name}={value}" for name, value in variables.items())]
        enter = ["unshare", f"--root={self.root}", f"--wd={self.config['WorkingDir']}", f"--setuid={user}", f"--setgid={group}"]
        return ["env", "-i", *environment, *enter, *words]


def check_variables(box: Sandbox, image: Image, variables: dict[str, str]) -> None:
    namespaces = []
    for _ in ("first start", "restart"):
        server = box.start("alone", *image.command({"HOSTNAME": "west", **variables}))
        namespaces.append(wait_for("the default namespace", lambda: meridian("namespace describe -o json")))
        run_workflows("127.0.1.1:7233")
        checks = [image.execute({}, check.split()) for check in HEALTH_CHECKS]
        for check in checks:
            run(*check)
        stop(server)
        for check in checks:
            assert subprocess.run(check, capture_output=True, check=False).returncode == 1, check
    assert namespaces[0] == namespaces[1], namespaces


def check_ipv6(box: Sandbox, image: Image, database: dict[str, str]) -> None:
    """Runs one cluster in three containers whose host name has only an IPv6 address."""
    servers = []
    for port, (services, bind) in enumerate([("history,matching", "[::]"), ("worker", "::"), ("frontend", "0.0.0.0")], 9090):
        network = {"HOSTNAME": "six", "BIND_ON_IP": bind, "PROMETHEUS_ENDPOINT": f"{bind}:{port}"}
        servers.append(box.start("ipv6", *image.command({**database, **network, "DBNAME": "six", "SERVICES": services})))
        wait_for(f"{services} on {bind}", partial(get, f"http://[::1]:{port}/health/ready"))
    run_workflows("[::1]:7233")
    for server in reversed(servers):
        stop(server)
    assert "broadcastAddress is not set" not in (LOGS / "ipv6.log").read_text()


def check_compose(box: Sandbox, image: Image) -> None:
    def services_with(*flags: object) -> Any:
        return json.loads(run("docker-compose", "-f", DEPLOY / "compose/compose.yaml", *flags, "config", "--format=json"))["services"]

    assert services_with("-f", DEPLOY / "compose/automatic-failover.yaml") == services_with()
    services = services_with("--profile=operator", "--profile=armed")
    assert set(services) - set(services_with()) == {"operator", *ARMING}

    def run_service(name: str, arguments: str = "") -> str:
        return run(*image.command(services[name].get("environment", {}), arguments.split() or services[name]["command"]))

    run_service("certs")
    box.start("gateway", *image.command({}, services["gateway"]["command"]))
    # Here the certificates and the witness's database share one volume.
    box.start("witness", *image.command({}, [word.replace("/certs/", "/var/lib/meridian/") for word in services["witness"]["command"]]))
    for name, address in ADDRESSES.items():
        # Both containers share one network here.
        network = {"BIND_ON_IP": address, "INTERNAL_IP": address}
        box.start(name, *image.command({**services[name]["environment"], **network}))
        wait_for(f"{name} serves", partial(meridian, f"namespace list --address {address}:7233"))
        box.start(f"{name}-console", *image.command({**services[f"{name}-console"]["environment"], **network}))
    for name in ADDRESSES:
        run_service(f"{name}-pairing")
    for before, name in zip(["east-pairing", *ARMING], ARMING, strict=False):
        assert services[name]["depends_on"][before]["condition"] == "service_completed_successfully"
        run_service(name)
    # A second `up` with the profile runs them again.
    for name in ARMING:
        run_service(name)
    status = partial(run_service, "operator", "status --namespace orders -o json")
    assert json.loads(wait_for("the pair is protected", status))["namespaces"][0]["current"] == "automatic"
    switch_over(partial(run_service, "operator"), "orders")
    assert json.loads(meridian("namespace describe -n orders --address 127.0.0.1:7440 -o json"))["active_cluster"] == "east"
    for address in ADDRESSES.values():
        check_console(address, "orders", *(box.folder / "volume" / file for file in ("ca.pem", "operator.pem", "operator.key")))


def main() -> None:
    with sandbox() as box:
        image = Image(box, sys.argv[1])
        database = box.stack.enter_context(postgres_server(box.folder, 5432))
        check_variables(box, image, {})
        postgres = {"DB": "postgres12", "POSTGRES_SEEDS": "west-db", "POSTGRES_USER": "meridian", "POSTGRES_PWD": "a: \"#'${"}
        check_variables(box, image, {**postgres, "VISIBILITY_DBNAME": "lists"})
        assert "INSERT INTO public.visibility " in database.run_client("pg_dump", "--inserts", "lists")
        # The database listens on IPv4, so this is its address in IPv6 notation.
        check_ipv6(box, image, {**postgres, "POSTGRES_SEEDS": "::ffff:127.0.0.1"})
        check_compose(box, image)


if __name__ == "__main__":
    main()
