"""Operates two clusters through the console, in Chromium. Exits with 1 on the first failure."""

import argparse
import asyncio
import json
import os
import runpy
import signal
import subprocess
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from selenium.webdriver.common.keys import Keys

if not __package__:
    runpy.run_path(str(Path(__file__).resolve().parents[1] / "as_module.py"))

from scenarios.console.secured import TIMEOUT, Issuer, SecuredCluster, wait_for
from scenarios.console.viewer import Viewer
from scenarios.harness.pair import Pair
from scenarios.harness.witness import Witness

# Markup, shell syntax and the separators of a query.
HOSTILE = "<img src=x onerror=alert(1)> it's \"$(true)\" &a=b"
REASON = "<marquee>west's turn</marquee>"
WORKFLOW = "order-<marquee>17"
WITNESS_OFFSET = 11
WITNESS_TLS = "--tls-cert certs/witness.pem --tls-key certs/witness.key --tls-client-ca certs/ca.pem"


@dataclass
class Site:
    west: SecuredCluster
    east: SecuredCluster
    witness: Witness
    viewer: Viewer
    issuer: Issuer
    invoice_run_id: str = ""

    @property
    def admin(self) -> str:
        return self.issuer.token("ann", "temporal-system:admin")


def connect(site: Site) -> None:
    west, east = site.west, site.east
    for cluster in (west, east):
        cluster.wait_until_serving()
    asyncio.run(Pair(west, east).connect_clusters())


def prepare(site: Site) -> None:
    west = site.west
    for name in ("billing", "shipping", HOSTILE):
        west.command("namespace", "register", "--namespace", name, "--clusters", "west,east")
    west.command("namespace", "register", "--namespace", "scratch")
    start = {"workflowType": {"name": "Order"}, "taskQueue": {"name": "orders"}}
    west.post(HOSTILE, "workflows", WORKFLOW, body=start)
    site.invoice_run_id = west.post("billing", "workflows", "invoice-4", body=start)["runId"]
    wait_for("east has every run", lambda: west.run("replication", "status").returncode == 0)


def signing_in_needs_a_token_with_a_system_role(site: Site) -> None:
    viewer = site.viewer
    viewer.open(site.west)
    viewer.see("Sign in to west")
    viewer.inspect("sign-in")
    viewer.sign_in(site.issuer.token("tom", "billing:admin"))
    viewer.see("Access denied", "requires the permission temporal-system:read")
    viewer.inspect("sign-in-denied")
    assert viewer.driver.get_cookies() == []


def a_reader_sees_the_state_and_cannot_act(site: Site) -> None:
    viewer, token = site.viewer, site.issuer.token("rita", "temporal-system:read")
    # At the standby, the server forwards the reader's token to the active cluster.
    viewer.open(site.east, "/namespace", namespace=HOSTILE)
    viewer.sign_in(token)
    viewer.see(HOSTILE, "Read-only", "Moving it needs temporal-system:admin")
    viewer.until(lambda: viewer.find("#preflight .badge.good", "Go"), "the verdict Go")
    assert not viewer.find("a", "Switch over")
    assert viewer.driver.execute_script("return document.cookie") == ""
    viewer.inspect("reader-namespace")
    viewer.open(site.east, "/preflight", namespace=HOSTILE, to="east")
    viewer.click("summary", "checks passed")
    viewer.inspect("preflight")
    viewer.open(site.east, "/failover", namespace=HOSTILE, to="east")
    viewer.see("Loss forecast", "This needs permission")
    viewer.open(site.east, "/timeline", namespace=HOSTILE)
    viewer.see("No events", "To see armings")
    viewer.click(".tabs a", "Protection")
    viewer.see("To change the protection")
    viewer.click("nav a", "Audit log")
    viewer.see("To read the audit log")
    viewer.inspect("reader-audit")
    viewer.click("button", "Sign out")
    viewer.see("Sign in to east")

    on_billing = ("--namespace", "billing")
    for cluster in (site.west, site.east):
        cluster.command("replication", "status", token=token)
        cluster.command("preflight", *on_billing, "--to", "east", token=token)
        cluster.command("failover", "list", *on_billing, token=token)
        assert cluster.command("ledger", "export", *on_billing, token=token) == []
        cluster.command("plan", "list", token=token)
        for action in (("namespace", "switchover"), ("namespace", "failover"), ("replication", "repair")):
            refused = cluster.run(*action, *on_billing, "--to", "east", token=token)
            assert refused.returncode != 0 and "(PermissionDenied)" in refused.stdout + refused.stderr, refused


