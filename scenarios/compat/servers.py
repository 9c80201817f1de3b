"""The two servers that are compared, and that replicate with one another: what they need, and how they are built."""

import asyncio
import functools
import hashlib
import importlib.util
import json
import os
import shutil
import subprocess
import sys
from pathlib import Path

from scenarios.harness.wait import until

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[1]
CACHE = Path.home() / ".cache/meridian/compat"
# Releases of Temporal Server before the one in temporal/go.mod.
EARLIER = {"1.31": "v1.31.2"}


def lacks(condition, what: str) -> None:
    if condition:
        sys.exit(f"This needs {what}.")


def in_environment(requirements: Path = ROOT / "scenarios/python/requirements.txt", packages: tuple[str, ...] = ("temporalio",)) -> None:
    """Continues in a virtual environment that has the packages, without the user's Temporal profiles and variables."""
    for name in [name for name in os.environ if name.startswith("TEMPORAL_") and name != "TEMPORAL_CLI"]:
        del os.environ[name]
    os.environ["TEMPORAL_CONFIG_FILE"] = os.devnull
    lacks(sys.version_info < (3, 14), f"Python 3.14 or newer, this is {sys.version.split()[0]}")
    if missing := [package for package in packages if not importlib.util.find_spec(package)]:
        python = CACHE / "venv/bin/python"
        lacks(Path(sys.executable) == python, f"the package {missing[0]}; run `{python} -m pip install -r {requirements}`")
        if not python.exists():
            print("installing the Python SDK", file=sys.stderr)
            subprocess.run([sys.executable, "-m", "venv", str(CACHE / "venv")], check=True)
        subprocess.run([python, "-m", "pip", "install", "--quiet", "-r", str(requirements)], check=True)
        os.execv(python, [str(python), *sys.orig_argv[1:]])


@functools.cache
def temporal_server(release: str = "1.32") -> str:
    """The published server, built once for each of its releases and each version of the program around it."""
    module = HERE / "temporal"
    sources = hashlib.sha256(b"".join(file.read_bytes() for file in sorted(module.glob("*.*"))))
    binary = CACHE / f"temporal-server-{release}-{sources.hexdigest()[:12]}"
    if not binary.exists():
        lacks(shutil.which("go") is None, "Go, to build the published Temporal Server")
        print(f"building Temporal Server {release} from its Go module, which takes minutes", file=sys.stderr)
        CACHE.mkdir(parents=True, exist_ok=True)
        for older in CACHE.glob(f"temporal-server-{release}-*"):
            older.unlink()
        flags = earlier_release(module, EARLIER[release]) if release in EARLIER else []
        subprocess.run(["go", "build", *flags, "-ldflags=-s -w", "-o", str(binary), "."], cwd=module, check=True)
    return str(binary)


@functools.cache
def temporal_schema(path: str) -> tuple[Path, str]:
    """Returns the folder and the version of a database schema in Temporal's Go module."""
    locate = ["go", "mod", "download", "-json", "go.temporal.io/server"]
    source = Path(json.loads(subprocess.check_output(locate, cwd=HERE / "temporal"))["Dir"], "schema", path)
    major, minor = max(tuple(map(int, step.name[1:].split("."))) for step in source.glob("versioned/v*"))
    return source, f"{major}.{minor}"


def earlier_release(module: Path, version: str) -> list[str]:
    """Flags that build the module with an earlier server, and the API and SDK that it asks for. All else is built once for both."""
    lines = [line for line in (module / "go.mod").read_text().splitlines() if "go.temporal.io" not in line]
    (CACHE / "earlier.mod").write_text("\n".join([*lines, f"require go.temporal.io/server {version}\n"]))
    shutil.copy(module / "go.sum", CACHE / "earlier.sum")
    return ["-mod=mod", f"-modfile={CACHE / 'earlier.mod'}"]


@functools.cache
def meridian() -> str:
    """This tree's server."""
    binary = os.environ.get("MERIDIAN_BIN")
    if binary is None:
        lacks(shutil.which("cargo") is None, "cargo, or MERIDIAN_BIN with the path of a meridian")
        subprocess.run(["cargo", "build", "--bin", "meridian"], cwd=ROOT, check=True)
        binary = str(Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "target")) / "debug/meridian")
    return binary


def settings_file(settings: dict, port: int, constrained: dict[str, list[dict]] | None = None) -> Path:
    """Writes the dynamic configuration of the server on `port`, and returns its path."""
    file = CACHE / f"settings-{port}.yaml"
    CACHE.mkdir(parents=True, exist_ok=True)
    file.write_text(json.dumps({key: [{"value": value}] for key, value in settings.items()} | (constrained or {})))
    return file


def command(server: str, settings: dict, port: int, constrained: dict[str, list[dict]] | None = None) -> list[str]:
    """How one cluster of "temporal" or "meridian" is started, which keeps nothing.

    `constrained` has further settings in the format of dynamic configuration, whose values have constraints.
    """
    if server == "temporal":
        settings = {"system.forceSearchAttributesCacheRefreshOnRead": True, "frontend.namespaceRPS.visibility": 1000} | settings
        # A deletion waits until this queue has noted that the run's end was told: half a minute by default.
        settings = {"history.transferProcessorUpdateAckInterval": "1s"} | settings
        # The cases poll deployments more than 50 times a second, and use a Nexus endpoint as soon as it exists.
        settings = {"frontend.globalNamespaceWorkerDeploymentReadRPS": 1000, "system.forceNexusEndpointRefreshOnRead": True} | settings
    file = settings_file(settings, port, constrained)
    if server == "temporal":
        return [temporal_server(), "-port", str(port), "-settings", str(file)]
    return [meridian(), "up", "--clusters", "1", "--ephemeral", "--settings", str(file), "--port-base", str(port)]


async def with_namespace(address: str, namespace: str, attributes: dict[str, str]):
    """A client of a namespace that has these search attributes, by their types. The namespace may be there already."""
    from google.protobuf.duration_pb2 import Duration
    from temporalio.api.enums.v1 import IndexedValueType
    from temporalio.api.operatorservice.v1 import AddSearchAttributesRequest
    from temporalio.api.workflowservice.v1 import RegisterNamespaceRequest
    from temporalio.client import Client
    from temporalio.service import RPCError, RPCStatusCode

    registration = RegisterNamespaceRequest(
        namespace=namespace, workflow_execution_retention_period=Duration(seconds=86400))
    types = {name: IndexedValueType.Value("INDEXED_VALUE_TYPE_" + kind) for name, kind in attributes.items()}

    async def prepared():
        client = await Client.connect(address, namespace=namespace, identity="hand")
        try:
            await client.workflow_service.register_namespace(registration)
        except RPCError as error:
            if error.status != RPCStatusCode.ALREADY_EXISTS:
                raise
        await client.operator_service.add_search_attributes(
            AddSearchAttributesRequest(namespace=namespace, search_attributes=types))
        return client

    # The server may not serve yet, and its services may not have the namespace yet.
    client = await until(f"{address} has the namespace {namespace}", prepared, seconds=30, retry_on=(RPCError, RuntimeError))
    # What a process has remembered about the namespace has to pass.
    await asyncio.sleep(2)
    return client
