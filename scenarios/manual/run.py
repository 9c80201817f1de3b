"""Executes the tutorial and the runbooks against real servers.

MERIDIAN_BIN names the binary. The Python that runs this script needs scenarios/python/requirements.txt.
"""

import argparse
import contextlib
import importlib.util
import os
import runpy
import shlex
import shutil
import signal
import sys
import tempfile
import time
import traceback
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from types import FrameType

if not __package__:
    runpy.run_path(str(Path(__file__).resolve().parents[1] / "as_module.py"))

from scenarios.manual import processes
from scenarios.manual.cases import ROOT, RUNBOOKS, STANDALONE
from scenarios.manual.page import Page, blocks
from scenarios.manual.pair import PORT, GeneratedPair, Site
from scenarios.manual.processes import Failure

# In `meridian up`.
EAST_PORT = PORT + 100
TOOLS = ["bash", "curl", "jq", "pgrep"]
LOG_LINES = 30
STARTED = time.monotonic()


def report(text: str) -> None:
    sys.stdout.write(f"{time.monotonic() - STARTED:5.0f} s  {text}\n")
    sys.stdout.flush()


def environment(work: Path, binary: Path) -> dict[str, str]:
    """Puts `meridian` and `python` on PATH, and drops variables that would redirect commands to other servers."""
    tools = work / "bin"
    tools.mkdir()
    (tools / "meridian").symlink_to(binary)
    # A symbolic link would lose the virtual environment.
    (tools / "python").write_text(f'#!/bin/sh\nexec {shlex.quote(sys.executable)} "$@"\n')
    (tools / "python").chmod(0o755)
    env = {name: value for name, value in os.environ.items() if not name.startswith("TEMPORAL_")}
    env["TEMPORAL_CONFIG_FILE"] = os.devnull
    return {**env, "PATH": f"{tools}{os.pathsep}{env['PATH']}", "no_proxy": "*"}


def execute(name: str, folder: Path, env: dict[str, str], network: int) -> None:
    with contextlib.ExitStack() as stack:

        def open_page(variables: dict[str, str]) -> Page:
            page = Page(ROOT / name, folder, variables, lambda section: report(f"{name}: {section}"))
            stack.callback(page.close)
            return page

        if name in STANDALONE:
            processes.require_free([PORT, EAST_PORT])
            page = open_page(env)
            STANDALONE[name](page, Site("west", "127.0.0.1", PORT, folder, env), Site("east", "127.0.0.1", EAST_PORT, folder, env))
        else:
            # A server that this run did not start has no certificate from the pair's CA, so no command reaches it.
            pair = GeneratedPair(folder, env, f"127.{network}.{list(RUNBOOKS).index(name)}")
            stack.callback(pair.close)
            shutil.copy(Path(__file__).with_name("secured.py"), folder)
            for block in blocks(ROOT / "docs/tutorial.md"):
                if block.file:
                    (folder / block.file).write_text(block.text)
            page = open_page({**pair.env, "WEST": pair.west.address, "EAST": pair.east.address, "METRICS": f"{pair.west.ip}:9090"})
            RUNBOOKS[name](page, pair)
        skipped = [block.line for block in page.remaining]
        processes.require(not skipped, f"the scenario did not execute the blocks at lines {skipped}")


def passes(name: str, work: Path, env: dict[str, str], network: int) -> bool:
    if name not in [*STANDALONE, *RUNBOOKS]:
        report(f"FAILED {name}: the page has no scenario in cases.py")
        return False
    folder = work / Path(name).stem
    folder.mkdir()
    try:
        execute(name, folder, env, network)
    except Exception as error:  # noqa: BLE001 - one failing page must not hide the results of the others
        lines = [f"FAILED {name}: {error if isinstance(error, Failure) else traceback.format_exc()}"]
        for log in sorted(folder.glob("*.log")):
            lines += [f"--- {log}", *log.read_text(errors="replace").splitlines()[-LOG_LINES:]]
        report("\n".join(lines))
        return False
    report(f"passed {name}")
    return True


def select_pages(parser: argparse.ArgumentParser, wanted: list[str]) -> list[str]:
    """Includes runbooks that have no scenario, so that they fail the run."""
    on_disk = sorted(page.relative_to(ROOT).as_posix() for page in ROOT.glob("docs/runbooks/*.md"))
    pages = list(dict.fromkeys([*STANDALONE, *RUNBOOKS, *on_disk]))
    by_stem = {Path(page).stem: page for page in pages}
    stems = dict.fromkeys(Path(page).stem for page in wanted)
    if unknown := [stem for stem in stems if stem not in by_stem]:
        parser.error(f"unknown page {unknown[0]}; choose from {', '.join(by_stem)}")
    return [by_stem[stem] for stem in stems] or pages


def interrupt(number: int, _frame: FrameType | None) -> None:
    processes.stop_all()
    os._exit(128 + number)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("pages", nargs="*", metavar="PAGE", help="a path or a name such as `rejoin`; default: all")
    parser.add_argument("--network", type=int, default=31, metavar="N", help="the runbooks use the addresses 127.N.0.0/16")
    parser.add_argument("--jobs", type=int, default=2, choices=range(1, 9), help="runbooks to run concurrently")
    parser.add_argument("--keep", action="store_true", help="keep logs and databases also when all pages pass")
    args = parser.parse_args()
    pages = select_pages(parser, args.pages)
    binary = shutil.which(os.environ.get("MERIDIAN_BIN", ""))
    if not binary:
        parser.error("set MERIDIAN_BIN to the path of the meridian binary")
    if missing := [tool for tool in TOOLS if not shutil.which(tool)]:
        parser.error(f"install {', '.join(missing)}")
    if not importlib.util.find_spec("temporalio"):
        parser.error("install the Python SDK: pip install -r scenarios/python/requirements.txt")
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, interrupt)

    work = Path(tempfile.mkdtemp(prefix="meridian-manual-"))
    env = environment(work, Path(binary).resolve())
    with ThreadPoolExecutor(1) as default_address, ThreadPoolExecutor(args.jobs) as own_addresses:
        runs = [
            (default_address if page in STANDALONE else own_addresses).submit(passes, page, work, env, args.network)
            for page in pages
        ]
    failed = sum(not run.result() for run in runs)
    if failed or args.keep:
        print(f"logs and databases are in {work}")
    else:
        shutil.rmtree(work)
    print(f"{len(pages) - failed} passed, {failed} failed")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