def the_overview_is_live_and_can_be_filtered(site: Site) -> None:
    viewer = site.viewer
    viewer.open(site.west)
    viewer.sign_in(site.admin)
    viewer.until(lambda: viewer.find("h1 .good", "Protected: 3 replicated namespaces"), "every namespace is ready")
    viewer.inspect("overview")
    viewer.driver.switch_to.active_element.send_keys("/")
    viewer.driver.switch_to.active_element.send_keys("<IMG")
    viewer.until(lambda: "billing" not in viewer.text() and HOSTILE in viewer.text(), "only one namespace")
    assert viewer.driver.switch_to.active_element.get_attribute("id") == "filter"

    command = ["meridian", "replication", "status", "--watch", "--output", "json"]
    with subprocess.Popen(command, env=site.west.environment(), stdout=subprocess.PIPE) as watch:
        assert watch.stdout
        documents = [json.loads(watch.stdout.readline() or "{}") for _ in range(2)]
        watch.kill()
    assert [document["remotes"][0]["cluster"] for document in documents] == ["east", "east"]


def a_switchover_moves_the_namespace(site: Site) -> None:
    viewer = site.viewer
    viewer.click("a", HOSTILE)
    viewer.see("checks passed", "No failovers")
    viewer.inspect("namespace")
    viewer.click("a", "Switch over to east")
    viewer.see("The dry run passed")
    viewer.type("input[name=reason]", REASON)
    viewer.inspect("switchover")
    shown = ["sh", "-c", viewer.shown_command() + " --dry-run --output json"]
    dry_run = subprocess.check_output(shown, env=site.west.environment(), timeout=TIMEOUT)
    assert json.loads(dry_run)["namespace"] == HOSTILE
    viewer.driver.switch_to.active_element.send_keys(Keys.ENTER)
    viewer.see("east became active", "Writes were paused for", "Active cluster changed", REASON)
    viewer.inspect("switchover-done")
    viewer.open(site.west, "/timeline", namespace=HOSTILE)
    viewer.see("Switchover", REASON)
    viewer.inspect("timeline-switchover")
    assert site.east.active_cluster(HOSTILE) == "east"


def a_plan_moves_the_others_and_is_undone(site: Site) -> None:
    viewer = site.viewer
    viewer.open(site.east, "/plans")
    viewer.sign_in(site.admin)
    viewer.see("No plans")
    viewer.inspect("plans-empty")
    viewer.click("a", "New plan")
    viewer.type("input[name=name]", "leave-west")
    viewer.type("input[name=wave_size]", "1")
    viewer.type("input[name=wait]", "1h")
    viewer.click("button", "Preview")
    viewer.see("2 namespaces in 2 waves")
    assert viewer.shown_command().endswith("--to east leave-west --all --wave-size 1 --wait-between-waves 1h")
    viewer.inspect("plan-new")
    viewer.click("button", "Create the plan")

    def change(action: str, state: str) -> None:
        viewer.click(".actions a", action)
        viewer.see(f"meridian plan {action}")
        if action == "run":
            viewer.inspect("plan-run")
        viewer.click("button", f"{action} the plan")
        viewer.until(lambda: viewer.find("h1 .badge", state), f"the plan is {state}")

    change("run", "Running")
    viewer.see("1 of 2 moved")
    viewer.inspect("plan")
    assert [site.east.active_cluster(name) for name in ("billing", "shipping")] == ["east", "west"]
    change("pause", "Paused")
    change("resume", "Running")
    change("abort", "Aborted")
    change("undo", "Done")
    assert site.west.active_cluster("billing") == "west"
    viewer.click("nav a", "Plans")
    viewer.see("leave-west.undo", "Aborted")
    viewer.inspect("plans")


