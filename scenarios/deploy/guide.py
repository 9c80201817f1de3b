"""Follows docs/guides/production.md on empty hosts, then sets up a pair with a witness and a balancer."""

import json
import os
import pty
import shlex
import shutil
import ssl
import subprocess
import sys
import urllib.request
from dataclasses import replace
from functools import partial
from pathlib import Path

from scenarios.deploy.hosts import BRIDGE, SUBNET, Host, Network
from scenarios.deploy.sandbox import (
    LOGS,
    MERIDIAN,
    ROOT,
    get,
    meridian,
    run,
    sandbox,
    wait_for,
)
from scenarios.harness.postgres import Postgres, postgres_server
from scenarios.manual.page import Page

GUIDE = ROOT / "docs/guides/production.md"
HOSTS = ("west", "east", "witness", "gateway-west", "gateway-east")
PASSWORD = "a: \"#'${"


def require_failure(arguments: str, exit_code: int, message: str) -> None:
    result = subprocess.run([MERIDIAN, *arguments.split()], capture_output=True, text=True, timeout=120, check=False)
    assert result.returncode == exit_code and message in result.stdout + result.stderr, result


def profile(pair: Path, name: str) -> str:
    return f"--config-file {pair}/temporal.toml --profile {name}"


def certificate(pair: Path, holder: str) -> str:
    files = pair / holder
    return f"--tls-ca-path {files}/ca.pem --tls-cert-path {files}/{holder}.pem --tls-key-path {files}/{holder}.key"


def is_ready_in_console(pair: Path, host: Host) -> bool:
    context = ssl.create_default_context(cafile=pair / "operator/ca.pem")
    context.load_cert_chain(pair / "operator/operator.pem", pair / "operator/operator.key")
    with urllib.request.urlopen(f"https://{host.name}:7243/console", context=context, timeout=30) as response:
        page = response.read().decode()
    return "Protected:" in page and "unauthorized" not in page


def run_workflows_as_client(pair: Path, host: str, port: int = 7233) -> None:
    load = "--rate 4 --warmup 1s --duration 2s --workflow-pollers 4 --activity-pollers 1"
    meridian(f"bench --address {host}:{port} -n orders {certificate(pair, 'client')} {load}")


def create_databases(network: Network) -> Postgres:
    folder = network.box.folder
    database = network.box.stack.enter_context(postgres_server(folder, 5432, f"-c listen_addresses=127.0.0.1,{BRIDGE}"))
    for name in ("west", "east"):
        database.create(name)
        network.add_name(f"db.{name}.example.com", BRIDGE)
    with (folder / "postgres/pg_hba.conf").open("a") as rules:
        rules.write(f"host all all {SUBNET}.0/24 scram-sha-256\n")
    statements = f"ALTER ROLE meridian PASSWORD $p${PASSWORD}$p$; SELECT pg_reload_conf()"
    run(database.programs / "psql", "-h", "127.0.0.1", "-U", "meridian", "-c", statements, "west")
    return database


def follow_guide(network: Network) -> None:
    box = network.box
    create_databases(network)
    hosts = {name: network.add_host(f"{name}.example.com") for name in HOSTS}
    west, east = hosts["west"], hosts["east"]
    network.add_name("gateway.example.com", hosts["gateway-west"].address)
    (box.folder / "mnt/backups").mkdir(parents=True)
    box.mount(box.folder / "mnt", Path("/mnt"), "rw")
    path = f"{Path(sys.executable).parent}:{network.env['PATH']}"
    env = {**network.env, "PATH": path, "WEST_PASSWORD": PASSWORD, "EAST_PASSWORD": PASSWORD}
    page = Page(GUIDE, box.folder, env, print, timeout=600)
    # On two cores, a debug build with the guide's shard count is too slow for the live drill.
    page.remaining = [replace(block, text=block.text.replace("--shards 512", "--shards 16")) for block in page.remaining]
    try:
        page.run_all()
        [report] = box.folder.glob("drill-reports/*/report.json")
        assert json.loads(report.read_text())["verdict"] == "pass"
        assert [key.name for key in east.home.rglob("*.key")] == ["east.key"]
        pair = box.folder / "pair"
        check_protection(pair)
        make_asynchronous(pair)
        check_access(pair, west, east)
        check_repetition(pair)
        check_renewal(pair, east)
        check_switchover_on_standby(pair)
        check_forced_failover(pair)
        check_revocation(pair, east)
    finally:
        page.close()
        shutil.copy(box.folder / "shell.log", LOGS)


