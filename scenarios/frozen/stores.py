"""The databases that a release writes, and their text dumps."""

import re
import sqlite3
from contextlib import closing
from pathlib import Path
from typing import Any, Protocol

from scenarios.harness.postgres import Postgres


class Store(Protocol):
    """Holds one database for each cluster."""

    def create(self, cluster: str) -> dict[str, Any]:
        """Creates the cluster's database and returns its datastore configuration."""

    def reject_visibility(self, cluster: str, prefix: str) -> None:
        """Makes visibility writes fail for workflow ids with this prefix. The dump omits this."""

    def stall_runs(self, cluster: str, prefix: str) -> None:
        """Makes commits hang for workflow ids with this prefix. The dump omits this."""

    def dump(self, cluster: str) -> dict[str, str]:
        """Returns the content of each sample file by name. The cluster must be stopped."""


class Sqlite:
    """Database files in a folder."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder

    def create(self, cluster: str) -> dict[str, Any]:
        return {"pluginName": "sqlite", "databaseName": str(self.folder / f"{cluster}.db")}

    def reject_visibility(self, cluster: str, prefix: str) -> None:
        self._add_trigger(f"{cluster}.db-visibility", "visibility", prefix, "RAISE(ABORT, 'no')")

    def stall_runs(self, cluster: str, prefix: str) -> None:
        endless = (
            "(WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i FROM n) SELECT count(*) FROM n)"
        )
        self._add_trigger(f"{cluster}.db", "run", prefix, endless)

    def _add_trigger(self, name: str, table: str, prefix: str, expression: str) -> None:
        with closing(sqlite3.connect(self.folder / name, timeout=30)) as database:
            for write in ("INSERT", "UPDATE"):
                database.execute(
                    f"CREATE TRIGGER fault_{write} BEFORE {write} ON {table}"
                    f" WHEN new.workflow_id LIKE '{prefix}%' BEGIN SELECT {expression}; END"
                )

    def dump(self, cluster: str) -> dict[str, str]:
        files = {}
        for name in (f"{cluster}.db", f"{cluster}.db-visibility"):
            with closing(sqlite3.connect(self.folder / name)) as database:
                for write in ("INSERT", "UPDATE"):
                    database.execute(f"DROP TRIGGER IF EXISTS fault_{write}")
                (version,) = database.execute("PRAGMA user_version").fetchone()
                lines = [f"PRAGMA user_version = {version};", *database.iterdump()]
            files[f"{name}.sql"] = "\n".join(lines) + "\n"
        # Without this file, the server treats the database as one restored from a backup.
        mark = self.folder / f"{cluster}.db.mark"
        if mark.exists():
            files[mark.name] = mark.read_text()
        return files


class PostgresStore:
    """Databases on a PostgreSQL server."""

    def __init__(self, server: Postgres) -> None:
        self.server = server

    def create(self, cluster: str) -> dict[str, Any]:
        return self.server.create(cluster)

    def reject_visibility(self, cluster: str, prefix: str) -> None:
        self._add_trigger(cluster, "visibility", prefix, "RAISE check_violation")

    def stall_runs(self, cluster: str, prefix: str) -> None:
        self._add_trigger(cluster, "run", prefix, "PERFORM pg_sleep(3600)")

    def _add_trigger(self, cluster: str, table: str, prefix: str, statement: str) -> None:
        self.server.execute(
            cluster,
            f"CREATE FUNCTION fault_{table}() RETURNS trigger LANGUAGE plpgsql"
            f" AS 'BEGIN {statement}; END';"
            f" CREATE TRIGGER fault BEFORE INSERT OR UPDATE ON {table} FOR EACH ROW"
            f" WHEN (new.workflow_id LIKE '{prefix}%') EXECUTE FUNCTION fault_{table}()",
        )

    def dump(self, cluster: str) -> dict[str, str]:
        self.server.execute(
            cluster,
            "SELECT pg_terminate_backend(pid) FROM pg_stat_activity"
            f" WHERE datname = '{cluster}' AND pid <> pg_backend_pid();"
            " DROP FUNCTION IF EXISTS fault_run, fault_visibility CASCADE",
        )
        text = self.server.run_client("pg_dump", "--inserts", "--no-owner", "--no-privileges", cluster)
        # Drops comments and psql's own commands, so that any client can load the dump.
        lines = [line for line in text.splitlines() if not re.match(r"--|\\|$", line)]
        return {f"{cluster}.sql": "\n".join(lines) + "\n"}
