"""A pair follows a company's rules: its intermediate CAs, their replacement, and its ports."""

import shutil
from pathlib import Path

from scenarios.deploy.guide import certificate, profile, require_failure
from scenarios.deploy.hosts import Network
from scenarios.deploy.running_pair import INIT, NAMES, RunningPair
from scenarios.deploy.sandbox import get, meridian, run, sandbox, wait_for

CA = "-addext basicConstraints=critical,CA:TRUE -addext keyUsage=critical,keyCertSign,cRLSign"


def create_ca(folder: Path, name: str, root: Path | None = None, extensions: str = CA, days: int = 900) -> Path:
    folder.mkdir()
    signer = f"-CA {root}/ca.pem -CAkey {root}/ca.key" if root else ""
    options = f"-x509 -nodes -utf8 -newkey rsa:2048 -days {days} -keyout ca.key -out ca.pem {extensions} {signer}"
    run("openssl", "req", *options.split(), "-subj", f'/C=DE/O=Bank "Süd" (EU) $1.0/CN={name}', cwd=folder)
    return folder


def reject_unusable_cas(folder: Path, root: Path, usable: Path) -> None:
    chain = shutil.copytree(usable, folder / "chain")
    (chain / "ca.pem").write_text((usable / "ca.pem").read_text() + (root / "ca.pem").read_text())
    mismatched = shutil.copytree(usable, folder / "mismatched")
    shutil.copy(root / "ca.key", mismatched)
    for ca, message in [
        (usable, "two CAs have the subject"),
        (chain, "exactly one certificate"),
        (mismatched, "cannot use the CA"),
        (create_ca(folder / "leaf", "Leaf", root, "-addext basicConstraints=CA:FALSE"), "must be a CA"),
        (create_ca(folder / "no-lists", "No lists", root, CA.removesuffix(",cRLSign")), "revocation lists"),
        (create_ca(folder / "expiring", "Expiring", root, days=3), "another month"),
    ]:
        require_failure(f"{INIT} --cluster-ca {usable} --client-ca {ca} --dir {folder}/refused", 1, message)


def choose_ports(pair: RunningPair) -> None:
    description = pair.pair / "pair.toml"
    text = description.read_text().replace('name = "west"', 'name = "west"\nports = { grpc = 8233, http = 8243, metrics = 8090 }')
    description.write_text(f"witness_port = 8230\ngateway_ports = {{ grpc = 8240, metrics = 8242 }}\n{text}")
    pair.steps("apply")


def call(pair: RunningPair, root: Path) -> None:
    """Calls as an application that trusts only the company's root."""
    tls = certificate(pair.pair, "client").replace(f"{pair.pair}/client/ca.pem", f"{root}/ca.pem")
    wait_for("a client calls the gateway", lambda: meridian(f"namespace describe -n orders --address gateway.example.com:8240 {tls}"))


def replace_cas(pair: RunningPair, root: Path) -> None:
    folder = pair.box.folder
    require_failure(f"pair rotate --ca --dir {pair.pair}", 1, "name its successor")
    successors = f"--cluster-ca {create_ca(folder / 'c2', 'Clusters 2', root)} --client-ca {create_ca(folder / 'a2', 'Applications 2', root)}"
    old = shutil.copytree(pair.pair, folder / "old")
    for number, phase in enumerate((f"--ca {successors}", "--clients-updated", "--clients-updated"), 1):
        steps = pair.steps(f"rotate {phase}")
        pair.copy(*NAMES)
        assert all("no restart is needed" in steps[site] for site in ("east", "west")), steps
        if number < 3:
            wait_for("every host has its files", lambda: set(pair.steps("apply")) == {"ca"})
        call(pair, root)
    wait_for("the pair is armed again", lambda: meridian(f"pair apply --dir {pair.pair}"))
    outdated = certificate(old, "operator").replace(f"{old}/operator/ca.pem", f"{root}/ca.pem")
    require_failure(f"namespace list --address west.example.com:8233 {outdated}", 4, "a CA that the server trusts")


def main() -> None:
    with sandbox() as box:
        root = create_ca(box.folder / "root", "Root")
        clusters, clients = create_ca(box.folder / "c1", "Clusters", root), create_ca(box.folder / "a1", "Applications", root)
        reject_unusable_cas(box.folder, root, clusters)
        pair = RunningPair(Network(box), f"--cluster-ca {clusters} --client-ca {clients}")
        choose_ports(pair)
        pair.install()
        assert "witness.example.com:8230" in meridian(f"status {profile(pair.pair, 'west')}")
        assert "meridian_gateway" in get("http://gateway.example.com:8242/metrics")
        call(pair, root)
        replace_cas(pair, root)


if __name__ == "__main__":
    main()
