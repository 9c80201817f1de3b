"""Checks that an application gets correct results through failovers, without restarting its workers.

Tests the binary in MERIDIAN_BIN. Needs PostgreSQL, HAProxy and the packages of
scenarios/python/requirements.txt. See docs/internals/application-trial.md.
"""

import argparse
import asyncio
import json
import os
import runpy
import shutil
import signal
import sys
import tempfile
import time
import traceback
from collections.abc import Iterator
from dataclasses import asdict, dataclass, field
from pathlib import Path

from temporalio.runtime import Runtime, TelemetryConfig

if not __package__:
    runpy.run_path(str(Path(__file__).resolve().parents[1] / "as_module.py"))

from scenarios.python.program import run_and_exit
from scenarios.trial.automatic_faults import AUTOMATIC_FAULTS, Automatic, LostStandby
from scenarios.trial.automatic_round import AutomaticRound, Timeouts
from scenarios.trial.checker import Violation
from scenarios.trial.deployment import PORT_COUNT, ROOT, deploy, require_environment
from scenarios.trial.faults import FAULTS, Fault
from scenarios.trial.rounds import Outcome, Round
from scenarios.trial.synchronous_round import SynchronousRound
from scenarios.trial.workers import BUILDERS, PROGRAMS
from scenarios.trial.workload import CACHE_SIZES

SHORT_FAULTS = ["kill", "restore-alone"]
ALL_FAULTS = FAULTS | AUTOMATIC_FAULTS
RECOVERY_TARGET_SECONDS = 5
AUTOMATIC_TARGET_SECONDS = 10
WRITE_PAUSE_TARGET_SECONDS = 5
# The short heartbeat timeout limits the time in which a worker must reconnect after a takeover.
ENFORCED_HEARTBEAT_TIMEOUT_SECONDS = 5
HEARTBEAT_TIMEOUT_SECONDS = 12
ENFORCED_RECONNECT_TIMEOUT_SECONDS = 3
RECONNECT_TIMEOUT_SECONDS = 12


@dataclass
class Trial:
    """One deployment and its rounds. `folder` is set if the logs and histories were kept."""

    sdk: str
    passed: bool = False
    seconds: float = 0
    rounds: list[Outcome] = field(default_factory=list)
    error: str | None = None
    folder: str | None = None


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--sdk", choices=BUILDERS, default="python", help="the workers' SDK (default: python)")
    faults = parser.add_mutually_exclusive_group()
    faults.add_argument("--fault", choices=ALL_FAULTS, nargs="+", action="extend", help="the faults, in order (default: all manual ones)")
    faults.add_argument("--automatic", action="store_true", help="the faults with automatic failover; needs etcd")
    faults.add_argument("--short", action="store_true", help=f"only the faults {' and '.join(SHORT_FAULTS)}")
    parser.add_argument("--lose-workers", action="store_true", help="set a worker reconnect timeout, and kill a worker with the active cluster")
    parser.add_argument("--repeat", type=int, default=1, metavar="N", help="run N trials, and stop at the first failure")
    parser.add_argument(
        "--enforce-recovery",
        action="store_true",
        help=f"fail if recovery takes over {RECOVERY_TARGET_SECONDS} s from a failover command, or {AUTOMATIC_TARGET_SECONDS} s from an automatic fault",
    )
    parser.add_argument("--hang-after", type=float, default=45, metavar="SECONDS", help="the limit for each phase of a workflow (default: 45)")
    parser.add_argument("--port", type=int, default=23000, help=f"the first of {PORT_COUNT} ports; a multiple of 100 (default: 23000)")
    parser.add_argument("--keep", action="store_true", help="keep the logs and histories of trials that pass")
    parser.add_argument("--output", choices=["text", "json"], default="text", help="the format of the report")
    arguments = parser.parse_args()
    if arguments.repeat < 1 or arguments.hang_after <= 0:
        parser.error("--repeat and --hang-after must be positive")
    arguments.fault = arguments.fault or (SHORT_FAULTS if arguments.short else list(AUTOMATIC_FAULTS if arguments.automatic else FAULTS))
    arguments.automatic = not AUTOMATIC_FAULTS.keys().isdisjoint(arguments.fault)
    if arguments.automatic and not FAULTS.keys().isdisjoint(arguments.fault):
        parser.error("automatic and manual faults need separate trials")
    if arguments.lose_workers and not arguments.automatic:
        parser.error("--lose-workers needs automatic faults")
    return arguments


def find_missed_targets(kind: type[Fault], outcome: Outcome) -> Iterator[str]:
    if kind is LostStandby and (outcome.write_pause_seconds or 0) > WRITE_PAUSE_TARGET_SECONDS:
        yield f"the target for the write pause is {WRITE_PAUSE_TARGET_SECONDS} s"
    if kind.is_automatic and outcome.recovery_from_fault_seconds > AUTOMATIC_TARGET_SECONDS:
        yield f"the target is {AUTOMATIC_TARGET_SECONDS} s"
    if not kind.is_automatic and outcome.recovery_from_command_seconds > RECOVERY_TARGET_SECONDS:
        yield f"the target is {RECOVERY_TARGET_SECONDS} s"


