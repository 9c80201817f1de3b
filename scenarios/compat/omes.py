"""Scenarios of omes, Temporal's load and verification tool, as Go tests: the module in the folder omes."""

import os
import shutil
import subprocess
import sys
from pathlib import Path

from scenarios.compat.servers import CACHE, HERE, lacks

NAME = "temporalio/omes in Go"
# A scenario adds them itself and uses them at once, which is too soon for a server that caches namespaces.
ATTRIBUTES = {"KS_Int": "INT", "KS_Keyword": "KEYWORD", "OmesExecutionID": "KEYWORD"}


def built() -> Path:
    """The program of the tests. Go knows when it is up to date."""
    lacks(shutil.which("go") is None, "Go, to build the scenarios of omes")
    print(f"building the tests of {NAME}, which takes minutes the first time", file=sys.stderr)
    program = CACHE / "omes.test"
    subprocess.run(["go", "test", "-c", "-vet=off", "-ldflags=-s -w", "-o", program, "."], cwd=HERE / "omes", check=True)
    return program


def run(program: Path, address: str, folder: Path) -> str:
    """What the tests print, which is also kept in the folder."""
    with open(folder / "output", "w") as output:
        subprocess.run([program, "-test.v", "-test.timeout=10m"], env=os.environ | {"SERVER": address}, stdout=output, stderr=output, check=False)
    return (folder / "output").read_text(errors="replace")
