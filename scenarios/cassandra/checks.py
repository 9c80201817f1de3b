"""The server on Cassandra as an operator meets it: setup, an SDK, a restore, the image's variables, logins and TLS."""

import re
import signal
import subprocess
import sys

from cassandra.auth import PlainTextAuthProvider  # type: ignore

from scenarios.cassandra.nodes import Nodes
from scenarios.cassandra.stack import (
    CassandraCluster,
    eventually,
    fail,
    run_workflows,
    succeed,
    wait_until,
)
from scenarios.compat import servers
from scenarios.harness.cluster import SERVICES
from scenarios.harness.postgres import postgres_server
from scenarios.harness.process import listening

ONE_REPLICA = "replication = {'class': 'NetworkTopologyStrategy', 'replication_factor': 1}"


def sample(nodes: Nodes, port: int, options: list[str]) -> None:
    """The documented sample: the schema commands and the Python SDK's smoke test."""
    text = (servers.ROOT / "docs/samples/cassandra.yaml").read_text()
    ports = {7233 + n: port + n for n in range(7)} | {6933 + n: port + 10 + n for n in range(7)}
    text = re.sub(r"\b\d{4}\b", lambda found: str(ports[int(found[0])]), text)
    text = re.sub(r"\$\{CASSANDRA_ADDRESS.*\}", nodes.addresses, text)
    file = nodes.folder / "sample.yaml"
    file.write_text(text.replace("visibility.db", str(nodes.folder / "visibility.db")))
    config, address = ["--config", str(file)], f"127.0.0.1:{port}"
    fail("meridian schema setup", "server", *config)
    succeed("schema", "setup", *config)
    fail("already has a schema", "schema", "setup", *config)
    fail("nodetool snapshot", "backup", *config, "--to", str(nodes.folder / "backup"))
    with listening([servers.meridian(), "server", *config], nodes.folder / "sample.log", port):
        eventually("namespace", "register", "--address", address, "--namespace", "default")
        subprocess.run([sys.executable, "-m", "scenarios.python.smoke", "--address", address, *options], check=True)
    for command in ["status", "upgrade", "restored"]:
        print(succeed("schema", command, *config), end="")
    nodes.cql("INSERT INTO meridian.schema_steps (part, version, min_format_level) VALUES (0, 99, 99)")
    fail("newer than this binary", "server", *config)


def rollback(nodes: Nodes, port: int) -> None:
    """A running server notices that its shards went back in time, and continues."""
    cluster = CassandraCluster(nodes, "rollback", port, shards=1)
    cluster.set_up()
    with cluster.serving():
        succeed("namespace", "register", "--address", cluster.address, "--namespace", "default")
        run_workflows(cluster.address)
        backup = nodes.cql("SELECT part, key, value FROM rollback.shard_rows")
        run_workflows(cluster.address)
        rows = "".join(
            f"UPDATE rollback.shard_rows SET value = 0x{value.hex()} WHERE part = 0x{part.hex()} AND key = 0x{key.hex()};"
            for part, key, value in backup
        )
        # To the frozen server, the restore takes no time.
        cluster.send_signal(signal.SIGSTOP)
        nodes.cql("TRUNCATE rollback.shard_rows", f"BEGIN UNLOGGED BATCH {rows} APPLY BATCH")
        cluster.send_signal(signal.SIGCONT)
        wait_until("the rollback is logged", lambda: "went back in time" in cluster.log.read_text())
        run_workflows(cluster.address)


def environment(nodes: Nodes, port: int) -> None:
    """The variables of the container image, on a cluster without the keyspace."""
    variables: dict[str, object] = {
        "DB": "cassandra", "CASSANDRA_SEEDS": "127.0.0.1", "CASSANDRA_PORT": nodes.port, "KEYSPACE": "from_env",
        "VISIBILITY_POSTGRES_SEEDS": "127.0.0.1", "VISIBILITY_DB_PORT": port + 9, "VISIBILITY_POSTGRES_USER": "meridian",
        "BIND_ON_IP": "127.0.0.1", "FRONTEND_HTTP_PORT": port + 8,
    }
    for n, role in enumerate(SERVICES):
        variables |= {f"{role.upper()}_GRPC_PORT": port + n, f"{role.upper()}_MEMBERSHIP_PORT": port + 4 + n}
    command = ["env", "-i", *(f"{name}={value}" for name, value in variables.items()), servers.meridian(), "server", "--from-env"]
    with postgres_server(nodes.folder, port + 9), listening(command, nodes.folder / "from-env.log", port):
        eventually("namespace", "describe", "--address", f"127.0.0.1:{port}", "--namespace", "default")
        run_workflows(f"127.0.0.1:{port}")
    assert nodes.cql("SELECT key FROM from_env.history_rows LIMIT 1")


