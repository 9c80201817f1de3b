"""An S3 server on loopback that keeps one bucket in memory, and counts the requests.

It has only the operations that a backup uses, and checks no signature.
"""

import contextlib
import hashlib
import re
import threading
from collections import Counter
from collections.abc import Iterator
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import NamedTuple
from urllib.parse import parse_qsl, unquote, urlsplit
from xml.sax.saxutils import escape

PAGE_SIZE = 1_000


class Request(NamedTuple):
    # The access key that signed the request.
    caller: str
    # The HTTP method, or LIST.
    operation: str
    # The extension of the object's name, or what a listing covers.
    subject: str


class CountingS3(ThreadingHTTPServer):
    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), _Handler)
        self.endpoint = f"http://127.0.0.1:{self.server_port}"
        self.lock = threading.Lock()
        self.objects: dict[str, bytes] = {}
        self.requests: Counter[Request] = Counter()

    def take_requests(self) -> Counter[Request]:
        """Returns the requests since the last call."""
        with self.lock:
            requests, self.requests = self.requests, Counter()
        return requests

    def stored_bytes(self, extension: str) -> int:
        with self.lock:
            return sum(len(data) for key, data in self.objects.items() if key.endswith(f".{extension}"))


@contextlib.contextmanager
def counting_s3() -> Iterator[CountingS3]:
    with CountingS3() as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield server
        finally:
            server.shutdown()


class _Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    server: CountingS3

    def serve(self) -> None:
        url = urlsplit(self.path)
        _bucket, _, key = unquote(url.path).removeprefix("/").partition("/")
        query = dict(parse_qsl(url.query))
        content = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        credential = re.search(r"Credential=([^/]+)/", self.headers.get("Authorization", ""))
        caller = credential[1] if credential else "anonymous"
        with self.server.lock:
            if key:
                request = Request(caller, self.command, key.rpartition(".")[2])
                status, body = self.access_object(key, content)
            else:
                request = Request(caller, "LIST", "log" if "/log/" in query.get("prefix", "") else "objects")
                status, body = HTTPStatus.OK, self.list_objects(query)
            self.server.requests[request] += 1
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.send_header("ETag", f'"{hashlib.md5(content or body).hexdigest()}"')
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(body)

    do_GET = do_HEAD = do_PUT = do_DELETE = serve

    def access_object(self, key: str, content: bytes) -> tuple[HTTPStatus, bytes]:
        objects = self.server.objects
        if self.command == "PUT":
            if self.headers.get("If-None-Match") == "*" and key in objects:
                return HTTPStatus.PRECONDITION_FAILED, b"<Error><Code>PreconditionFailed</Code></Error>"
            objects[key] = content
            return HTTPStatus.OK, b""
        if self.command == "DELETE":
            objects.pop(key, None)
            return HTTPStatus.NO_CONTENT, b""
        if key not in objects:
            return HTTPStatus.NOT_FOUND, b"<Error><Code>NoSuchKey</Code></Error>"
        return HTTPStatus.OK, objects[key]

    def list_objects(self, query: dict[str, str]) -> bytes:
        assert "delimiter" not in query, "only `backup list` searches folders"
        after = query.get("continuation-token") or query.get("start-after", "")
        keys = sorted(key for key in self.server.objects if key.startswith(query.get("prefix", "")) and after < key)
        page = keys[: min(PAGE_SIZE, int(query.get("max-keys", PAGE_SIZE)))]
        parts = [f"<Contents><Key>{escape(key)}</Key><Size>{len(self.server.objects[key])}</Size></Contents>" for key in page]
        if len(page) < len(keys):
            parts.append(f"<IsTruncated>true</IsTruncated><NextContinuationToken>{escape(page[-1])}</NextContinuationToken>")
        else:
            parts.append("<IsTruncated>false</IsTruncated>")
        return f"<ListBucketResult>{''.join(parts)}</ListBucketResult>".encode()

    def log_message(self, format: str, *args: object) -> None:
        pass
