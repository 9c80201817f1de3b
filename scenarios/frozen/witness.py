"""The witness of the release under test. It stores its data in SQLite, whatever the clusters use."""

import subprocess
from pathlib import Path

from scenarios.frozen.server import ENVIRONMENT
from scenarios.frozen.stores import Sqlite


class Witness:
    """One `meridian witness` process."""

    def __init__(self, binary: Path, folder: Path, port: int) -> None:
        self.binary = binary
        self.folder = folder
        self.address = f"127.0.0.1:{port}"
        self.process: subprocess.Popen[bytes] | None = None

    def start(self) -> None:
        """Starts the process without waiting for it."""
        command = [str(self.binary), "witness", "--no-tls", "--listen", self.address]
        command += ["--data", str(self.folder / "witness.db")]
        with (self.folder / "witness.log").open("ab") as log:
            self.process = subprocess.Popen(command, stdout=log, stderr=log, env=ENVIRONMENT)

    def kill(self) -> None:
        """Kills the process, if it runs."""
        if self.process:
            self.process.kill()
            self.process.wait()
            self.process = None

    def dump(self) -> dict[str, str]:
        """Returns the content of each sample file by name. The process must be stopped."""
        return Sqlite(self.folder).dump("witness")
