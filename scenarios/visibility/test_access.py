"""TLS and passwords on a real node, and AWS signatures as botocore computes them."""

import asyncio
import contextlib
import http.client
import http.server
import re
import subprocess
import threading

from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials

from scenarios.harness.client import NAMESPACE, connect
from scenarios.harness.process import command, succeed
from scenarios.harness.wait import until
from scenarios.visibility.test_move import configure, temporal


async def is_rejected(binary, cluster, words, cause):
    result = await command(binary, *words.split(), "--config", cluster.config)
    assert result.returncode == 1 and cause in result.stderr, result


async def lists_by_an_eleventh_keyword(binary, cluster):
    await is_rejected(binary, cluster, "server", "meridian schema upgrade")
    await succeed(binary, "schema", "upgrade", "--config", cluster.config)
    try:
        await cluster.start(binary)
        await succeed(binary, "namespace", "register", "-n", NAMESPACE, "--address", cluster.address)
        await connect(cluster.address)
        attributes = [word for n in range(11) for word in (f"--name=Tag{n:02}", "--type=Keyword")]
        await temporal(cluster, "operator", "search-attribute", "create", *attributes)
        await temporal(cluster, "workflow", "start", "--type=T", "-t", "q", "-w", "wanted", '--search-attribute=Tag10="x"')

        async def is_listed():
            return "wanted" in await temporal(cluster, "workflow", "list", "--query", "Tag10 = 'x'")

        await until("the workflow is listed", is_listed)
        assert "Elasticsearch at" not in cluster.log.read_text(), cluster.log.read_text()
    finally:
        cluster.kill()


def secure(engine):
    engine.stop()
    certificate = "openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=search -keyout config/key.pem -out config/cert.pem"
    extensions = "-addext subjectAltName=DNS:search -addext basicConstraints=critical,CA:FALSE"
    for line in (f"{certificate} {extensions}", "bin/elasticsearch-users useradd meridian -p correct-horse -r meridian"):
        subprocess.run(line.split(), cwd=engine.home, env=engine.environment, check=True, capture_output=True)
    # The privileges that the guide names.
    role = "meridian:\n  indices: [{ names: ['meridian_*'], privileges: [manage, read, write] }]\n"
    (engine.home / "config/roles.yml").write_text(role)
    ssl = {"enabled": True, "key": "key.pem", "certificate": "cert.pem"}
    engine.settings |= {"xpack.security.enabled": True, "xpack.security.http.ssl": ssl}
    engine.start()


async def tls_and_password(engine, binary, folder, port):
    await asyncio.to_thread(secure, engine)
    tls = {"enabled": True, "caFile": f"{engine.home}/config/cert.pem", "serverName": "search"}
    section = {"url": {"host": engine.address}, "indices": {"visibility": "secure"}, "tls": tls}
    section |= {"username": "meridian", "password": "correct-horse"}
    for change, words, cause in [
        ({"password": "wrong"}, "server", "Check the credentials"),
        ({"tls": {"enabled": True}}, "schema upgrade", "UnknownIssuer"),
        ({"tls": tls | {"serverName": "other"}}, "schema upgrade", "not valid for name"),
        ({"url": {"host": f"127.0.0.1:{port + 99}"}}, "schema upgrade", "cannot reach Elasticsearch at"),
    ]:
        await is_rejected(binary, configure(binary, folder, port, "visibilityStore", section | change), words, cause)
    await lists_by_an_eleventh_keyword(binary, configure(binary, folder, port, "visibilityStore", section))


class Gateway(http.server.BaseHTTPRequestHandler):
    """Forwards only correctly signed requests, as Amazon OpenSearch Service does."""

    def is_signed(self, body):
        names, signature = re.search(r"SignedHeaders=(.*), Signature=(.*)", self.headers["authorization"]).groups()
        headers = {name: self.headers[name] for name in names.split(";")}
        request = AWSRequest(self.command, f"http://{headers['host']}{self.path}", headers, body)
        request.context["timestamp"] = headers["x-amz-date"]
        signer = SigV4Auth(Credentials("id", "secret"), "es", "eu-west-1")
        expected = signer.signature(signer.string_to_sign(request, signer.canonical_request(request)), request)
        return signature == expected and headers["x-amz-content-sha256"] == signer.payload(request)

    def forward(self):
        body = self.rfile.read(int(self.headers.get("content-length", 0)))
        status, reply = 403, b'{"message": "wrong signature"}'
        if self.is_signed(body):
            with contextlib.closing(http.client.HTTPConnection(self.server.backend)) as backend:
                backend.request(self.command, self.path, body, {"content-type": self.headers["content-type"]})
                response = backend.getresponse()
                status, reply = response.status, response.read()
        self.send_response_only(status)
        self.end_headers()
        self.wfile.write(reply)

    do_GET = do_PUT = do_POST = forward


async def aws_signing(engine, binary, folder, port):
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Gateway) as gateway:
        gateway.backend = engine.address
        threading.Thread(target=gateway.serve_forever, daemon=True).start()

        def cluster(secret):
            key = {"accessKeyID": "id", "secretAccessKey": secret, "token": "session"}
            signing = {"enabled": True, "region": "eu-west-1", "credentialProvider": "static", "static": key}
            section = {"url": {"host": f"127.0.0.1:{gateway.server_port}"}, "indices": {"visibility": "signed"}}
            return configure(binary, folder, port, "visibilityStore", section | {"aws-request-signing": signing})

        await is_rejected(binary, cluster("wrong"), "schema upgrade", "wrong signature")
        await lists_by_an_eleventh_keyword(binary, cluster("secret"))
        gateway.shutdown()
