"""Processes and polling for the checks of `deploy/`.

The checks use default ports and edit /etc/hosts, so each runs in its own network and mount namespace.
"""

import json
import os
import subprocess
import tempfile
import urllib.request
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path
from typing import Any

from scenarios.harness import process
from scenarios.harness.process import Processes
from scenarios.harness.wait import block_until

ROOT = Path(__file__).resolve().parents[2]
DEPLOY = ROOT / "deploy"
MERIDIAN = os.environ["MERIDIAN_BIN"]
LOGS = Path(os.environ["WORK"])


def run(*command: object, **options: Any) -> str:
    """Returns the output of a command that must succeed."""
    result = subprocess.run([str(word) for word in command], capture_output=True, text=True, timeout=600, check=False, **options)
    assert result.returncode == 0, f"{command} exited with {result.returncode}:\n{result.stdout}{result.stderr}"
    return result.stdout


def meridian(arguments: str) -> str:
    return run(MERIDIAN, *arguments.split())


def get(url: str) -> str:
    with urllib.request.urlopen(url, timeout=30) as response:
        return response.read().decode()


def wait_for[T](what: str, poll: Callable[[], T]) -> T:
    """Polls until the result is true. A failed command or connection counts as false."""
    result = block_until(what, poll, seconds=150, every=1, retry_on=(AssertionError, OSError))
    print(f"ok: {what}")
    return result


stop = partial(process.stop, seconds=60)


def run_workflows(address: str, namespace: str = "default") -> None:
    meridian(
        f"bench --address {address} -n {namespace} --rate 4 --warmup 1s --duration 3s --workflow-pollers 4 --activity-pollers 1"
    )


def switch_over(operator: Callable[[str], str], namespace: str = "default") -> None:
    """Moves the namespace to east as soon as the preflight checks allow it."""
    command = f"namespace switchover -n {namespace} --to east --max-pause 20s"
    wait_for("the preflight checks pass", lambda: operator(f"{command} --dry-run"))
    operator(command)
    assert json.loads(operator(f"namespace describe -n {namespace} -o json"))["active_cluster"] == "east"


class Sandbox:
    """A temporary folder, and the processes that end with it."""

    def __init__(self, stack: ExitStack) -> None:
        self.stack = stack
        self.folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        self.processes = Processes(stack, LOGS)

    def start(self, name: str, *command: object, env: dict[str, str] | None = None) -> subprocess.Popen[bytes]:
        return self.processes.spawn(name, command, env, cwd=self.folder)

    def write(self, name: str, content: Any) -> Path:
        """Writes text as it is, and anything else as JSON."""
        path = self.folder / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(content if isinstance(content, str) else json.dumps(content))
        return path

    def mount(self, source: Path, target: Path, mode: str = "ro") -> None:
        run("mount", "--bind", "-o", mode, source, target)
        self.stack.callback(run, "umount", "--lazy", target)


@contextmanager
def sandbox() -> Iterator[Sandbox]:
    for kind in ("net", "mnt"):
        own, parent = (os.readlink(f"/proc/{pid}/ns/{kind}") for pid in ("self", os.getppid()))
        assert own != parent, "run this check under `unshare --net --mount`"
    run("ip", "link", "set", "lo", "up")
    with ExitStack() as stack:
        yield Sandbox(stack)
