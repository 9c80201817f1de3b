"""Runs Meridian on temporary Cassandra nodes. MERIDIAN_BIN names a binary with the feature `cassandra`.

node [COMMAND]  runs the command with CASSANDRA_ADDRESS set, or without one keeps the nodes until Ctrl-C
store COMMAND   the same, with the settings that the tests of schema/cassandra need
smoke           the sample with the Python SDK, a rollback, the image's variables, and wrong configurations
access          logins, permissions and TLS
node-killed     a drill on three nodes, one of which is killed
node-frozen     the same with a node that stops responding, but closes no connection
scale COMMAND   verification and a switchover after the command has deleted 200,000 runs
bench           W1 and W2 on Meridian and on Temporal Server; further options go to `meridian bench`

`.ci/run cassandra` installs what this needs. The COMMAND of `scale` is
`cargo run -p schema-cassandra --features driver --example delete_runs`.
"""

import argparse
import os
import runpy
import signal
import subprocess
import sys
import tempfile
from pathlib import Path

if not __package__:
    runpy.run_path(str(Path(__file__).resolve().parents[1] / "as_module.py"))

from scenarios.cassandra import checks, measure
from scenarios.cassandra.nodes import JAVA, Nodes
from scenarios.compat import servers

# The signal that each drill sends to a node.
DRILLS = {"node-killed": signal.SIGKILL, "node-frozen": signal.SIGSTOP}


def with_address(nodes: Nodes) -> dict[str, str]:
    return os.environ | {"CASSANDRA_ADDRESS": nodes.addresses}


def run_beside(nodes: Nodes, command: list[str]) -> None:
    if command:
        sys.exit(subprocess.run(command, env=with_address(nodes), check=False).returncode)
    print(f"CASSANDRA_ADDRESS={nodes.addresses}", flush=True)
    signal.pause()


def fail_a_node(nodes: Nodes, name: str, options: list[str]) -> None:
    command = [servers.meridian(), "drill", "run", *options, str(Path(__file__).with_name(f"{name}.toml"))]
    victim, *others = nodes.processes
    with subprocess.Popen(command, env=with_address(nodes), stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as drill:
        for line in drill.stdout or []:
            print(line, end="", flush=True)
            if "one node is down" in line:
                # It is the first contact of every process, and coordinates a third of the partitions.
                victim.send_signal(DRILLS[name])
    assert drill.returncode == 0, "the drill failed"
    fate = os.waitid(os.P_PID, victim.pid, os.WEXITED | os.WSTOPPED | os.WNOHANG | os.WNOWAIT)
    assert fate and fate.si_status == DRILLS[name], "the node did not receive the signal"
    assert all(node.poll() is None for node in others), "another node has exited"


def run(args: argparse.Namespace, nodes: Nodes) -> None:
    port, rest = args.port_base, args.arguments
    if args.command == "access":
        return checks.access(nodes, port)
    if args.command == "bench":
        nodes.heap = "3g"
    settings = {"tombstone_failure_threshold": 2000} if args.command == "store" else {}
    with nodes.running(3 if args.command in DRILLS else args.nodes, **settings):
        match args.command:
            case "node" | "store":
                run_beside(nodes, rest)
            case "smoke":
                checks.mistakes(nodes, port)
                checks.sample(nodes, port, rest)
                checks.rollback(nodes, port)
                checks.environment(nodes, port)
            case "node-killed" | "node-frozen":
                fail_a_node(nodes, args.command, rest)
            case "scale":
                measure.scale(nodes, port, rest)
            case "bench":
                measure.bench(nodes, port, args.shards, rest)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--port-base", type=int, default=23700, help="first of 22 ports; the nodes serve on the 21st")
    parser.add_argument("--version", choices=list(JAVA), default="5.0.9")
    parser.add_argument("--nodes", type=int, default=1)
    parser.add_argument("--shards", type=int, default=16, help="of both servers in the benchmark")
    parser.add_argument("command", choices=["node", "store", "smoke", "access", *DRILLS, "scale", "bench"])
    parser.add_argument("arguments", nargs=argparse.REMAINDER)
    args = parser.parse_args()
    # Exiting normally stops the nodes.
    for number in [signal.SIGINT, signal.SIGTERM]:
        signal.signal(number, lambda *_: sys.exit("interrupted"))
    with tempfile.TemporaryDirectory() as folder:
        try:
            run(args, Nodes(Path(folder), args.port_base + 20, args.version))
        except BaseException as error:
            if getattr(error, "code", 1) not in (0, "interrupted"):
                for log in Path(folder).glob("node*/output.log"):
                    print(f"--- {log.parent.name}\n{log.read_text()[-2000:]}", file=sys.stderr)
            raise


if __name__ == "__main__":
    main()