def the_survivor_forces_a_failover(site: Site) -> None:
    viewer, west, east = site.viewer, site.west, site.east
    viewer.open(west, "/failover", namespace=HOSTILE, to="west")
    viewer.see("east is healthy")
    # West does not receive this signal before east dies.
    west.connect(east, "--disable-replication")
    wait_for("the streams are closed", lambda: not east.command("replication", "status", "--streams-only")["remotes"][0]["connected_shards"])
    east.post(HOSTILE, "workflows", WORKFLOW, "signal", "pay", body={"requestId": "pay-17"})

    east.send_signal(signal.SIGSTOP)
    viewer.open(west)
    viewer.see("Down or cut off", "Not protected: 3 of 3", "Active is unavailable", "east does not respond", "Last contact")
    east.kill()
    viewer.inspect("overview-outage")
    viewer.click("a", HOSTILE)
    viewer.see("Active is unavailable", "Go with loss")
    viewer.inspect("namespace-outage")
    viewer.click("a", "Force failover")
    viewer.see("Loss window", "can lose or repeat recent work")
    viewer.type("input[name=confirm]", "billing")
    assert viewer.find("button:disabled", "Force failover to west")
    viewer.type("input[name=confirm]", HOSTILE)
    viewer.inspect("failover")
    viewer.click("button", "Force failover to west")
    viewer.see("west became active")
    viewer.inspect("failover-done")
    assert west.active_cluster(HOSTILE) == "west"


def the_ledger_fills_when_the_old_cluster_returns(site: Site) -> None:
    viewer, west, east = site.viewer, site.west, site.east
    viewer.click("a", "Open the ledger")
    viewer.see("Incomplete: waiting for east", "No entries yet")
    viewer.click("summary", "Accept")
    viewer.inspect("ledger-waiting")
    viewer.click("button", "Accept")
    viewer.see("Accepted by ann")
    west.post(HOSTILE, "workflows", WORKFLOW, "signal", "add-item", body={})
    east.damage(site.invoice_run_id)
    west.post("billing", "workflows", "invoice-4", "signal", "pay", body={})
    east.restart()
    west.connect(east)
    viewer.until(lambda: viewer.find("tr", "Request pay-17") and viewer.find("td .badge", "Reapplied"), "the entry", TIMEOUT)
    viewer.inspect("ledger")
    viewer.click("td a", WORKFLOW)
    viewer.see("Winning branch", "add-item", "From losing event")
    losing = viewer.find(".fork .card:last-child", "Reapplied")
    assert losing and "pay" in losing.text and "add-item" not in losing.text
    viewer.inspect("branches")
    viewer.click("nav a", "Dead letters")
    viewer.see("No dead letters")
    viewer.inspect("dead-letters")
    viewer.click("nav a", "Audit log")
    viewer.see("ann (console)", "forced failover", REASON)
    viewer.inspect("audit")


def a_damaged_run_shows_as_a_dead_letter(site: Site) -> None:
    viewer, east = site.viewer, site.east
    wait_for("east has a dead letter", lambda: any(queue["messages"] for queue in east.command("dlq", "list")))
    viewer.open(east, "/dead-letters")
    viewer.see("Replication tasks from west", "invoice-4", "--source-cluster west")
    viewer.inspect("dead-letter")
    viewer.open(east, "/namespace", namespace="billing")
    viewer.see("replication-dlq", "Switchover", "Done")
    assert viewer.find(".figures .badge") and not viewer.find(".figures .badge.good")
    viewer.inspect("namespace-damaged")


def a_page_says_when_it_is_wrong_or_out_of_date(site: Site) -> None:
    viewer = site.viewer
    viewer.open(site.west, "/namespace", namespace="<marquee>")
    viewer.see("Not found", "<marquee>")
    viewer.inspect("not-found")
    viewer.open(site.west)
    site.west.kill()
    viewer.see("This page is out of date")
    viewer.inspect("stale")
    viewer.click("#theme")
    assert viewer.driver.execute_script("return localStorage.theme") == "dark"


