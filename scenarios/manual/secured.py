"""Runs the tutorial's orders.py from the current folder, with the client certificate of a generated pair."""

import asyncio
import importlib
import sys
from functools import partial
from pathlib import Path

from temporalio.client import Client
from temporalio.service import TLSConfig

if __name__ == "__main__":
    ca, certificate, key = (Path("pair/client", name).read_bytes() for name in ("ca.pem", "client.pem", "client.key"))
    tls = TLSConfig(server_root_ca_cert=ca, client_cert=certificate, client_private_key=key)
    Client.connect = partial(Client.connect, tls=tls)  # type: ignore[method-assign]
    asyncio.run(importlib.import_module("orders").main(*sys.argv[1:]))