def choose_timeouts(arguments: argparse.Namespace) -> Timeouts:
    heartbeat = ENFORCED_HEARTBEAT_TIMEOUT_SECONDS if arguments.enforce_recovery else HEARTBEAT_TIMEOUT_SECONDS
    reconnect = ENFORCED_RECONNECT_TIMEOUT_SECONDS if arguments.enforce_recovery else RECONNECT_TIMEOUT_SECONDS
    return Timeouts(heartbeat, reconnect if arguments.lose_workers else None)


async def run_rounds(trial: Trial, arguments: argparse.Namespace, binary: Path, worker: list[str], folder: Path) -> None:
    # SIGTERM stops the servers as Ctrl-C does.
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, signal.raise_signal, signal.SIGINT)
    async with deploy(binary, folder, arguments.port) as deployment:
        if arguments.automatic:
            await deployment.start_witness()
        (folder / "gates").mkdir()
        for task_queue, cache_size in CACHE_SIZES.items():
            deployment.processes.spawn(f"worker-{task_queue}", [*worker, deployment.address, "certs", "gates", task_queue, str(cache_size)])
        client = await deployment.connect(deployment.address)
        for number, fault in enumerate(arguments.fault, 1):
            kind = ALL_FAULTS[fault]
            if issubclass(kind, Automatic):
                outcome = await AutomaticRound(deployment, client, number, fault, kind, arguments.hang_after, choose_timeouts(arguments)).run()
            else:
                round_type = SynchronousRound if kind.is_synchronous else Round
                outcome = await round_type(deployment, client, number, fault, kind, arguments.hang_after).run()
            if arguments.enforce_recovery:
                outcome.violations += [Violation("slow-recovery", f"{number}-{fault}", detail) for detail in find_missed_targets(kind, outcome)]
            trial.rounds.append(outcome)


def run_trial(arguments: argparse.Namespace, binary: Path, worker: list[str]) -> Trial:
    trial = Trial(arguments.sdk)
    folder = Path(tempfile.mkdtemp(prefix="meridian-trial-"))
    print(f"starting two clusters in {folder}", file=sys.stderr)
    began = time.monotonic()
    try:
        asyncio.run(run_rounds(trial, arguments, binary, worker, folder))
    except (Exception, KeyboardInterrupt) as error:  # noqa: BLE001 - the report includes the rounds that finished
        traceback.print_exc()
        trial.error = f"{type(error).__name__}: {error}"
    trial.seconds = round(time.monotonic() - began, 1)
    trial.passed = trial.error is None and not any(outcome.violations for outcome in trial.rounds)
    if trial.passed and not arguments.keep:
        shutil.rmtree(folder)
    else:
        trial.folder = str(folder)
    return trial


def print_trial(trial: Trial) -> None:
    for outcome in trial.rounds:
        response = (
            f"without an operator; a signal waited {outcome.write_pause_seconds} s"
            if ALL_FAULTS[outcome.fault].is_automatic
            else f"and {outcome.recovery_from_command_seconds:.1f} s after the failover command (target: {RECOVERY_TARGET_SECONDS} s),"
            f" which took {outcome.failover_command_seconds:.1f} s"
        )
        print(
            f"{outcome.fault}: {'FAILED' if outcome.violations else 'passed'}; {outcome.workflows} workflows,"
            f" {outcome.runs_with_lost_events} with lost events; checked {outcome.ledger_entries} ledger entries"
            f" and {outcome.repeated_activities} repeated activities; recovered {outcome.recovery_from_fault_seconds:.1f} s after the fault"
            f" {response}"
        )
        if outcome.continued_seconds:
            workflow_id, seconds = max(outcome.continued_seconds.items(), key=lambda item: item[1])
            print(f"  the last running workflow to continue was {workflow_id}, after {seconds:.1f} s")
        for violation in outcome.violations:
            print(f"  {violation.kind} {violation.workflow_id}: {violation.detail}")
    if trial.error:
        print(trial.error)
    kept = f"; logs and histories are in {trial.folder}" if trial.folder else ""
    print(f"the trial with {trial.sdk} workers {'passed' if trial.passed else 'FAILED'} in {trial.seconds:.0f} s{kept}", flush=True)


def main() -> int:
    arguments = parse_arguments()
    binary = Path(os.environ.get("MERIDIAN_BIN", ROOT / "target/debug/meridian")).resolve()
    require_environment(binary, ["haproxy", *PROGRAMS[arguments.sdk], *(["etcd"] if arguments.automatic else [])], arguments.port)
    # The SDK would log each retry during a fault. The clients' record has the errors.
    Runtime.set_default(Runtime(telemetry=TelemetryConfig(logging=None)))
    trials: list[Trial] = []
    with tempfile.TemporaryDirectory(prefix="meridian-trial-worker-") as build:
        worker = BUILDERS[arguments.sdk](Path(build))
        while len(trials) < arguments.repeat and all(trial.passed for trial in trials):
            trials.append(run_trial(arguments, binary, worker))
            if arguments.output == "text":
                print_trial(trials[-1])
    passed = sum(trial.passed for trial in trials)
    if arguments.output == "json":
        report = {"passed": passed == len(trials), "recovery_target_seconds": RECOVERY_TARGET_SECONDS}
        print(json.dumps({**report, "trials": [asdict(trial) for trial in trials]}, indent=2))
    else:
        print(f"{passed} passed, {len(trials) - passed} failed")
    return 0 if passed == len(trials) else 1


if __name__ == "__main__":
    run_and_exit(main)
