"""The shipped HAProxy configuration, on a real HAProxy."""

import os
import socket
import subprocess
import tempfile
import time
import unittest
from contextlib import ExitStack
from pathlib import Path

CONFIGURATION = Path(__file__).resolve().parents[2] / "deploy/haproxy/haproxy.cfg"


class BalancerTest(unittest.TestCase):
    def test_a_connection_waits_until_a_cluster_is_active(self):
        with ExitStack() as stack:
            # Bound sockets that do not listen yet refuse connections.
            entrance, closed, east, health = sockets = [stack.enter_context(socket.socket()) for _ in range(4)]
            for one in sockets:
                one.bind(("127.0.0.1", 0))
                one.settimeout(30)
            address = entrance.getsockname()
            variables = {
                "ADMIN_SOCKET": stack.enter_context(tempfile.TemporaryDirectory()) + "/admin.sock",
                "LISTEN_ADDRESS": f"127.0.0.1:{address[1]}",
                "CLOSED_ADDRESS": f"127.0.0.1:{closed.getsockname()[1]}",
                "WEST_ADDRESS": f"127.0.0.1:{closed.getsockname()[1]}",
                "WEST_HEALTH_PORT": str(closed.getsockname()[1]),
                "EAST_ADDRESS": f"127.0.0.1:{east.getsockname()[1]}",
                "EAST_HEALTH_PORT": str(health.getsockname()[1]),
            }
            entrance.close()
            command = ["haproxy", "-db", "-f", CONFIGURATION]
            output = {"stdout": subprocess.PIPE, "stderr": subprocess.DEVNULL}
            haproxy = stack.enter_context(subprocess.Popen(command, env=os.environ | variables, text=True, **output))
            stack.callback(haproxy.terminate)
            self.assertTrue(any("Running on backup" in line for line in haproxy.stdout))

            client = stack.enter_context(socket.create_connection(address))
            client.sendall(b"hello")
            time.sleep(2)
            east.listen()
            health.listen()
            # Answering for long enough covers HAProxy's next retry.
            for _ in range(6):
                with health.accept()[0] as check:
                    check.recv(4096)
                    check.sendall(b"HTTP/1.0 200 OK\r\n\r\n")
            self.assertEqual(stack.enter_context(east.accept()[0]).recv(5), b"hello")
