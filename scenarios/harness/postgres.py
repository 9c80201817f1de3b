"""A temporary PostgreSQL server."""

import os
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any


class Postgres:
    """Databases on a PostgreSQL server that `postgres_server` runs."""

    def __init__(self, programs: Path, port: int, pid: int) -> None:
        self.programs = programs
        self.port = port
        self.pid = pid

    def create(self, cluster: str) -> dict[str, Any]:
        self.run_client("createdb", cluster)
        return {
            "pluginName": "postgres12",
            "databaseName": cluster,
            "connectAddr": f"127.0.0.1:{self.port}",
            "user": "meridian",
        }

    def drop(self, cluster: str) -> None:
        self.run_client("dropdb", "--force", cluster)

    def execute(self, cluster: str, sql: str) -> None:
        self.run_client("psql", "-c", f"SET client_min_messages = warning; {sql}", cluster)

    def query(self, cluster: str, sql: str) -> str:
        """Returns a line for each row, with `|` between the columns."""
        return self.run_client("psql", "-qAt", "-c", sql, cluster).strip()

    def run_client(self, program: str, *arguments: str) -> str:
        server = ["-h", "127.0.0.1", "-p", str(self.port), "-U", "meridian"]
        return subprocess.check_output([self.programs / program, *server, *arguments], text=True)


@contextmanager
def postgres_server(folder: Path, port: int, options: str = "") -> Iterator[Postgres]:
    """Runs the newest installed PostgreSQL server with its data in `folder`."""
    versions = sorted(Path("/usr/lib/postgresql").glob("*/bin"), key=lambda p: int(p.parent.name))
    if not versions:
        raise RuntimeError("PostgreSQL is not installed; run `apt-get install postgresql`")
    folder.chmod(0o777)
    # The server refuses to run as root.
    user = "postgres" if os.geteuid() == 0 else None

    def run(program: str, *arguments: str) -> None:
        command = [str(versions[-1] / program), "-D", str(folder / "postgres"), *arguments]
        subprocess.run(command, check=True, user=user, cwd="/", stdout=subprocess.DEVNULL)

    run("initdb", "-A", "trust", "-U", "meridian", "--no-sync", "-E", "UTF8", "--no-locale")
    run("pg_ctl", "start", "-o", f"-p {port} -k {folder} -c listen_addresses=127.0.0.1 {options}")
    try:
        pid = int((folder / "postgres/postmaster.pid").read_text().split()[0])
        yield Postgres(versions[-1], port, pid)
    finally:
        run("pg_ctl", "stop", "-m", "immediate")
