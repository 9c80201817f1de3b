"""Object stores and servers on loopback. Every client gets an explicit endpoint and credentials."""

import contextlib
import json
import os
import sys
from pathlib import Path

import botocore.session

from scenarios.harness.cluster import Cluster
from scenarios.harness.process import Processes, accepts_connections, succeed
from scenarios.harness.wait import until

BUCKET = "archive"


class Rig:
    def __init__(self, folder, port):
        self.folder, self.port = folder, port
        self.binary = Path(os.environ["MERIDIAN_BIN"]).resolve()
        self.uris = {"file": f"file://{folder}/archive", "s3": f"s3://{BUCKET}/runs", "gs": f"gs://{BUCKET}/runs"}
        self.providers = {"filestore": {"fileMode": "0640", "dirMode": "0750"}}
        self.stack = contextlib.ExitStack()
        self.processes = Processes(self.stack, folder)
        self.clusters = []
        for name in [name for name in os.environ if name.startswith(("AWS_", "GOOGLE_", "MINIO_"))]:
            del os.environ[name]
        os.environ.update(
            AWS_ACCESS_KEY_ID="tester", AWS_SECRET_ACCESS_KEY="test-secret", AWS_EC2_METADATA_DISABLED="true",
            AWS_CONFIG_FILE=os.devnull, AWS_SHARED_CREDENTIALS_FILE=os.devnull, NO_PROXY="127.0.0.1", no_proxy="127.0.0.1",
            MINIO_ROOT_USER="tester", MINIO_ROOT_PASSWORD="test-secret", MINIO_UPDATE="off", MINIO_BROWSER="off",
            TEMPORAL_VERSION_CHECK_DISABLED="1",
        )

    def __enter__(self):
        return self

    def __exit__(self, failure, *_):
        self.stack.close()
        for log in self.folder.glob("*.log") if failure else []:
            print(f"-- {log.name}\n{log.read_text()[-1500:]}")

    async def spawn(self, name, port, *line):
        """Starts a server and waits until it listens."""
        process = self.processes.spawn(name, line, os.environ)

        async def listens():
            assert process.poll() is None, f"{name} exited"
            return accepts_connections(port)

        await until(f"{name} listens", listens)
        return process

    async def start_minio(self):
        port = self.port + 50
        endpoint = f"http://127.0.0.1:{port}"
        self.minio = await self.spawn("minio", port, "minio", "server", "--certs-dir", "certs", "--address", f"127.0.0.1:{port}", "minio")
        self.providers["s3store"] = {"region": "us-east-1", "endpoint": endpoint, "s3ForcePathStyle": True}
        self.s3 = botocore.session.get_session().create_client("s3", region_name="us-east-1", endpoint_url=endpoint)

        async def has_bucket():
            with contextlib.suppress(self.s3.exceptions.ClientError):
                return self.s3.list_buckets()["Buckets"] or self.s3.create_bucket(Bucket=BUCKET)

        await until("MinIO has the bucket", has_bucket)

    def s3_keys(self):
        pages = self.s3.get_paginator("list_objects_v2").paginate(Bucket=BUCKET)
        return [item["Key"] for page in pages for item in page.get("Contents", [])]

    async def start_gcs(self):
        port, account = self.port + 51, self.folder / "account.json"
        await self.spawn("gcs", port, sys.executable, "-m", "gcp_storage_emulator", "start",
                         "--host", "127.0.0.1", "--port", str(port), "--default-bucket", BUCKET, "--in-memory")
        # A service account signs its own tokens, so no token endpoint is called.
        key = await succeed("openssl", "genpkey", "-algorithm", "RSA")
        account.write_text(json.dumps({"type": "service_account", "private_key": key, "private_key_id": "1", "client_email": "a@test.invalid"}))
        self.providers["gstorage"] = {"credentialsPath": str(account), "endpoint": f"http://127.0.0.1:{port}"}

    def configure(self, cluster, state):
        archive = {"state": state, "enableRead": True, "provider": self.providers}
        defaults = {"state": "disabled", "URI": self.uris["file"]}
        cluster.configure({
            "archival": {"history": archive, "visibility": archive},
            "namespaceDefaults": {"archival": {"history": defaults, "visibility": defaults}},
        })

    def cluster(self, name, state="enabled", datastore=None):
        """Configures a cluster with the object stores that were started."""
        cluster = Cluster(name, self.binary, self.folder, self.port + 100 * len(self.clusters), datastore=datastore)
        self.clusters.append(cluster)
        self.stack.callback(cluster.kill)
        cluster.serve_metrics()
        self.configure(cluster, state)
        return cluster

    async def start_meridian(self, name="west", state="enabled", datastore=None):
        cluster = self.cluster(name, state, datastore)
        await cluster.schema("setup")
        await cluster.start()
        return cluster

    def binary_with(self, variables):
        """Returns a script that runs the binary with these environment variables."""
        script = self.folder / "meridian.sh"
        script.write_text(f'#!/bin/sh\nexec env {variables} "{self.binary}" "$@"\n')
        script.chmod(0o755)
        return script
