"""Machines as network namespaces, which reach only each other, through the router."""

import ctypes
import fcntl
import multiprocessing
import os
import signal
import struct
import subprocess
from collections.abc import Iterable, Iterator
from contextlib import ExitStack, contextmanager

from .router import Forget, Router, Rule

CLONE_NEWNS = 0x0002_0000
CLONE_NEWNET = 0x4000_0000
TUNSETIFF = 0x4004_54CA
IFF_TUN_WITHOUT_PACKET_INFO = 0x1001


def both_ways(one: frozenset[str], other: frozenset[str], *, delay_seconds: float = 0, loss: float = 0) -> list[Rule]:
    return [Rule(one, other, delay_seconds, loss), Rule(other, one, delay_seconds, loss)]


class Network:
    """Moves this process to the machine `home`, with private mounts. Create it before any thread."""

    def __init__(self, stack: ExitStack, home: str, others: Iterable[str]) -> None:
        self.home = home
        self.namespaces: dict[str, int] = {}
        self.rules: list[Rule] = []
        _call_libc("unshare", CLONE_NEWNS)
        subprocess.run(["mount", "--make-rprivate", "/"], check=True)
        devices = {address: self._enter_new_machine(address) for address in [*others, home]}
        self.commands, received = multiprocessing.Pipe()

        def route() -> None:
            # The router must outlive Ctrl-C, and end when its parent does.
            signal.signal(signal.SIGINT, signal.SIG_IGN)
            self.commands.close()
            Router(devices).run(received)

        router = multiprocessing.get_context("fork").Process(target=route)
        router.start()
        stack.callback(router.kill)

    @contextmanager
    def on(self, address: str) -> Iterator[None]:
        """Processes that start in this block run on that machine. The block must not await."""
        _call_libc("setns", self.namespaces[address], CLONE_NEWNET)
        try:
            yield
        finally:
            _call_libc("setns", self.namespaces[self.home], CLONE_NEWNET)

    @contextmanager
    def applying(self, rules: list[Rule]) -> Iterator[None]:
        self.rules += rules
        self._send(self.rules)
        try:
            yield
        finally:
            for rule in rules:
                self.rules.remove(rule)
            self._send(self.rules)

    def forget_connections(self, addresses: frozenset[str]) -> None:
        self._send(Forget(addresses))

    def _send(self, command: Forget | list[Rule]) -> None:
        self.commands.send(command)
        self.commands.recv()

    def _enter_new_machine(self, address: str) -> int:
        """Returns the machine's TUN device."""
        _call_libc("unshare", CLONE_NEWNET)
        self.namespaces[address] = os.open("/proc/thread-self/ns/net", os.O_RDONLY)
        device = os.open("/dev/net/tun", os.O_RDWR)
        fcntl.ioctl(device, TUNSETIFF, struct.pack("16sH", b"tun0", IFF_TUN_WITHOUT_PACKET_INFO))
        for words in ("link set lo up", f"address add {address}/16 dev tun0", "link set tun0 up txqueuelen 10000"):
            subprocess.run(["ip", *words.split()], check=True)
        return device


def _call_libc(function: str, *arguments: int) -> None:
    if getattr(ctypes.CDLL(None, use_errno=True), function)(*arguments) != 0:
        raise OSError(ctypes.get_errno(), f"{function}: {os.strerror(ctypes.get_errno())}")
