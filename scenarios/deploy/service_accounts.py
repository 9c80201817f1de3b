"""Workers with the tokens of a real Kubernetes API server continue through a takeover while that server is down."""

import json
import subprocess
import sys
from pathlib import Path

from scenarios.deploy.application import entries
from scenarios.deploy.guide import certificate, profile, require_failure
from scenarios.deploy.hosts import BRIDGE, Network
from scenarios.deploy.kube import ISSUER, Kubernetes
from scenarios.deploy.running_pair import RunningPair
from scenarios.deploy.sandbox import (
    MERIDIAN,
    ROOT,
    meridian,
    run,
    sandbox,
    stop,
    wait_for,
)

GATEWAY = "gateway.example.com:7240"
# The certificate only opens the connection.
TABLES = """
[[client]]
name = "client"
namespaces = []

[[issuer]]
name = "west-kubernetes"
issuer = "{issuer}"
audience = "meridian"
keys = "{url}/openid/v1/jwks"
ca_file = "{folder}/api.crt"
token_file = "{folder}/reader.token"

[[issuer.rule]]
claims = {{ "/kubernetes.io/namespace" = "default", "/kubernetes.io/serviceaccount/name" = "shop" }}
namespaces = ["orders"]
"""


def create_token(kubernetes: Kubernetes, account: str, audience: str) -> str:
    return str(kubernetes.resource("default", f"serviceaccounts/{account}/token", "POST", {"spec": {"audiences": [audience]}})["status"]["token"])


def add_issuer(pair: RunningPair, kubernetes: Kubernetes) -> None:
    """Gives the new files only to west."""
    for account in ("meridian", "shop", "stock"):
        kubernetes.resource("default", "serviceaccounts", "POST", {"metadata": {"name": account}})
    pair.box.write("reader.token", create_token(kubernetes, "meridian", ISSUER))
    pair.describe(TABLES.format(issuer=ISSUER, url=kubernetes.url, folder=pair.box.folder))
    steps = pair.steps("apply --remove-access")
    assert all("no restart is needed" in steps[site] for site in ("east", "west")), steps
    with (pair.pair / "west/settings.yaml").open("a") as settings:
        settings.write("frontend.enablePrincipalPropagation: [{ value: true }]\n")
    pair.copy("west")
    wait_for("west loads its settings", lambda: "reloaded the dynamic configuration" in pair.log("west"))


def check_access(pair: RunningPair, kubernetes: Kubernetes, token: str) -> None:
    describe = f"namespace describe -n orders --address {GATEWAY} {certificate(pair.pair, 'client')}"
    wait_for("west accepts the token", lambda: meridian(f"{describe} --api-key {token}"))
    require_failure(describe, 1, "PermissionDenied")
    for account, audience in [("stock", "meridian"), ("shop", ISSUER)]:
        require_failure(f"{describe} --api-key {create_token(kubernetes, account, audience)}", 1, "PermissionDenied")


def preflight(pair: RunningPair) -> str:
    words = f"preflight -n orders --to east -o json {profile(pair.pair, 'west')}".split()
    report = json.loads(subprocess.run([MERIDIAN, *words], capture_output=True, timeout=60, check=False).stdout)
    return "".join(f"{check['status']}: {check['detail']}" for check in report["checks"] if check["name"] == "worker-tokens")


def wait_for_orders(record: Path) -> None:
    before = len(entries(record, "order"))
    wait_for("the application starts more workflows", lambda: before + 3 <= len(entries(record, "order")))


def main() -> None:
    with sandbox() as box:
        pair = RunningPair(Network(box))
        kubernetes = Kubernetes(box, BRIDGE)
        pair.install()
        add_issuer(pair, kubernetes)
        token = create_token(kubernetes, "shop", "meridian")
        check_access(pair, kubernetes, token)

        record = box.write("record", "")
        environment = {"API_KEY": token, "PYTHONPATH": str(ROOT)}
        application = [sys.executable, "-m", "scenarios.deploy.application"]
        worker = box.start("application", *application, "run", record, GATEWAY, pair.pair / "client", env=environment)
        wait_for("preflight finds that east is missing the issuer", lambda: "east does not have their issuer" in preflight(pair))
        pair.copy("east")
        wait_for("preflight passes", lambda: preflight(pair).startswith("pass"))
        wait_for("the pair is protected", lambda: meridian(f"status {profile(pair.pair, 'east')}"))

        kubernetes.server.kill()
        pair.running["west"].kill()
        wait_for_orders(record)
        assert entries(record, "failed") == []
        stop(pair.running["east"])
        pair.start("east")
        wait_for_orders(record)
        assert "are checked with its last keys" in "".join(pair.problems("token_issuer", "east"))

        run("env", *(f"{name}={value}" for name, value in environment.items()), *application, "verify", record, GATEWAY, pair.pair / "client")
        stop(worker)
        history = f"workflow show -n orders -w {entries(record, 'order')[1]} -o json --address east.example.com:7233 {certificate(pair.pair, 'operator')}"
        started = json.loads(run("temporal", *history.split()))["events"][0]
        assert started["principal"] == {"type": "jwt", "name": "west-kubernetes/system:serviceaccount:default:shop"}, started


if __name__ == "__main__":
    main()