def check_protection(pair: Path) -> None:
    status = f"status -n orders --timeout 10s -o json {profile(pair, 'east')}"
    wait_for("failover is armed", lambda: json.loads(meridian(status))["namespaces"][0]["current"] == "automatic")
    preview = f"namespace restore --from file:///mnt/backups/orders --dry-run {profile(pair, 'east')}"
    wait_for("east can restore the backup", lambda: meridian(preview))
    run_workflows_as_client(pair, "gateway.example.com", 7240)


def make_asynchronous(pair: Path) -> None:
    """The later checks pause replication and force failovers, which automatic failover would react to."""
    description = pair / "pair.toml"
    description.write_text(description.read_text().replace('protection = "automatic"', 'protection = "asynchronous"'))
    meridian(f"pair apply --reduce-protection --dir {pair}")


def check_access(pair: Path, west: Host, east: Host) -> None:
    # East is the standby, and forwards the calls.
    run_workflows_as_client(pair, east.name)
    for host in (west, east):
        address = f"--address {host.name}:7233"
        require_failure(f"namespace list {address}", 4, "closed the connection")
        require_failure(f"namespace list {address} --tls-ca-path {pair}/client/ca.pem", 4, "certificate")
        for command in ("cluster list", "namespace failover -n orders --to east", "namespace register -n other"):
            require_failure(f"{command} {address} {certificate(pair, 'client')}", 1, "PermissionDenied")
        wait_for(f"the console of {host.name}", partial(is_ready_in_console, pair, host))
    # A peer's rule lets it forward calls, but does not make it an operator.
    for command in ("audit list", "cluster remove --name west"):
        require_failure(f"{command} --address {east.name}:7233 {certificate(pair, 'west')}", 1, "PermissionDenied")
    migrate = f"migrate --from {west.name}:7233 --to {east.name}:1 --all {certificate(pair, 'operator')}"
    require_failure(migrate, 4, "name another one with --to")


def check_repetition(pair: Path) -> None:
    before = (pair / "temporal.toml").read_text()
    require_failure(f"pair init --site a=a.example.com --site b=b.example.com --dir {pair}", 1, "already exists")
    assert (pair / "temporal.toml").read_text() == before
    connect = f"pair connect {profile(pair, 'west')} --also-profile east"
    [verdict] = json.loads(meridian(f"{connect} -o json"))
    assert (verdict["namespace"], verdict["from"], verdict["to"], verdict["is_ready"]) == ("orders", "west", "east", True)
    require_failure(f"{connect} --also west.example.com:7233", 1, "both frontends of cluster west")
    require_failure(f"{connect} --also east.example.com:1 --timeout 1s", 4, "name another one with --also")
    meridian(f"namespace register -n local {profile(pair, 'east')}")
    require_failure(f"{connect} -n local", 1, "not replicated to both")
    upsert = f"cluster upsert --frontend-address west.example.com:7233 {profile(pair, 'east')}"
    meridian(f"{upsert} --disable-replication")
    wait_for("the pause", lambda: subprocess.run([MERIDIAN, "readiness", *profile(pair, "west").split()], check=False).returncode)
    require_failure(f"{connect} --timeout 2s", 1, "NOT READY")
    meridian(upsert)
    meridian(connect)


def check_renewal(pair: Path, east: Host) -> None:
    """A new certificate gets the given hosts, and a renewed one keeps them."""
    issue = f"certs issue --dir {pair}/ca/clusters --clusters east"
    operator = f"cluster list -o table --address {east.address}:7233 {certificate(pair, 'operator')}"
    require_failure(operator, 4, "not valid for this host name")
    require_failure(f"{issue} --host west={east.address}", 1, "not in --clusters")
    meridian(f"{issue} --host east={east.name} --host east={east.address}")
    meridian(f"{issue} --renew")
    for name in ("east.key", "east.pem"):
        shutil.copy(pair / "ca/clusters" / name, east.home / "east")
    wait_for("east serves its new certificate", lambda: meridian(operator))
    meridian(f"cluster list {profile(pair, 'east')}")


def check_switchover_on_standby(pair: Path) -> None:
    """Only the operator may request it, and the active cluster's audit log names the operator."""
    for site in ("west", "east"):
        for command in ("preflight -n orders --to east", "verify --full -n orders"):
            wait_for(f"{command} at {site}", partial(meridian, f"{command} {profile(pair, site)}"))
    switchover = "namespace switchover -n orders --max-pause 25s"
    for holder in ("client", "west"):
        require_failure(f"{switchover} --to east --address east.example.com:7233 {certificate(pair, holder)}", 1, "PermissionDenied")
    for source, target in (("west", "east"), ("east", "west")):
        meridian(f"pair connect {profile(pair, 'west')} --also-profile east")
        assert json.loads(meridian(f"{switchover} --to {target} --identity ann -o json {profile(pair, target)}"))["switched"]
        assert f"CN={target} (CN=operator (ann))" in meridian(f"audit list -o json {profile(pair, source)}")


