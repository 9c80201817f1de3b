"""Opens a deployed console as a browser behind a tunnel to `localhost` does."""

import socket
import ssl
from http.client import HTTPConnection
from pathlib import Path

from scenarios.deploy.sandbox import wait_for


def open_page(address: str, tls: ssl.SSLContext, path: str) -> str:
    with socket.create_connection((address, 7243), timeout=30) as plain:
        connection = HTTPConnection("localhost", 7243)
        connection.sock = tls.wrap_socket(plain, server_hostname="localhost")
        connection.request("GET", f"/console{path}")
        response = connection.getresponse()
        page = response.read().decode()
        assert response.status == 200, page
        return page


def check_console(address: str, namespace: str, ca: Path, certificate: Path, key: Path) -> None:
    """Checks that the console shows the namespace's move to east, and only with the certificate."""
    anonymous, operator = ssl.create_default_context(cafile=ca), ssl.create_default_context(cafile=ca)
    operator.load_cert_chain(certificate, key)
    wait_for(f"the console at {address}", lambda: namespace in open_page(address, operator, ""))
    assert "Lag to west" in open_page(address, operator, f"/namespace?namespace={namespace}")
    assert "The active cluster changed from west to east" in open_page(address, operator, "/audit")
    try:
        open_page(address, anonymous, "")
    except OSError:
        return
    raise AssertionError("the console accepts a client without a certificate")
