"""A `meridian witness` process."""

from pathlib import Path

from scenarios.harness.process import Environment, Process, kill, spawn


class Witness:
    """Runs in `folder`, so the paths in `options` are relative to it."""

    def __init__(self, binary: Path, folder: Path, port: int, options: str, env: Environment | None = None) -> None:
        self.address = f"127.0.0.1:{port}"
        self.process: Process | None = None
        self._line = [binary, "witness", "--listen", self.address, *options.split()]
        self._folder = folder
        self._env = env

    def start(self) -> None:
        """Starts the process without waiting for it."""
        self.process = spawn(self._line, self._folder / "witness.log", cwd=self._folder, env=self._env)

    def send_signal(self, number: int) -> None:
        assert self.process is not None
        self.process.send_signal(number)

    def kill(self) -> None:
        kill(self.process)