def wait_until_shown(site: Site, css: str, text: str) -> None:
    site.viewer.until(lambda: site.viewer.find(css, text), f"{text!r} in {css}", TIMEOUT)


def submit(site: Site, change: str, **fields: str) -> None:
    """Submits a form of the tab Protection at west."""
    viewer = site.viewer
    viewer.open(site.west, "/protection", namespace="orders")
    for name, value in fields.items():
        viewer.type(f"#{change} input[name={name}]", value)
    viewer.inspect(f"protection-{change}")
    viewer.click(f"#{change} .actions button")
    viewer.see("Protection now")


def the_controls_change_the_protection(site: Site) -> None:
    viewer = site.viewer
    for name in ("billing", "orders"):
        site.west.command("namespace", "register", "--namespace", name, "--clusters", "west,east")
    for cluster in (site.east, site.west):
        viewer.open(cluster)
        viewer.sign_in(site.admin)
        viewer.see("Sign out")
    for change, fields, result in (
        ("sync", {}, "synchronous, guaranteed"),
        ("async", {"confirm": "orders"}, "Configured: asynchronous"),
        ("sync", {"reason": REASON}, "Each write waits for east"),
        ("enable", {}, "(armed)"),
        ("disable", {}, "Configured: synchronous"),
        ("enable", {"interval": "1s"}, "(armed)"),
        ("disable", {"until": "2h"}, "(suspended)"),
        ("resume", {}, "(armed)"),
    ):
        submit(site, change, **fields)
        wait_until_shown(site, ".figures", result)
    assert site.west.run("auto", "status").stdout.count("on, at most every 1 s ") == 1
    viewer.inspect("namespace-armed")
    viewer.open(site.west)
    wait_until_shown(site, "h1 .good", "Protected: 2 replicated namespaces")
    wait_until_shown(site, ".witness .badge", "Up")
    viewer.see("1 host")
    assert not viewer.find("td", "Checking")
    viewer.inspect("overview-armed")


def a_dead_witness_disarms_failover(site: Site) -> None:
    site.witness.send_signal(signal.SIGSTOP)
    wait_for("a page load shows the verdict", lambda: "(not armed)" in site.west.first_page())
    site.witness.kill()
    wait_until_shown(site, ".witness .badge", "Unavailable")
    site.viewer.see("Not protected: 1 of 2", "(not armed)")
    site.viewer.inspect("overview-unarmed")
    site.witness.start()
    wait_until_shown(site, "td", "(armed)")


def the_active_cluster_continues_alone(site: Site) -> None:
    viewer = site.viewer
    site.east.kill()
    wait_until_shown(site, "td", "(alone)")
    viewer.see("Running alone", "Not protected: 2 of 2", "west continued alone", "Evidence:")
    assert "os error" not in viewer.driver.execute_script("return document.querySelector('.namespaces').innerText")
    assert viewer.driver.execute_script("const t = document.querySelector('.table'); return t.scrollWidth <= t.clientWidth")
    viewer.inspect("overview-alone")
    site.east.restart()

    def lists_the_outage_once(cluster: SecuredCluster) -> bool:
        viewer.open(cluster, "/timeline", namespace="orders")
        events = [item.text for item in viewer.driver.find_elements("css selector", ".history li")]
        # An overloaded machine can add an outage of its own.
        outages = len(site.west.command("failover", "list", "--namespace", "orders"))
        return "Arming" in events[0] and sum("Loss of the standby" in event for event in events) == outages

    for cluster in (site.west, site.east):
        wait_for(f"{cluster.name} lists the outage", partial(lists_the_outage_once, cluster))
    viewer.open(site.east)
    wait_until_shown(site, "td", "(armed)")


