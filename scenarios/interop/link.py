"""The way from one cluster to another one's frontend, which can be cut and delayed, and counts what passes."""

import asyncio
import contextlib
import time


class Link:
    def __init__(self, port: int) -> None:
        self.port = port
        self.address = ""
        # Seconds, one way.
        self.delay = 0.0
        self.bytes = 0
        self.is_cut = False
        self.open: set[asyncio.StreamWriter] = set()

    async def listen(self) -> asyncio.Server:
        server = await asyncio.start_server(self.serve, "127.0.0.1", 0)
        self.address = f"127.0.0.1:{server.sockets[0].getsockname()[1]}"
        return server

    def cut(self) -> None:
        self.is_cut = True
        for end in self.open:
            end.transport.abort()

    def heal(self) -> None:
        self.is_cut = False

    async def serve(self, from_caller: asyncio.StreamReader, to_caller: asyncio.StreamWriter) -> None:
        with contextlib.closing(to_caller), contextlib.suppress(OSError, asyncio.CancelledError):
            from_server, to_server = await asyncio.open_connection("127.0.0.1", self.port)
            with contextlib.closing(to_server):
                if not self.is_cut:
                    await asyncio.gather(self.carry(from_caller, to_server), self.carry(from_server, to_caller))

    async def carry(self, source: asyncio.StreamReader, target: asyncio.StreamWriter) -> None:
        """Pieces are on their way side by side, as on a long line. The windows of HTTP/2 bound how many."""
        on_the_way = asyncio.Queue()

        async def take() -> None:
            with contextlib.suppress(OSError):
                while piece := await source.read(1 << 16):
                    self.bytes += len(piece)
                    on_the_way.put_nowait((time.monotonic() + self.delay, piece))
            on_the_way.put_nowait(None)

        async def hand_on() -> None:
            while (arrival := await on_the_way.get()) and not target.is_closing():
                due, piece = arrival
                if due > time.monotonic():
                    await asyncio.sleep(due - time.monotonic())
                target.write(piece)
            target.close()

        self.open.add(target)
        await asyncio.gather(take(), hand_on())
        self.open.discard(target)
