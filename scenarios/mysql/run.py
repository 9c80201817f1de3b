"""Runs Meridian on a temporary MySQL server, the `mysqld` on the PATH, with docs/samples/mysql.yaml.

smoke: the Python SDK's smoke test and the schema commands.
bench: W1 and W2 on Meridian and then on Temporal Server. Needs Go and the `mysql` client.
       Further options go to `meridian bench`.
"""

import argparse
import json
import os
import re
import runpy
import shutil
import socket
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

if not __package__:
    runpy.run_path(str(Path(__file__).resolve().parents[1] / "as_module.py"))

from scenarios.compat import servers
from scenarios.harness import process
from scenarios.harness.wait import block_until

ACCOUNT = """CREATE DATABASE meridian;
CREATE USER meridian IDENTIFIED BY 'meridian';
GRANT SELECT, INSERT, UPDATE, DELETE, CREATE, ALTER, INDEX, DROP ON meridian.* TO meridian;
"""
# Both servers get these, so that no quota limits the result.
QUOTAS = ["frontend.rps", "frontend.namespaceRPS"]
TEMPORAL_QUOTAS = ["history.rps", "matching.rps", "history.persistenceMaxQPS", "matching.persistenceMaxQPS"]


class Stack:
    """The servers of one run. The frontend listens on `port`, and the others on the next 20."""

    def __init__(self, folder: Path, port: int) -> None:
        self.folder, self.port, self.mysql_port = folder, port, port + 20
        self.address = f"127.0.0.1:{port}"

    @contextmanager
    def running(self, name: str, command: list[str], port: int) -> Iterator[int]:
        """Yields the process id."""
        with process.listening(command, self.folder / f"{name}.log", port) as server:
            yield server.pid

    @contextmanager
    def mysql(self) -> Iterator[int]:
        program = os.path.realpath(shutil.which("mysqld") or sys.exit("This needs mysqld on the PATH."))
        servers.lacks(program.endswith("mariadbd"), "MySQL's mysqld, not MariaDB's, first on the PATH")
        command = [program, "--no-defaults", "--user=root", f"--datadir={self.folder}/data"]
        (self.folder / "init.sql").write_text(ACCOUNT)
        subprocess.run([*command, "--initialize-insecure", "--log-error-verbosity=1"], check=True)
        command += ["--bind-address=127.0.0.1", f"--port={self.mysql_port}", "--socket=socket", "--mysqlx=OFF"]
        command += ["--innodb-buffer-pool-size=1G", "--innodb-redo-log-capacity=1G"]
        with self.running("mysql", [*command, f"--init-file={self.folder}/init.sql"], self.mysql_port) as pid:
            # The port opens before the account exists; the greeting comes afterwards.
            with socket.create_connection(("127.0.0.1", self.mysql_port), 60) as connection:
                connection.recv(1)
            yield pid

    def config(self, name: str, quotas: list[str], persistence: dict | None = None) -> str:
        """Writes the sample with this run's ports, and returns its path."""
        text = (servers.ROOT / "docs/samples/mysql.yaml").read_text()
        ports = {3306: self.mysql_port} | {7233 + n: self.port + n for n in range(7)}
        ports |= {6933 + n: self.port + 10 + n for n in range(7)}
        text = re.sub(r"\$\{\w+:-(\w+)\}", r"\1", text)
        text = re.sub(r"\b\d{4}\b", lambda port: str(ports[int(port[0])]), text)
        if persistence:
            text = f"log: {{ level: warn }}\npersistence: {json.dumps(persistence)}\n{text[text.index('global:'):]}"
            text += "  masterClusterName: west\n  failoverVersionIncrement: 10\n"
        settings, file = self.folder / f"{name}-settings.yaml", self.folder / f"{name}.yaml"
        settings.write_text(json.dumps({key: [{"value": 100_000}] for key in quotas}))
        file.write_text(f"{text}dynamicConfigClient: {{ filepath: {settings}, pollInterval: 10s }}\n")
        return str(file)

    def temporal_datastore(self, schema: str) -> dict:
        """Creates a database with one of the schemas in Temporal's Go module."""
        source, version = servers.temporal_schema(f"mysql/v8/{schema}")
        sql = f"""CREATE DATABASE {schema}; GRANT ALL ON {schema}.* TO meridian; USE {schema};
            CREATE TABLE schema_version
                SELECT 0 AS version_partition, '{schema}' AS db_name, '{version}' AS curr_version;
            {(source / "schema.sql").read_text()}"""
        client = ["mysql", "--no-defaults", "--user=root", f"--socket={self.folder}/data/socket"]
        subprocess.run(client, input=sql, text=True, check=True)
        return {"sql": {
            "pluginName": "mysql8", "databaseName": schema, "user": "meridian", "password": "meridian",
            "connectProtocol": "tcp", "connectAddr": f"127.0.0.1:{self.mysql_port}", "maxConns": 20, "maxIdleConns": 20,
        }}

    def register_namespace(self) -> None:
        """Waits for the frontend, whose port opens before it serves."""
        command = [servers.meridian(), "namespace", "register", "--address", self.address, "--namespace", "default"]
        block_until("the namespace is registered", lambda: process.output_of(process.run(*command)), retry_on=(process.CommandFailed,))


def meridian(*arguments: str) -> None:
    subprocess.run([servers.meridian(), *arguments], check=True)


def smoke(stack: Stack, options: list[str]) -> None:
    config = stack.config("meridian", [])
    with stack.mysql():
        meridian("schema", "setup", "--config", config)
        with stack.running("meridian", [servers.meridian(), "server", "--config", config], stack.port):
            stack.register_namespace()
            subprocess.run([sys.executable, "-m", "scenarios.python.smoke", "--address", stack.address, *options], check=True)
        for command in ["status", "upgrade", "restored"]:
            meridian("schema", command, "--config", config)


def bench(stack: Stack, options: list[str]) -> None:
    temporal = servers.temporal_server()
    with stack.mysql() as database:
        ours = stack.config("meridian", QUOTAS)
        meridian("schema", "setup", "--config", ours)
        theirs = stack.config("temporal", QUOTAS + TEMPORAL_QUOTAS, {
            "numHistoryShards": 16, "defaultStore": "temporal", "visibilityStore": "visibility",
            "datastores": {schema: stack.temporal_datastore(schema) for schema in ["temporal", "visibility"]},
        })
        commands = {"Meridian": [servers.meridian(), "server", "--config", ours], "Temporal": [temporal, "-config", theirs]}
        for name, command in commands.items():
            print(f"\n== {name}", flush=True)
            with stack.running(name, command, stack.port) as pid:
                stack.register_namespace()
                meridian("bench", "--address", stack.address, "-w", "w1,w2", "--pid", f"{pid},{database}", *options)
                peak_kib = int(Path(f"/proc/{pid}/status").read_text().split("VmHWM:")[1].split()[0])
                print(f"peak memory of {name}: {peak_kib // 1024} MiB", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("command", choices=["smoke", "bench"])
    parser.add_argument("--port-base", type=int, default=23600, help="first of 21 ports")
    args, options = parser.parse_known_args()
    with tempfile.TemporaryDirectory() as folder:
        {"smoke": smoke, "bench": bench}[args.command](Stack(Path(folder), args.port_base), options)


if __name__ == "__main__":
    main()