def an_automatic_failover_reads_as_lossless(site: Site) -> None:
    viewer, east = site.viewer, site.east
    site.west.post("orders", "workflows", WORKFLOW, body={"workflowType": {"name": "Order"}, "taskQueue": {"name": "orders"}})
    site.west.kill()
    wait_until_shown(site, ".history", "Automatic failover")
    wait_until_shown(site, ".history .badge", "Done")
    viewer.inspect("overview-failed-over")
    viewer.click("a", "Timeline of orders")
    # West is dead, so its entries come from east's copy of its audit log.
    viewer.see("Loss of the standby", "Arming automatic failover", "Durability set to synchronous", "By ann (console)", REASON)
    viewer.inspect("timeline")
    viewer.click(".tabs a", "Ledger")
    viewer.see("No acknowledged write was lost")
    assert "may be missing" not in viewer.text()
    viewer.inspect("ledger-lossless")
    shown = east.run("ledger", "show", "--namespace", "orders").stdout
    assert shown.startswith("automatic failover") and "no acknowledged write was lost" in shown, shown
    status = east.run("replication", "status")
    assert "forced failover" not in status.stdout + status.stderr, status


AUTOMATIC_STEPS = [
    connect,
    the_controls_change_the_protection,
    a_dead_witness_disarms_failover,
    the_active_cluster_continues_alone,
    an_automatic_failover_reads_as_lossless,
]

MANUAL_STEPS = [
    connect,
    prepare,
    signing_in_needs_a_token_with_a_system_role,
    a_reader_sees_the_state_and_cannot_act,
    the_overview_is_live_and_can_be_filtered,
    a_switchover_moves_the_namespace,
    a_plan_moves_the_others_and_is_undone,
    the_survivor_forces_a_failover,
    the_ledger_fills_when_the_old_cluster_returns,
    a_damaged_run_shows_as_a_dead_letter,
    a_page_says_when_it_is_wrong_or_out_of_date,
]


@contextmanager
def started(out: Path, args: argparse.Namespace, settings: dict[str, object]) -> Iterator[Site]:
    binary = Path(os.environ["MERIDIAN_BIN"]).resolve()
    out.mkdir(parents=True)
    subprocess.run([binary, "certs", "issue", "--dir", out / "certs", "--clusters", "west,east,witness"], check=True)
    issuer = Issuer(out)
    with ExitStack() as cleanup:
        witness = Witness(binary, out, args.port_base + WITNESS_OFFSET, WITNESS_TLS)
        witness.start()
        cleanup.callback(witness.kill)
        token = issuer.token("setup", "temporal-system:admin")
        west = SecuredCluster("west", binary, out, args.port_base, token)
        east = SecuredCluster("east", binary, out, args.port_base + 100, token)
        pair = cleanup.enter_context(Pair(west, east))
        for cluster in pair:
            cluster.write_settings({"system.witnessAddress": witness.address, **settings})
        asyncio.run(pair.start())
        viewer = Viewer(out, args.screenshots)
        cleanup.callback(viewer.close)
        yield Site(west, east, witness, viewer, issuer)


def run(site: Site, steps: Sequence[Callable[[Site], None]]) -> None:
    for step in steps:
        start = time.monotonic()
        try:
            step(site)
        except Exception:
            site.viewer.shoot("failure")
            print(f"FAIL {step.__name__}; the page shows: {site.viewer.text()}")
            raise
        print(f"ok   {step.__name__} ({time.monotonic() - start:.1f} s)", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--out", type=Path, required=True, help="an empty folder for data, logs and pages")
    parser.add_argument("--port-base", type=int, default=17233)
    parser.add_argument("--screenshots", action="store_true", help="save each page in both themes and two widths")
    args = parser.parse_args()
    with started(args.out.resolve() / "automatic", args, {}) as site:
        run(site, AUTOMATIC_STEPS)
    # Without the background resync, a damaged run stays damaged.
    with started(args.out.resolve() / "manual", args, {"worker.resyncRunsPerSecond": 0}) as site:
        run(site, MANUAL_STEPS)


if __name__ == "__main__":
    main()
