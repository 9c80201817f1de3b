"""Builds this tree and an earlier commit with the same Cargo profile."""

import json
import subprocess
import sys
from pathlib import Path

from scenarios.upgrade import releases


def current(profile: str) -> Path:
    command = ["cargo", "build", "--locked", "-p", "meridian", "--profile", profile, "--message-format=json-render-diagnostics"]
    messages = map(json.loads, subprocess.check_output(command, cwd=releases.ROOT).splitlines())
    return next(Path(message["executable"]) for message in messages if message.get("executable"))


def earlier(revision: str, profile: str) -> Path:
    resolve = ["git", "rev-parse", "--verify", "--quiet", "--short=8", "--end-of-options", f"{revision}^{{commit}}"]
    commit = subprocess.run(resolve, cwd=releases.ROOT, capture_output=True, text=True, check=False).stdout.strip()
    if not commit:
        sys.exit(f"--baseline {revision} is not a commit; in a shallow clone, run `git fetch --unshallow`")
    return releases.optimised_binary(commit, profile)
