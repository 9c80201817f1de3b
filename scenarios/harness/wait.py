"""Polls for a condition. A suite binds its own limits with `functools.partial`."""

import asyncio
import time
from collections.abc import Awaitable, Callable

# Seconds that one condition or command may take with debug builds on a busy machine.
TIMEOUT = 120

Errors = tuple[type[Exception], ...]


async def until[T](
    description: str,
    condition: Callable[[], Awaitable[T]],
    *,
    seconds: float = TIMEOUT,
    every: float = 0.2,
    retry_on: Errors = (),
) -> T:
    """Returns the first true result of `condition`, or raises `TimeoutError` after `seconds`.

    The errors in `retry_on` are treated as a false result, and the timeout reports the last one.
    """
    deadline = _Deadline(description, seconds)
    while True:
        try:
            if result := await condition():
                return result
        except retry_on as error:
            deadline.last_error = error
        deadline.check()
        await asyncio.sleep(every)


def block_until[T](
    description: str,
    condition: Callable[[], T],
    *,
    seconds: float = TIMEOUT,
    every: float = 0.2,
    retry_on: Errors = (),
) -> T:
    """`until` for code without an event loop."""
    deadline = _Deadline(description, seconds)
    while True:
        try:
            if result := condition():
                return result
        except retry_on as error:
            deadline.last_error = error
        deadline.check()
        time.sleep(every)


class _Deadline:
    def __init__(self, description: str, seconds: float) -> None:
        self.message = f"timed out after {seconds:g} s waiting for: {description}"
        self.end = time.monotonic() + seconds
        self.last_error: Exception | None = None

    def check(self) -> None:
        if time.monotonic() > self.end:
            cause = f"; last error: {self.last_error}" if self.last_error else ""
            raise TimeoutError(self.message + cause) from self.last_error
