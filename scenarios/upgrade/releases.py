"""Builds released binaries from this repository's history and caches them outside the clone."""

import hashlib
import os
import re
import shutil
import subprocess
import tempfile
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
CACHE = Path.home() / ".cache/meridian/releases"
# One [profile.*] table of a Cargo.toml.
PROFILE_TABLE = re.compile(r"^\[profile\b.*\n(?:(?!\[).*\n)*", re.MULTILINE)


@dataclass(frozen=True)
class Release:
    version: str
    commit: str
    format_level: int

    def binary(self) -> Path:
        """Returns a debug build of the release. The first call takes several minutes."""
        binary = CACHE / self.commit / "meridian"
        if not binary.exists():
            print(f"building release {self.version} from commit {self.commit}", flush=True)
            _build(self.commit, binary, "dev")
        return binary


def optimised_binary(commit: str, profile: str) -> Path:
    """Returns a build of the commit with this tree's definition of the Cargo profile."""
    profiles = "".join(PROFILE_TABLE.findall((ROOT / "Cargo.toml").read_text()))
    binary = CACHE / commit / f"{profile}-{hashlib.sha256(profiles.encode()).hexdigest()[:12]}" / "meridian"
    if not binary.exists():
        print(f"building commit {commit} with the profile {profile}", flush=True)
        _build(commit, binary, profile, profiles)
    return binary


def _build(commit: str, binary: Path, profile: str, profiles: str | None = None) -> None:
    """`profiles` replaces the profile tables of the commit's Cargo.toml."""
    archive = subprocess.run(["git", "-C", ROOT, "archive", commit], capture_output=True, check=False)
    if archive.returncode != 0:
        raise RuntimeError(f"commit {commit} is missing; in a shallow clone, run `git fetch --unshallow`")
    # The releases share a target folder, and with it most of their dependencies.
    target = CACHE / "target"
    build = {"CARGO_TARGET_DIR": str(target), "CARGO_INCREMENTAL": "0", "CARGO_PROFILE_DEV_DEBUG": "false"}
    with tempfile.TemporaryDirectory() as source:
        # --touch, because cargo would take files with old times for those of the previous build.
        subprocess.run(["tar", "--extract", "--touch"], input=archive.stdout, cwd=source, check=True)
        if profiles:
            manifest = Path(source, "Cargo.toml")
            manifest.write_text(PROFILE_TABLE.sub("", manifest.read_text()) + profiles)
        environment = {**os.environ, **build, "MERIDIAN_COMMIT": commit}
        subprocess.run(["cargo", "build", "--locked", "-p", "meridian", "--profile", profile], cwd=source, env=environment, check=True)
    binary.parent.mkdir(parents=True, exist_ok=True)
    partial = shutil.copy(target / ("debug" if profile == "dev" else profile) / "meridian", binary.with_suffix(".partial"))
    os.replace(partial, binary)


# Oldest first. docs/guides/upgrade.md has the same list.
RELEASES = [
    Release("0.1.0", "8fed11c", 1),
    Release("0.2.0", "6aaaa8d5", 2),
    Release("0.3.0", "179f1b4e", 3),
    Release("0.4.0", "f05d2465", 4),
    Release("0.5.0", "34468f81", 5),
    Release("0.6.0", "81da5409", 6),
]
