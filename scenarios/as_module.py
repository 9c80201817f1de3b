"""Restarts `python scenarios/a/b.py` as `python -m scenarios.a.b`, in which its imports resolve."""

import os
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
MODULE = ".".join(Path(sys.modules["__main__"].__file__ or "").resolve().relative_to(ROOT).with_suffix("").parts)
INTERPRETER_OPTIONS = sys.orig_argv[1 : -len(sys.argv)]

os.environ["PYTHONPATH"] = os.pathsep.join(filter(None, [str(ROOT), os.environ.get("PYTHONPATH")]))
os.execv(sys.executable, [sys.executable, *INTERPRETER_OPTIONS, "-m", MODULE, *sys.argv[1:]])
