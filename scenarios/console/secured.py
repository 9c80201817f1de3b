"""Clusters with token authorization and mutual TLS between them."""

import asyncio
import json
import os
import sqlite3
import subprocess
import urllib.error
import urllib.parse
import urllib.request
from contextlib import closing
from functools import partial
from pathlib import Path
from typing import Any

import jwt
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey

from scenarios.harness import process
from scenarios.harness.cluster import HTTP_OFFSET, Cluster
from scenarios.harness.wait import block_until

TIMEOUT = 90
# From a cluster's first port.
PEER_OFFSET = 10

# The clusters are on loopback, so a configured proxy must not be used.
http = urllib.request.build_opener(urllib.request.ProxyHandler({}))

wait_for = partial(block_until, seconds=TIMEOUT)


class Issuer:
    """Signs tokens, and writes the public key to `keys.json`."""

    def __init__(self, folder: Path) -> None:
        self._key = Ed25519PrivateKey.generate()
        public = jwt.algorithms.OKPAlgorithm.to_jwk(self._key.public_key(), as_dict=True)
        (folder / "keys.json").write_text(json.dumps({"keys": [{**public, "kid": "test"}]}))

    def token(self, subject: str, *permissions: str) -> str:
        claims = {"sub": subject, "permissions": permissions}
        return jwt.encode(claims, self._key, "EdDSA", headers={"kid": "test"})


class SecuredCluster(Cluster):
    """Needs `keys.json` and `certs` in its folder. Its own methods block, as the browser's do."""

    timeout = TIMEOUT

    def __init__(self, name: str, binary: Path, folder: Path, port: int, admin_token: str) -> None:
        super().__init__(name, binary, folder, port, shards=2)
        self.url = f"http://127.0.0.1:{port + HTTP_OFFSET}"
        self.peer_address = f"127.0.0.1:{port + PEER_OFFSET}"
        self._token = admin_token
        self.cli_environment = self.environment()
        ca = [f"{folder}/certs/ca.pem"]
        own = {"certFile": f"{folder}/certs/{name}.pem", "keyFile": f"{folder}/certs/{name}.key"}
        self.configure({
            "global": {
                "authorization": {
                    "authorizer": "default",
                    "claimMapper": "default",
                    "jwtKeyProvider": {"keySourceURIs": [(folder / "keys.json").as_uri()]},
                },
                "tls": {
                    "peer": {"server": {**own, "clientCaFiles": ca, "requireClientAuth": True}},
                    "remoteClusters": {"*": {"client": {**own, "rootCaFiles": ca}}},
                },
            },
            "services": {"frontend": {"rpc": {"peerPort": port + PEER_OFFSET, "httpPort": port + HTTP_OFFSET}}},
            "clusterMetadata": {"failoverVersionIncrement": None, "clusterInformation": {name: {"rpcAddress": self.peer_address}}},
            "dcRedirectionPolicy": None,
        })

    def wait_until_serving(self) -> None:
        wait_for(f"{self.name} serves", lambda: self.run("cluster", "list").returncode == 0)

    def damage(self, run_id: str) -> None:
        """Makes a run unreadable, so that its next replicated change becomes a dead letter."""
        with closing(sqlite3.connect(self.folder / f"{self.name}.db")) as database, database:
            assert database.execute("UPDATE run SET hot = ? WHERE run_id = ?", [b"\xff" * 9, run_id]).rowcount == 1

    def restart(self) -> None:
        asyncio.run(self.start())
        self.wait_until_serving()

    def environment(self, token: str | None = None) -> dict[str, str]:
        """The variables with which `meridian` calls this cluster, by default as an administrator."""
        return {
            "PATH": f"{self.binary.parent}{os.pathsep}{os.environ['PATH']}",
            "TEMPORAL_ADDRESS": f"127.0.0.1:{self.port}",
            "TEMPORAL_API_KEY": token or self._token,
            "TEMPORAL_TLS": "false",
        }

    def run(self, *arguments: str, token: str | None = None) -> subprocess.CompletedProcess[str]:
        return process.run(self.binary, *arguments, env=self.environment(token), timeout=TIMEOUT)

    def command(self, *arguments: str, token: str | None = None) -> Any:
        """Runs a command that must succeed, and returns its JSON output."""
        done = self.run(*arguments, "--output", "json", token=token)
        return json.loads(process.output_of(done) or "null")

    def connect(self, peer: SecuredCluster, *flags: str) -> None:
        self.command("cluster", "upsert", "--frontend-address", peer.peer_address, *flags)

    def active_cluster(self, namespace: str) -> str:
        return str(self.command("namespace", "describe", "--namespace", namespace)["active_cluster"])

    def first_page(self) -> str:
        """The overview, before any refresh by the script."""
        request = urllib.request.Request(f"{self.url}/console", headers={"Authorization": f"Bearer {self._token}"})
        with http.open(request, timeout=TIMEOUT) as response:
            return str(response.read().decode())

    def post(self, *segments: str, body: object) -> Any:
        """Calls the HTTP API below /namespaces."""
        path = "/".join(urllib.parse.quote(segment, safe="") for segment in segments)
        headers = {"Content-Type": "application/json", "Authorization": f"Bearer {self._token}"}
        request = urllib.request.Request(f"{self.url}/namespaces/{path}", json.dumps(body).encode(), headers)
        try:
            with http.open(request, timeout=TIMEOUT) as response:
                return json.load(response)
        except urllib.error.HTTPError as error:
            raise AssertionError(f"{path}: {error.read().decode()}") from error
