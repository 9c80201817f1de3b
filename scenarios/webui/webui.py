"""Temporal's Web UI in a real browser against a running server; see README.md beside this file."""

import argparse
import contextlib
import os
import re
import runpy
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import traceback
from pathlib import Path

if not __package__:
    runpy.run_path(str(Path(__file__).resolve().parents[1] / "as_module.py"))

from scenarios.harness.process import running, wait_for_output
from scenarios.harness.up import meridian_up
from scenarios.python.program import run_and_exit

HERE = Path(__file__).resolve().parent


def missing(what: str):
    print(f"the test of the Web UI cannot run: {what}", file=sys.stderr)
    sys.exit(2)


try:
    from scenarios.webui import deployments
    from scenarios.webui import dialogs
    from scenarios.webui import views
    from scenarios.webui.browser import Browser
    from scenarios.webui.work import Work
except ImportError as error:
    missing(f"no Python package {error.name}; pip install -r {HERE / 'requirements.txt'}")


class Pages:
    """What the cases use: the browser, the work behind the pages, and the addresses."""

    namespace = "/namespaces/default"
    workflows = f"{namespace}/workflows"

    def __init__(self, browser: Browser, work: Work | None, standby: str | None):
        self.browser = browser
        self.work = work
        # The same pages, served for the other cluster.
        self.standby = standby
        self.load, self.follow, self.see = browser.load, browser.follow, browser.see

    def workflow(self, name: str, view: str) -> str:
        workflow_id, run_id = self.work.ids[name]
        return f"{self.workflows}/{workflow_id}/{run_id}/{view}"

    def check(self, name: str, *texts: str):
        """The page shows all texts, nothing went wrong meanwhile, and there is a screenshot."""
        try:
            self.see(*texts)
            self.browser.settle()
        finally:
            self.browser.shoot(name)
        refused = [answer for answer in self.browser.answers() if answer.status >= 400]
        assert not refused, f"{name}: {refused}"
        troubles = self.browser.troubles()
        assert not troubles, f"{name}: the page says {troubles}"


def start_ui(stack: contextlib.ExitStack, binary: str, frontend: str, log: Path, pages: str = "") -> str:
    """Runs the Web UI's server until `stack` closes, and returns its URL."""
    server = stack.enter_context(running([binary, "--address", frontend, "--port", "0", "--pages", pages], log))
    return "http://" + wait_for_output(server, log, r"http server started on \D*([\d.]+:\d+)")[1]


def programs(args) -> tuple[str, str, str]:
    meridian = os.environ.get("MERIDIAN_BIN") or shutil.which("meridian")
    if not meridian and not args.address:
        missing("no meridian; set MERIDIAN_BIN to the binary")
    chromium = shutil.which("chromium") or shutil.which("google-chrome")
    driver = shutil.which("chromedriver")
    if not chromium or not driver:
        missing("no chromium with chromedriver; on Debian: apt-get install chromium chromium-driver")
    if not args.ui and not shutil.which("go"):
        missing("no Go, which builds the Web UI's server; https://go.dev/dl")
    return meridian, chromium, driver


def built(folder: Path) -> str:
    binary = folder / "webui"
    build = subprocess.run(["go", "build", "-buildvcs=false", "-o", binary, "."], cwd=HERE, capture_output=True, text=True)
    if build.returncode:
        missing(f"go build: {build.stderr.strip()[-2000:]}")
    return str(binary)


def run(pages: Pages, only: str) -> int:
    failed = passed = 0
    # It is about noon in this zone, so the view "Today" keeps its workflows if a run crosses midnight.
    pages.browser.driver.execute_cdp_cmd("Emulation.setTimezoneOverride", {"timezoneId": f"Etc/GMT{time.gmtime().tm_hour - 12:+d}"})
    pages.load("/")
    for case in [*views.ALL, *dialogs.ALL, deployments.deployments, views.standby]:
        if not re.search(only, case.__name__):
            continue
        began = time.monotonic()
        try:
            case(pages)
            passed += 1
            print(f"ok    {case.__name__}  ({time.monotonic() - began:.1f} s)", flush=True)
        except Exception as error:
            failed += 1
            pages.browser.shoot(f"failed-{case.__name__}")
            print(f"FAIL  {case.__name__}  ({time.monotonic() - began:.1f} s)", flush=True)
            traceback.print_exception(error, file=sys.stdout)
            pages.browser.dismiss()
    print(f"{passed} passed, {failed} failed")
    return 1 if failed or not passed else 0


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--out", type=Path, help="keep a screenshot of each page in this folder")
    parser.add_argument("--only", default="", help="cases whose name matches this regular expression")
    parser.add_argument("--port-base", type=int, default=18233, help="the first cluster's frontend port")
    parser.add_argument("--address", help="a Temporal-compatible server without workflows, instead of `meridian up`")
    parser.add_argument("--ui", help="the Web UI's server, if it is built already")
    parser.add_argument("--pages", help="folder with the built pages of another release")
    args = parser.parse_args()
    meridian, chromium, driver = programs(args)
    # So that what was started is stopped, too.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    with tempfile.TemporaryDirectory() as folder, contextlib.ExitStack() as stack:
        folder = Path(folder)
        out = args.out or folder
        out.mkdir(parents=True, exist_ok=True)
        address = args.address or f"127.0.0.1:{args.port_base}"
        if not args.address:
            stack.enter_context(meridian_up(meridian, folder / "data", out / "up.log", args.port_base))
        binary = args.ui or built(folder)
        addresses = [address] if args.address else [address, f"127.0.0.1:{args.port_base + 100}"]
        bases = [start_ui(stack, binary, frontend, out / f"ui-{n}.log", args.pages or "") for n, frontend in enumerate(addresses)]
        work = Work(address)
        work.fill()
        browser = stack.enter_context(contextlib.closing(Browser(bases[0], out, chromium, driver)))
        return run(Pages(browser, work, *bases[1:] or [None]), args.only)


if __name__ == "__main__":
    run_and_exit(main)