def mistakes(nodes: Nodes, port: int) -> None:
    """Each wrong keyspace or address is rejected with its cause, before any table is created."""
    cluster = CassandraCluster(nodes, "missing", port)
    nodes.cql(
        f"CREATE KEYSPACE volatile WITH {ONE_REPLICA} AND durable_writes = false",
        f"CREATE KEYSPACE temporal WITH {ONE_REPLICA}", "CREATE TABLE temporal.executions (shard_id int PRIMARY KEY)",
    )
    before = nodes.cql("SELECT keyspace_name, table_name FROM system_schema.tables")
    fail("does not exist; create it", "schema", "setup", *cluster.config_option())
    fail("durable_writes = true", "schema", "setup", *cluster.config_option(keyspace="volatile"))
    fail("tables of Temporal Server", "schema", "setup", *cluster.config_option(keyspace="temporal"))
    fail("one of: datacenter1", "schema", "setup", *cluster.config_option(datacenter="other", replicationFactor=1))
    fail("cannot connect to Cassandra", "schema", "setup", *cluster.config_option(port=port + 9))
    assert nodes.cql("SELECT keyspace_name, table_name FROM system_schema.tables") == before


def access(nodes: Nodes, port: int) -> None:
    """A node with logins, permissions, mutual TLS and Cassandra's default commit log."""
    folder = nodes.folder
    succeed("certs", "issue", "--dir", str(folder / "certs"), "--clusters", "node,client")
    succeed("certs", "issue", "--dir", str(folder / "others"), "--clusters", "node")
    (folder / "node.pem").write_text((folder / "certs/node.key").read_text() + (folder / "certs/node.pem").read_text())
    encryption = {
        "enabled": True, "optional": True, "require_client_auth": True,
        "ssl_context_factory": {"class_name": "org.apache.cassandra.security.PEMBasedSslContextFactory"},
        "keystore": str(folder / "node.pem"), "truststore": str(folder / "certs/ca.pem"),
    }
    with nodes.running(
        authenticator="PasswordAuthenticator", authorizer="CassandraAuthorizer", permissions_validity="0ms",
        client_encryption_options=encryption, commitlog_sync="periodic", commitlog_sync_period="10s",
    ):
        wait_until("the superuser exists", lambda: "Created default superuser" in (folder / "node1/output.log").read_text())
        admin = {"auth_provider": PlainTextAuthProvider("cassandra", "cassandra")}
        # The statements of the guide.
        nodes.cql(
            f"CREATE KEYSPACE secure WITH {ONE_REPLICA}", "CREATE ROLE meridian WITH LOGIN = true AND PASSWORD = 'correct-horse'",
            "GRANT ALL ON KEYSPACE secure TO meridian", **admin,
        )
        tls = {
            "enabled": True, "enableHostVerification": True, "caFile": str(folder / "certs/ca.pem"),
            "certFile": str(folder / "certs/client.pem"), "keyFile": str(folder / "certs/client.key"),
        }
        cluster = CassandraCluster(nodes, "secure", port)
        cluster.keyspace |= {"user": "meridian", "password": "correct-horse", "tls": tls}
        fail("GRANT SELECT ON system_views.settings", "schema", "setup", *cluster.config_option())
        nodes.cql("GRANT SELECT ON system_views.settings TO meridian", **admin)
        fail("commitlog_sync: periodic", "schema", "setup", *cluster.config_option())
        cluster.keyspace["allowPeriodicCommitLog"] = True
        fail("check user and password", "schema", "setup", *cluster.config_option(password="wrong"))
        fail("requires a login", "schema", "setup", *cluster.config_option(user="", password=""))
        fail("invalid peer certificate", "schema", "setup", *cluster.config_option(tls=tls | {"caFile": str(folder / "others/ca.pem")}))
        fail("not valid for name", "schema", "setup", *cluster.config_option(tls=tls | {"serverName": "other"}))
        fail("Cassandra at", "schema", "setup", *cluster.config_option(tls=tls | {"certFile": "", "keyFile": ""}))
        assert not nodes.cql("SELECT table_name FROM system_schema.tables WHERE keyspace_name = 'secure'", **admin)
        cluster.set_up()
        with cluster.serving():
            succeed("namespace", "register", "--address", cluster.address, "--namespace", "default")
            run_workflows(cluster.address)
