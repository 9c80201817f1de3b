"""Hosts as network namespaces on one bridge, each with an empty home folder."""

import os
import subprocess
from pathlib import Path

from scenarios.deploy.sandbox import LOGS, MERIDIAN, Sandbox, run, wait_for

SUBNET = "10.76.0"
# The address of the check itself, and of its databases.
BRIDGE = f"{SUBNET}.254"

# These replace the transport of ssh and scp, in the forms that the guide uses.
SSH = """#!/bin/sh
cd "$HOSTS/$1" && HOME=$PWD exec nsenter --net --target "$(cat "$HOSTS/$1.pid")" sh -c "$2"
"""
SCP = """#!/bin/sh
exec cp "$1" "$2" "$HOSTS/${3%:}/"
"""


class Host:
    def __init__(self, network: Network, name: str, number: int) -> None:
        self.network, self.name, self.address = network, name, f"{SUBNET}.{number}"
        self.home = network.box.folder / "hosts" / name
        self.home.mkdir(parents=True)
        pid = network.box.start(name, "unshare", "--net", "sleep", "infinity").pid
        network.box.write(f"hosts/{name}.pid", str(pid))
        wait_for(f"host {name}", lambda: os.readlink(f"/proc/{pid}/ns/net") != os.readlink("/proc/self/ns/net"))
        self.enter = ["nsenter", "--net", f"--target={pid}"]
        run(*f"ip link add veth{number} type veth peer name eth0 netns {pid}".split())
        run(*f"ip link set veth{number} master bridge0 up".split())
        for command in (f"address add {self.address}/24 dev eth0", "link set eth0 up", "link set lo up"):
            run(*self.enter, "ip", *command.split())

    def start(self, *command: object) -> subprocess.Popen[bytes]:
        return self.network.box.start(self.name, *self.enter, *command, env=self.network.env)


class Network:
    def __init__(self, box: Sandbox) -> None:
        self.box = box
        for command in ("link add bridge0 type bridge", f"address add {BRIDGE}/24 dev bridge0", "link set bridge0 up"):
            run("ip", *command.split())
        for name, script in (("ssh", SSH), ("scp", SCP)):
            box.write(f"bin/{name}", script).chmod(0o755)
        (box.folder / "bin/meridian").symlink_to(MERIDIAN)
        (box.folder / "bin/systemctl").symlink_to(Path(__file__).resolve().with_name("systemctl.sh"))
        self.env = {"PATH": f"{box.folder}/bin:{os.environ['PATH']}", "HOSTS": str(box.folder / "hosts"), "LOGS": str(LOGS)}
        self.names = box.write("names", "127.0.0.1 localhost\n")
        box.mount(self.names, Path("/etc/hosts"))
        box.mount(box.write("resolv.conf", "nameserver 127.0.0.1\n"), Path("/etc/resolv.conf"))
        self.count = 0

    def add_host(self, name: str) -> Host:
        self.count += 1
        host = Host(self, name, 10 + self.count)
        self.add_name(name, host.address)
        return host

    def add_name(self, name: str, address: str) -> None:
        with self.names.open("a") as names:
            names.write(f"{address} {name}\n")
