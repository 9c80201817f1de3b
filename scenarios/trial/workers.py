"""Builds the worker and the client of each SDK. Their arguments are the same in every SDK."""

import filecmp
import os
import shutil
import subprocess
import sys
from collections.abc import Callable
from functools import partial
from pathlib import Path

HERE = Path(__file__).resolve().parent
NODE_PACKAGES = Path.home() / ".cache/meridian/trial-typescript"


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
    subprocess.run(["javac", "--release", "25", "-cp", classpath, "-d", folder, HERE / f"java/{name}.java"], stdout=sys.stderr, check=True)
    # The optimising compiler would compete with the servers for the cores.
    return ["java", "-XX:TieredStopAtLevel=1", "-cp", classpath, name]


def install_node_packages() -> None:
    """Installs the packages of the lock file outside the checkout. Only a changed lock file needs the network."""
    lock = HERE / "typescript/package-lock.json"
    installed = NODE_PACKAGES / "installed.json"
    if installed.exists() and filecmp.cmp(lock, installed, shallow=False):
        return
    NODE_PACKAGES.mkdir(parents=True, exist_ok=True)
    installed.unlink(missing_ok=True)
    for file in (lock, lock.with_name("package.json")):
        shutil.copy(file, NODE_PACKAGES)
    install = ["npm", "ci", "--ignore-scripts", "--no-audit", "--no-fund", "--loglevel=error"]
    subprocess.run(install, cwd=NODE_PACKAGES, stdout=sys.stderr, check=True)
    shutil.copy(lock, installed)


def compile_typescript(folder: Path) -> Path:
    """Checks the types of the TypeScript sources, and returns the subfolder with the compiled files."""
    install_node_packages()
    build = folder / "typescript"
    # Node.js and tsc search for packages only in the folders above a source file.
    shutil.copytree(HERE / "typescript", build, ignore=shutil.ignore_patterns("node_modules"), dirs_exist_ok=True)
    packages = build / "node_modules"
    if not packages.is_symlink():
        packages.symlink_to(NODE_PACKAGES / "node_modules")
    subprocess.run([packages / ".bin/tsc"], cwd=build, stdout=sys.stderr, check=True)
    return build


def _build_typescript(script: str, folder: Path) -> list[str]:
    return ["node", str(compile_typescript(folder) / script)]


# Each function builds in the given folder, and returns the program's command line.
BUILDERS: dict[str, Callable[[Path], list[str]]] = {
    "python": partial(_build_python, "worker.py"),
    "go": partial(_build_go, ".", "worker"),
    "java": partial(_build_java, "TrialWorker"),
    "typescript": partial(_build_typescript, "worker.js"),
}
CLIENT_BUILDERS: dict[str, Callable[[Path], list[str]]] = {
    "python": partial(_build_python, "client.py"),
    "go": partial(_build_go, "./client", "client"),
    "java": partial(_build_java, "TrialClient"),
    "typescript": partial(_build_typescript, "client.js"),
}
# The programs that each build needs.
PROGRAMS = {"python": [], "go": ["go"], "java": ["mvn", "javac", "java"], "typescript": ["node", "npm"]}
