"""The clusters of `meridian up`."""

import re
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from scenarios.harness.process import running, wait_for_output


@contextmanager
def meridian_up(binary: str | Path, data: Path, log: Path, port: int, *options: str | Path) -> Iterator[dict[str, int]]:
    """Runs the clusters until the block ends. The block begins when they serve.

    With the option `--processes`, yields the process id of each cluster by name.
    """
    with running([binary, "up", "--data", data, "--port-base", port, *options], log) as process:
        output = wait_for_output(process, log, "Ctrl-C drains").string
        yield {name: int(pid) for name, pid in re.findall(r"(?m)^(\w+) +process (\d+)", output)}
