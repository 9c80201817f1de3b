"""Builds the worker of each SDK. Every worker takes the same arguments."""

import os
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

HERE = Path(__file__).resolve().parent


def _build_python(_folder: Path) -> list[str]:
    return [sys.executable, str(HERE / "python/worker.py")]


def _build_go(folder: Path) -> list[str]:
    subprocess.run(["go", "build", "-buildvcs=false", "-o", folder / "worker", "."], cwd=HERE / "go", stdout=sys.stderr, check=True)
    return [str(folder / "worker")]


def _build_java(folder: Path) -> list[str]:
    listing = folder / "classpath"
    resolve = ["mvn", "--quiet", "--batch-mode", "dependency:build-classpath", f"-Dmdep.outputFile={listing}"]
    subprocess.run(resolve, cwd=HERE / "java", stdout=sys.stderr, check=True)
    classpath = f"{folder}{os.pathsep}{listing.read_text()}"
    subprocess.run(["javac", "-cp", classpath, "-d", folder, HERE / "java/TrialWorker.java"], stdout=sys.stderr, check=True)
    # The optimising compiler would compete with the servers for the cores.
    return ["java", "-XX:TieredStopAtLevel=1", "-cp", classpath, "TrialWorker"]


# Each function builds in the given folder, and returns the worker's command line.
BUILDERS: dict[str, Callable[[Path], list[str]]] = {"python": _build_python, "go": _build_go, "java": _build_java}
# The programs that each build needs.
PROGRAMS = {"python": [], "go": ["go"], "java": ["mvn", "javac", "java"]}
