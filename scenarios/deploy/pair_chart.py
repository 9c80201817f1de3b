"""Installs the values and secrets of `meridian pair init --helm`, connects the releases, and switches over."""

import json
from pathlib import Path

from scenarios.deploy.guide import certificate, require_failure
from scenarios.deploy.kube import Kubernetes
from scenarios.deploy.sandbox import (
    DEPLOY,
    meridian,
    run,
    sandbox,
    switch_over,
    wait_for,
)
from scenarios.harness.postgres import postgres_server

SUBNETS = {"west": "127.0.1", "east": "127.0.2"}


def install(kube: Kubernetes, name: str, files: Path) -> None:
    kube.call("api/v1/namespaces", "POST", {"metadata": {"name": name}})
    kube.create_secret(name, "meridian-database", {"password": "unused"})
    for secret in json.loads((files / "secrets.json").read_text())["items"]:
        kube.resource(name, "secrets", "POST", secret)
    values = ["-f", files / "values.yaml", "--set=server.image.repository=meridian"]
    helm = kube.box.start("helm", "helm", "install", name, DEPLOY / "helm/meridian", "-n", name, *kube.helm_flags, *values)
    wait_for(f"the schema job of {name}", lambda: kube.run_jobs(name, "schema"))
    assert helm.wait(120) == 0
    # The list is sorted by name, so the frontend gets the first address, and the gateway the second.
    for number, deployment in enumerate(kube.resource(name, "deployments")["items"], 1):
        kube.start_pod(deployment, f"{SUBNETS[name]}.{number}")


def check_unmounted_archive(kube: Kubernetes) -> None:
    """Released charts install a `file://` root without a volume, so this one only warns of it."""
    chart = DEPLOY / "helm/meridian"
    archival = "server.archival.history.state=enabled,server.archival.history.allowedRoots={file:///mnt/backups}"
    flags = [*kube.helm_flags, f"--values={chart}/examples/west.yaml", f"--set=server.image.repository=meridian,{archival}"]
    for path, is_mounted in (("/mnt/back", False), ("/mnt", True), ("/mnt/backups/", True), ("/mnt/backups/orders", True)):
        mount = f"--set=server.additionalVolumeMounts[0].name=backups,server.additionalVolumeMounts[0].mountPath={path}"
        notes = run("helm", "install", "archive", chart, "--dry-run", *flags, mount)
        assert ("allows file:///mnt/backups, but no volume" in notes) != is_mounted, path


def main() -> None:
    with sandbox() as box:
        database = box.stack.enter_context(postgres_server(box.folder, 5432))
        kube, pair = Kubernetes(box), box.folder / "pair"
        check_unmounted_archive(kube)
        names = "".join(f"{subnet}.1 {name}.example.com\n" for name, subnet in SUBNETS.items())
        box.mount(box.write("hosts", f"127.0.0.1 localhost\n{SUBNETS['west']}.2 orders.example.com\n{names}"), Path("/etc/hosts"))
        sites = " ".join(f"--site {n}={n}.example.com --database {n}=postgres://meridian@127.0.0.1/{n}?sslmode=disable" for n in SUBNETS)
        meridian(f"pair init --helm {sites} --gateway orders.example.com --shards 2 -n orders --dir {pair}")
        for name in SUBNETS:
            database.create(name)
            install(kube, name, pair / name)
        profile = f"--config-file {pair}/temporal.toml --profile"
        meridian(f"pair apply --dir {pair}")
        switch_over(lambda command: meridian(f"{command} {profile} west"), "orders")
        described = meridian(f"namespace describe -n orders -o json --address orders.example.com:7240 {certificate(pair, 'client')}")
        assert json.loads(described)["active_cluster"] == "east"
        meridian(f"pair connect {profile} west --also-profile east")
        require_failure(f"pair rotate --dir {pair}", 5, f"kubectl apply -f {pair}/west/secrets.json")


if __name__ == "__main__":
    main()
