"""A load balancer for the frontends of one cluster."""

import asyncio
import contextlib
import itertools


async def load_balancer(port: int, backends: list[int]) -> asyncio.Server:
    """Relays each connection to the next backend that accepts it. It retries no request."""
    turns = itertools.count()

    async def copy(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with contextlib.closing(writer), contextlib.suppress(OSError):
            while data := await reader.read(65536):
                writer.write(data)
                await writer.drain()

    async def relay(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        first = next(turns) % len(backends)
        # asyncio logs a handler that ends by cancellation, as open connections do at the end of a test.
        with contextlib.closing(writer), contextlib.suppress(asyncio.CancelledError):
            for backend in backends[first:] + backends[:first]:
                try:
                    responses, requests = await asyncio.open_connection("127.0.0.1", backend)
                except OSError:
                    continue
                await asyncio.gather(copy(reader, requests), copy(responses, writer))
                return

    return await asyncio.start_server(relay, "127.0.0.1", port)
