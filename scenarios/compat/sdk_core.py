"""The integration tests in the published crate temporalio-sdk-core, the one SDK whose package holds its suite."""

import concurrent.futures
import json
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

from scenarios.compat.servers import CACHE, ROOT

VERSION = "0.10.1"
NAME = f"Rust, temporalio-sdk-core {VERSION}"
SOURCE = CACHE / f"sdk-core-{VERSION}"
# What its authors' workspace gives the tests, and the package does not name.
ADDED = """
[dev-dependencies.temporalio-sdk]
version = "=1.1.1"
features = ["experimental", "opentelemetry", "testing"]
[dev-dependencies.temporalio-client]
version = "=1.1.1"
features = ["vendored-protox", "experimental"]
[dev-dependencies.uuid]
version = "1"
features = ["std", "v4"]
[patch.crates-io]
temporalio-sdk-core = { path = "." }
[profile.dev]
debug = false
incremental = false
[workspace]
"""
FEATURES = "temporalio-common/serde_serialize,test-utilities,ephemeral-server,otel"
# Tests at a time; they wait more than they work.
AT_ONCE = 4
TEST_SECONDS_MAX = 90


def cargo(*arguments: str, within: Path) -> str:
    plain = {key: value for key, value in os.environ.items() if key not in ["CARGO_TARGET_DIR", "RUSTC_WORKSPACE_WRAPPER"]}
    return subprocess.run(["cargo", *arguments], cwd=within, env=plain, stdout=subprocess.PIPE, text=True, check=True).stdout


def built() -> Path:
    """The program of the tests, built once, from the package that scenarios/sdk depends on."""
    program = SOURCE / "integ_tests"
    if program.exists():
        return program
    print(f"building the tests of {NAME}, which takes minutes", file=sys.stderr)
    packages = json.loads(cargo("metadata", "--format-version", "1", "--locked", within=ROOT / "scenarios/sdk"))["packages"]
    [manifest] = [Path(p["manifest_path"]) for p in packages if (p["name"], p["version"]) == ("temporalio-sdk-core", VERSION)]
    shutil.copytree(manifest.parent, SOURCE, dirs_exist_ok=True)
    (SOURCE / "Cargo.toml").write_text(manifest.read_text() + ADDED)
    told = cargo("test", "--no-run", "--test", "integ_tests", "--features", FEATURES, "--message-format=json-render-diagnostics", within=SOURCE)
    [made] = [line["executable"] for line in map(json.loads, told.splitlines()) if "integ_tests" in (line.get("executable") or "")]
    Path(made).rename(program)
    shutil.rmtree(SOURCE / "target")
    return program


def run(program: Path, address: str, left_out: str, folder: Path) -> dict[str, bool]:
    """Each test in a process of its own, so that one that hangs costs only itself. What failed ones print is kept in the folder."""

    def listed(*which: str) -> set[str]:
        return set(re.findall(r"^(\S+): test$", subprocess.check_output([program, "--list", *which], text=True), re.M))

    def passes(test: str) -> bool:
        told = {"TEMPORAL_SERVICE_ADDRESS": f"http://{address}", "CARGO_MANIFEST_DIR": str(SOURCE)}
        log = folder / f"{test}.log"
        with open(log, "w") as output:
            try:
                subprocess.run([program, "--exact", test, "--nocapture"], cwd=SOURCE, env=os.environ | told, stdout=output, stderr=output,
                               timeout=TEST_SECONDS_MAX, check=True)
            except subprocess.SubprocessError:
                print(f"failed: {test}", flush=True)
                return False
        log.unlink()
        return True

    tests = sorted(test for test in listed() - listed("--ignored") if not re.search(left_out, test))
    with concurrent.futures.ThreadPoolExecutor(AT_ONCE) as pool:
        return dict(zip(tests, pool.map(passes, tests)))
