"""Carries IP packets between the machines' TUN devices, and delays or drops them by rules.

It works on packets, so TCP retransmits and backs off as it does on a real network, and gossip
fails together with calls. It is a process of its own, so that the clients do not delay it.
"""

import contextlib
import heapq
import itertools
import os
import random
import select
import socket
import sys
import time
from dataclasses import dataclass
from multiprocessing.connection import Connection

PACKET_BYTES_MAX = 65_535
TCP_SYN = 0x02


@dataclass(frozen=True)
class Rule:
    """Applies to packets in one direction. The effects of several rules add up."""

    sources: frozenset[str]
    targets: frozenset[str]
    delay_seconds: float = 0
    # The share of packets that are dropped.
    loss: float = 0


@dataclass(frozen=True)
class Forget:
    """Drops all later packets of these machines' open TCP connections, as a restarted firewall does."""

    addresses: frozenset[str]


class Router:
    def __init__(self, devices: dict[str, int]) -> None:
        self.devices = devices
        self.rules: list[Rule] = []
        # Each connection is the set of its two ends.
        self.connections: set[frozenset[tuple[str, bytes]]] = set()
        # Ordered by the time of delivery, and then by arrival.
        self.in_flight: list[tuple[float, int, str, bytes]] = []
        self.arrivals = itertools.count()

    def run(self, commands: Connection) -> None:
        """Acknowledges each command when it applies, and exits when the connection closes."""
        while True:
            timeout = max(0, self.in_flight[0][0] - time.monotonic()) if self.in_flight else None
            for ready in select.select([commands.fileno(), *self.devices.values()], [], [], timeout)[0]:
                if ready == commands.fileno():
                    self._obey(commands)
                else:
                    self._accept(os.read(ready, PACKET_BYTES_MAX))
            while self.in_flight and self.in_flight[0][0] <= time.monotonic():
                _, _, target, packet = heapq.heappop(self.in_flight)
                with contextlib.suppress(OSError):
                    os.write(self.devices[target], packet)

    def _obey(self, commands: Connection) -> None:
        try:
            command: Forget | list[Rule] = commands.recv()
        except EOFError:
            sys.exit()
        if isinstance(command, Forget):
            self.connections = {ends for ends in self.connections if all(address not in command.addresses for address, _ in ends)}
        else:
            self.rules = command
        commands.send(None)

    def _accept(self, packet: bytes) -> None:
        source = socket.inet_ntoa(packet[12:16])
        target = socket.inet_ntoa(packet[16:20])
        if packet[0] >> 4 != 4 or target not in self.devices:
            return
        if packet[9] == socket.IPPROTO_TCP:
            segment = packet[(packet[0] & 0x0F) * 4 :]
            ends = frozenset([(source, segment[0:2]), (target, segment[2:4])])
            if segment[13] & TCP_SYN:
                self.connections.add(ends)
            elif ends not in self.connections:
                return
        due = time.monotonic()
        for rule in self.rules:
            if source in rule.sources and target in rule.targets:
                if random.random() < rule.loss:
                    return
                due += rule.delay_seconds
        heapq.heappush(self.in_flight, (due, next(self.arrivals), target, packet))