def on_terminal(command: list[str], typed: str) -> tuple[int, str]:
    """Runs a command as an interactive shell does: on a terminal, in its own process group."""
    keyboard, terminal = pty.openpty()
    os.write(keyboard, typed.encode())
    code = subprocess.run(command, stdin=terminal, stdout=terminal, stderr=terminal, process_group=0, timeout=60, check=False).returncode
    os.set_blocking(keyboard, False)
    text = os.read(keyboard, 65536).decode()
    os.close(keyboard)
    os.close(terminal)
    return code, text


def check_forced_failover(pair: Path) -> None:
    def force(target: str) -> list[str]:
        meridian(f"pair connect {profile(pair, 'west')} --also-profile east")
        return [MERIDIAN, "namespace", "failover", "--to", target, *profile(pair, target).split()]

    def active(cluster: str) -> str:
        return str(json.loads(meridian(f"namespace describe -o json {profile(pair, cluster)}"))["active_cluster"])

    code, text = on_terminal(force("east"), "\n")
    assert (code, active("east")) == (1, "west") and "meridian namespace switchover --namespace orders --to east" in text, text
    code, text = on_terminal(force("east"), "y\n")
    assert (code, active("east")) == (0, "east") and "[y/N]" in text, text
    code, text = on_terminal(["sh", "-c", f"{shlex.join(force('west'))}; exit $?"], "\n")
    assert (code, active("west")) == (0, "west") and "[y/N]" not in text, text


def check_revocation(pair: Path, east: Host) -> None:
    """Copying a list over the generated one is all that it takes."""
    for ca, holder, name in (("clients", "client", "clients.crl"), ("clusters", "west", "ca.crl")):
        describe = f"namespace describe -n orders --address {east.name}:7233 {certificate(pair, holder)}"
        meridian(describe)
        meridian(f"certs revoke --dir {pair}/ca/{ca} --cluster {holder}")
        shutil.copy(pair / "ca" / ca / "ca.crl", east.home / "east" / name)
        wait_for(f"east rejects {holder}", partial(is_rejected, describe))
    meridian(f"cluster list {profile(pair, 'east')}")


def is_rejected(arguments: str) -> bool:
    return subprocess.run([MERIDIAN, *arguments.split()], capture_output=True, timeout=120, check=False).returncode == 4


def check_witness_and_balancer(network: Network) -> None:
    """Uses SQLite and IP addresses. The first cluster has the name of the second in the shipped haproxy.cfg."""
    east, north, third = (network.add_host(name) for name in ("one", "two", "three"))
    pair = network.box.folder / "second-pair"
    sites = f"--site east={east.address} --site north={north.address} --witness {third.address} --balancer {third.address}"
    report = json.loads(meridian(f"pair init {sites} -n orders --shards 2 --dir {pair} -o json"))
    secrets = [name for name in report["files"] if "PRIVATE KEY" in (pair / name).read_text()]
    assert len(secrets) == 6 and all((pair / name).stat().st_mode & 0o077 == 0 for name in secrets), secrets
    servers = [host.start(pair / name / "start.sh") for host, name in ((east, "east"), (north, "north"), (third, "witness"))]
    third.start("env", f"ADMIN_SOCKET={third.home}/admin.sock", "haproxy", "-f", pair / "haproxy.cfg")
    meridian(f"pair apply --dir {pair}")
    run_workflows_as_client(pair, third.address)
    # The worker has polled only the active cluster.
    preflight = f"preflight -n orders --to north {profile(pair, 'north')}"
    wait_for("no worker is expected at north", lambda: "declared to follow" in meridian(preflight))
    require_failure(f"namespace list --address {third.address}:7230 {certificate(pair, 'client')}", 4, "certificate")
    servers[0].kill()
    wait_for("north takes over", lambda: get(f"http://{north.address}:9090/health/active?namespace=orders"))
    wait_for("the balancer follows", lambda: meridian(f"namespace describe {profile(pair, 'north')} --address {third.address}:7233"))
    run_workflows_as_client(pair, third.address)


if __name__ == "__main__":
    with sandbox() as box:
        hosts = Network(box)
        follow_guide(hosts)
        check_witness_and_balancer(hosts)
