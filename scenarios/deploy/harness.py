"""Processes and polling for the checks of `deploy/`.

The checks use default ports and edit /etc/hosts, so each runs in its own network and mount namespace.
"""

import json
import os
import subprocess
import tempfile
import time
import urllib.request
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any, TypeVar

ROOT = Path(__file__).resolve().parents[2]
DEPLOY = ROOT / "deploy"
MERIDIAN = os.environ["MERIDIAN_BIN"]
LOGS = Path(os.environ["WORK"])
T = TypeVar("T")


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


def wait_for(what: str, poll: Callable[[], T]) -> T:
    """Polls until the result is true. A failed command or connection counts as false."""
    deadline, last = time.monotonic() + 150, None
    while time.monotonic() < deadline:
        try:
            if result := poll():
                print(f"ok: {what}")
                return result
        except (AssertionError, OSError) as error:
            last = error
        time.sleep(1)
    raise TimeoutError(f"waited for {what}; last error: {last}; logs are in {LOGS}")


def stop(process: subprocess.Popen[bytes]) -> None:
    process.terminate()
    assert process.wait(60) == 0, f"{process.args!r} exited with {process.returncode}"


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

    def start(self, name: str, *command: object, env: dict[str, str] | None = None) -> subprocess.Popen[bytes]:
        with (LOGS / f"{name}.log").open("ab") as log:
            variables = {"PATH": os.environ["PATH"], **(env or {})}
            process = subprocess.Popen([str(word) for word in command], cwd=self.folder, env=variables, stdout=log, stderr=log)
        self.stack.callback(process.wait)
        self.stack.callback(process.kill)
        return process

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
