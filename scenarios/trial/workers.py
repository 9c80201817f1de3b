"""Builds the worker and the client of each SDK. Their arguments are the same in every SDK."""

import os
import subprocess
import sys
from collections.abc import Callable
from functools import partial
from pathlib import Path

HERE = Path(__file__).resolve().parent


def _build_python(script: str, _folder: Path) -> list[str]:
    return [sys.executable, str(HERE / "python" / script)]


def _build_go(package: str, name: str, folder: Path) -> list[str]:
    subprocess.run(["go", "build", "-buildvcs=false", "-o", folder / name, package], cwd=HERE / "go", stdout=sys.stderr, check=True)
    return [str(folder / name)]


def _build_java(name: str, folder: Path) -> list[str]:
    listing = folder / "classpath"
    resolve = ["mvn", "--quiet", "--batch-mode", "dependency:build-classpath", f"-Dmdep.outputFile={listing}"]
    subprocess.run(resolve, cwd=HERE / "java", stdout=sys.stderr, check=True)
    classpath = f"{folder}{os.pathsep}{listing.read_text()}"
    subprocess.run(["javac", "-cp", classpath, "-d", folder, HERE / f"java/{name}.java"], stdout=sys.stderr, check=True)
    # The optimising compiler would compete with the servers for the cores.
    return ["java", "-XX:TieredStopAtLevel=1", "-cp", classpath, name]


# Each function builds in the given folder, and returns the program's command line.
BUILDERS: dict[str, Callable[[Path], list[str]]] = {
    "python": partial(_build_python, "worker.py"),
    "go": partial(_build_go, ".", "worker"),
    "java": partial(_build_java, "TrialWorker"),
}
CLIENT_BUILDERS: dict[str, Callable[[Path], list[str]]] = {
    "python": partial(_build_python, "client.py"),
    "go": partial(_build_go, "./client", "client"),
    "java": partial(_build_java, "TrialClient"),
}
# The programs that each build needs.
PROGRAMS = {"python": [], "go": ["go"], "java": ["mvn", "javac", "java"]}
