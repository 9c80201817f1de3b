"""The shipped HAProxy configuration, on a real HAProxy with mock clusters."""

import asyncio
import contextlib
import os
import socket
import subprocess
import tempfile
import unittest
from pathlib import Path

CONFIGURATION = Path(__file__).resolve().parents[2] / "deploy/haproxy/haproxy.cfg"
TIMEOUT_SECONDS = 30


class MockCluster:
    """Reports `role` to health checks, and responds to every other line with its name."""

    def __init__(self, name):
        self.name = name
        self.role = "down"

    async def serve(self, reader, writer):
        with contextlib.closing(writer), contextlib.suppress(OSError, asyncio.CancelledError):
            while request := await reader.read(4096):
                if request.startswith(b"GET"):
                    status = 503 if self.role == "down" else 200
                    writer.write(f"HTTP/1.0 {status} Status\r\nContent-Length: {len(self.role) + 1}\r\n\r\n{self.role}\n".encode())
                    return
                writer.write(self.name.encode())


class BalancerTest(unittest.IsolatedAsyncioTestCase):
    async def asyncSetUp(self):
        # A bound socket that does not listen refuses connections.
        closed = self.enterContext(socket.socket())
        closed.bind(("127.0.0.1", 0))
        entrance = self.enterContext(socket.create_server(("127.0.0.1", 0)))
        self.address = entrance.getsockname()
        self.admin = self.enterContext(tempfile.TemporaryDirectory()) + "/admin.sock"
        variables = {
            "ADMIN_SOCKET": self.admin,
            "LISTEN_ADDRESS": f"fd@{entrance.fileno()}",
            "CLOSED_ADDRESS": f"127.0.0.1:{closed.getsockname()[1]}",
        }
        self.clusters = [MockCluster("west"), MockCluster("east")]
        for cluster in self.clusters:
            server = await asyncio.start_server(cluster.serve, "127.0.0.1", 0)
            self.addCleanup(server.close)
            port = server.sockets[0].getsockname()[1]
            variables[f"{cluster.name.upper()}_ADDRESS"] = f"127.0.0.1:{port}"
            variables[f"{cluster.name.upper()}_HEALTH_PORT"] = str(port)
        self.start_haproxy(variables, entrance)
        await self.report("down", "down", up=[])

    def start_haproxy(self, variables, entrance):
        command = ["haproxy", "-db", "-q", "-f", CONFIGURATION]
        haproxy = subprocess.Popen(command, env=os.environ | variables, pass_fds=[entrance.fileno()], stdout=subprocess.DEVNULL)
        self.addCleanup(haproxy.wait)
        self.addCleanup(haproxy.terminate)

    async def command(self, line):
        reader, writer = await asyncio.open_unix_connection(self.admin)
        with contextlib.closing(writer):
            writer.write(f"{line}\n".encode())
            return (await reader.read()).decode()

    async def report(self, *roles, up):
        """Sets the roles of west and east, and waits until exactly the servers `up` take new connections."""
        for cluster, role in zip(self.clusters, roles):
            cluster.role = role
        async with asyncio.timeout(TIMEOUT_SECONDS):
            while True:
                with contextlib.suppress(OSError):
                    rows = [row.split(",") for row in (await self.command("show stat temporal 4 -1")).splitlines() if row]
                    if up == [row[1] for row in rows if row[17].startswith("UP")]:
                        return
                await asyncio.sleep(0.05)

    async def connect(self):
        """Returns a function that gives the name of the connection's cluster, or "closed"."""
        reader, writer = await asyncio.open_connection(*self.address)
        self.addCleanup(writer.close)

        async def call():
            writer.write(b"call")
            with contextlib.suppress(ConnectionError):
                if name := await asyncio.wait_for(reader.read(4), TIMEOUT_SECONDS):
                    return name.decode()
            return "closed"

        return call

    async def connect_to(self, name):
        call = await self.connect()
        self.assertEqual(await call(), name)
        return call

    async def assert_closes(self, call):
        async with asyncio.timeout(TIMEOUT_SECONDS):
            while await call() != "closed":
                await asyncio.sleep(0.05)

    async def test_a_connection_waits_until_a_cluster_is_active(self):
        await self.report("active", "forwarding", up=["west", "east.fallback"])
        await self.report("down", "standby", up=[])
        response = asyncio.create_task((await self.connect())())
        await asyncio.sleep(2)
        self.assertFalse(response.done())
        await self.report("down", "active", up=["east"])
        self.assertEqual(await response, "east")

    async def test_a_standby_keeps_its_connections_until_it_fails(self):
        await self.report("active", "forwarding", up=["west", "east.fallback"])
        old = await self.connect_to("west")
        await self.report("forwarding", "active", up=["east", "west.fallback"])
        new = await self.connect_to("east")
        self.assertEqual(await old(), "west")
        await self.report("down", "active", up=["east"])
        await self.assert_closes(old)
        self.assertEqual(await new(), "east")

    async def test_the_standby_takes_connections_while_only_it_reaches_the_active_cluster(self):
        await self.report("down", "forwarding", up=["east.fallback"])
        call = await self.connect_to("east")
        await self.report("active", "forwarding", up=["west", "east.fallback"])
        await self.connect_to("west")
        await self.report("down", "active", up=["east"])
        self.assertEqual(await call(), "east")
        await self.report("down", "down", up=[])
        await self.assert_closes(call)

    async def test_a_returning_cluster_gets_no_connections(self):
        await self.report("active", "down", up=["west"])
        await self.connect_to("west")
        await self.report("down", "active", up=["east"])
        await self.connect_to("east")
        await self.report("active", "active", up=["west", "east"])
        await self.connect_to("east")

    async def test_a_returning_cluster_gets_no_connections_after_a_fallback(self):
        await self.report("active", "down", up=["west"])
        await self.connect_to("west")
        await self.report("down", "forwarding", up=["east.fallback"])
        await self.connect_to("east")
        await self.report("active", "active", up=["west", "east"])
        await self.connect_to("east")
