"""Two clusters in their own processes, with token authorization and mutual TLS between them."""

import json
import os
import sqlite3
import subprocess
import time
import urllib.error
import urllib.parse
import urllib.request
from collections.abc import Callable
from contextlib import closing
from pathlib import Path
from typing import Any

import jwt
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey

TIMEOUT = 90
NAMES = ("west", "east")
# Offsets from a cluster's gRPC port, as in `meridian up`.
CLUSTER_STEP, PEER_OFFSET, HTTP_OFFSET = 100, 3, 10

# The clusters are on loopback, so a configured proxy must not be used.
http = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def wait_for(description: str, condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + TIMEOUT
    while not condition():
        assert time.monotonic() < deadline, f"timed out waiting until {description}"
        time.sleep(0.2)


class Issuer:
    """Signs tokens, and writes the public key to `keys.json`."""

    def __init__(self, folder: Path) -> None:
        self._key = Ed25519PrivateKey.generate()
        public = jwt.algorithms.OKPAlgorithm.to_jwk(self._key.public_key(), as_dict=True)
        (folder / "keys.json").write_text(json.dumps({"keys": [{**public, "kid": "test"}]}))

    def token(self, subject: str, *permissions: str) -> str:
        claims = {"sub": subject, "permissions": permissions}
        return jwt.encode(claims, self._key, "EdDSA", headers={"kid": "test"})


class Witness:
    def __init__(self, binary: Path, folder: Path, port: int) -> None:
        self.address = f"127.0.0.1:{port}"
        self._binary, self._folder = binary, folder
        self.start()

    def start(self) -> None:
        tls = ["--tls-cert", "certs/witness.pem", "--tls-key", "certs/witness.key", "--tls-client-ca", "certs/ca.pem"]
        with (self._folder / "witness.log").open("ab") as log:
            command = [str(self._binary), "witness", "--listen", self.address, *tls]
            self.process = subprocess.Popen(command, cwd=self._folder, stdout=log, stderr=log)

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()


class Cluster:
    def __init__(self, binary: Path, folder: Path, name: str, port_base: int, admin_token: str) -> None:
        self.name = name
        self.port = port_base + CLUSTER_STEP * NAMES.index(name)
        self.url = f"http://127.0.0.1:{self.port + HTTP_OFFSET}"
        self._binary, self._folder, self._token = binary, folder, admin_token
        # JSON is valid YAML.
        (folder / f"{name}.yaml").write_text(json.dumps(self._configuration()))
        self.process = self._spawn()

    def _configuration(self) -> dict[str, Any]:
        tls = {
            "server": {
                "certFile": f"certs/{self.name}.pem",
                "keyFile": f"certs/{self.name}.key",
                "clientCaFiles": ["certs/ca.pem"],
                "requireClientAuth": True,
            },
        }
        client = {"rootCaFiles": ["certs/ca.pem"], "certFile": f"certs/{self.name}.pem", "keyFile": f"certs/{self.name}.key"}
        roles = ("frontend", "history", "matching", "worker")
        ports = {r: {"grpcPort": self.port + 20 * n, "membershipPort": self.port + 20 * n + 1} for n, r in enumerate(roles)}
        ports["frontend"] |= {"peerPort": self.port + PEER_OFFSET, "httpPort": self.port + HTTP_OFFSET}
        own = {
            "enabled": True,
            "initialFailoverVersion": 1 + NAMES.index(self.name),
            "rpcAddress": f"127.0.0.1:{self.port + PEER_OFFSET}",
        }
        return {
            "persistence": {
                "numHistoryShards": 2,
                "datastores": {"default": {"sql": {"pluginName": "sqlite", "databaseName": f"{self.name}.db"}}},
            },
            "global": {
                "authorization": {
                    "authorizer": "default",
                    "claimMapper": "default",
                    "jwtKeyProvider": {"keySourceURIs": [(self._folder / "keys.json").as_uri()]},
                },
                "tls": {"peer": tls, "remoteClusters": {"*": {"client": client}}},
            },
            "dynamicConfigClient": {"filepath": "settings.yaml"},
            "services": {role: {"rpc": {**rpc, "bindOnLocalHost": True}} for role, rpc in ports.items()},
            "clusterMetadata": {
                "enableGlobalNamespace": True,
                "masterClusterName": NAMES[0],
                "currentClusterName": self.name,
                "clusterInformation": {self.name: own},
            },
        }

    def _spawn(self) -> subprocess.Popen[bytes]:
        with (self._folder / f"{self.name}.log").open("ab") as log:
            command = [str(self._binary), "server", "--config", f"{self.name}.yaml"]
            return subprocess.Popen(command, cwd=self._folder, stdout=log, stderr=log)

    def wait_until_serving(self) -> None:
        def serves() -> bool:
            assert self.process.poll() is None, f"{self.name} exited; see {self._folder / self.name}.log"
            return self.run("cluster", "list").returncode == 0

        wait_for(f"{self.name} serves", serves)

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()

    def damage(self, run_id: str) -> None:
        """Makes a run unreadable, so that its next replicated change becomes a dead letter."""
        with closing(sqlite3.connect(self._folder / f"{self.name}.db")) as database, database:
            assert database.execute("UPDATE run SET hot = ? WHERE run_id = ?", [b"\xff" * 9, run_id]).rowcount == 1

    def restart(self) -> None:
        self.process = self._spawn()
        self.wait_until_serving()

    def environment(self, token: str | None = None) -> dict[str, str]:
        """The variables with which `meridian` calls this cluster, by default as an administrator."""
        return {
            "PATH": f"{self._binary.parent}{os.pathsep}{os.environ['PATH']}",
            "TEMPORAL_ADDRESS": f"127.0.0.1:{self.port}",
            "TEMPORAL_API_KEY": token or self._token,
            "TEMPORAL_TLS": "false",
        }

    def run(self, *arguments: str, token: str | None = None) -> subprocess.CompletedProcess[str]:
        command = [str(self._binary), *arguments]
        env = self.environment(token)
        return subprocess.run(command, env=env, capture_output=True, text=True, timeout=TIMEOUT, check=False)

    def cli(self, *arguments: str, token: str | None = None) -> Any:
        """Runs a command that must succeed, and returns its JSON output."""
        done = self.run(*arguments, "--output", "json", token=token)
        assert done.returncode == 0, f"{done.args} exited with {done.returncode}:\n{done.stdout}{done.stderr}"
        return json.loads(done.stdout or "null")

    def connect(self, peer: "Cluster", *flags: str) -> None:
        self.cli("cluster", "upsert", "--frontend-address", f"127.0.0.1:{peer.port + PEER_OFFSET}", *flags)

    def active_cluster(self, namespace: str) -> str:
        return str(self.cli("namespace", "describe", "--namespace", namespace)["active_cluster"])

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
