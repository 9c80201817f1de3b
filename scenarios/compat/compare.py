"""Compares two recordings, and reports each difference that `intended.toml` does not excuse."""

from collections.abc import Sequence
from dataclasses import dataclass, field

from scenarios.compat import intended
from scenarios.compat.differences import Recording, Step, code_of, step_differences
from scenarios.compat.intended import Entry

# Temporal 1.32 ignores the fields that these cases use, so they assert their own results.
MERIDIAN_ONLY_PREFIX = "newer_"
MAX_PRINTED_LENGTH = 600


@dataclass
class CaseResult:
    """The comparison of one case."""

    failures: list[str] = field(default_factory=list)
    excused_count: int = 0
    used_entries: set[Entry] = field(default_factory=set)


def compare_case(name: str, temporal: list[Step], meridian: list[Step], entries: Sequence[Entry]) -> CaseResult:
    """No entry excuses a case that stopped early, recorded nothing, or made different calls."""
    result = CaseResult(failures=_incomplete("Meridian", meridian))
    if name.startswith(MERIDIAN_ONLY_PREFIX):
        result.failures += _unexpected_codes(meridian)
        return result

    result.failures += _incomplete("Temporal", temporal)
    for index in range(max(len(temporal), len(meridian))):
        call = _call_at(temporal, index)
        if call != _call_at(meridian, index):
            # The later steps are not counterparts, so their differences would only be noise.
            result.failures.append(_failure(f"the calls diverge at [{index}]", call, _call_at(meridian, index)))
            break
        for difference in step_differences(temporal[index], meridian[index]):
            place = f"{call} [{index}]{difference.path}"
            matching = [entry for entry in entries if entry.excuses(f"{name} {place}", difference)]
            if matching:
                result.excused_count += 1
                result.used_entries.update(matching)
            else:
                result.failures.append(_failure(place, difference.temporal, difference.meridian))
    return result


def report(temporal: Recording, meridian: Recording, whole: bool = True, entries: Sequence[Entry] | None = None) -> bool:
    """Prints the failures, and returns true if there are none.

    `whole` means that the recordings have every case, so an entry that matched nothing is obsolete.
    `entries` defaults to those of `intended.toml`.
    """
    if entries is None:
        entries = intended.load()
    results = {
        name: compare_case(name, temporal.get(name, []), meridian.get(name, []), entries)
        for name in sorted(temporal.keys() | meridian.keys())
    }
    failed = [name for name, result in results.items() if result.failures]
    for name in failed:
        print(name, *results[name].failures, sep="\n  ")

    used = {entry for result in results.values() for entry in result.used_entries}
    unused = [entry for entry in entries if whole and entry not in used and not entry.intermittent]
    for entry in unused:
        print(f"intended.toml: this entry matched nothing; delete it or mark it `intermittent`: {entry.where.pattern}")

    failure_count = sum(len(result.failures) for result in results.values())
    excused_count = sum(result.excused_count for result in results.values())
    print(f"{len(results)} cases, {failure_count} differences, {excused_count} more that are intended")
    if failed:
        print("failed:", *failed)
    return bool(results) and not failed and not unused


def _incomplete(server: str, steps: list[Step]) -> list[str]:
    if not steps:
        return [f"recorded nothing on {server}"]
    return [f"stopped on {server}: {step['stopped']}" for step in steps if "stopped" in step]


def _unexpected_codes(steps: list[Step]) -> list[str]:
    """Without Temporal's result, a call must succeed unless the case expects an error."""
    return [
        f"{step['call']} [{index}] returned {code_of(step)}, expected {step.get('expected', 'OK')}"
        for index, step in enumerate(steps)
        if "call" in step and code_of(step) != step.get("expected", "OK")
    ]


def _call_at(steps: list[Step], index: int) -> str:
    return str(steps[index].get("call", "(stopped)")) if index < len(steps) else "(no call)"


def _failure(place: str, temporal: str, meridian: str) -> str:
    return f"{place}\n    Temporal: {_shorten(temporal)}\n    Meridian: {_shorten(meridian)}"


def _shorten(text: str) -> str:
    return text if len(text) <= MAX_PRINTED_LENGTH else text[:MAX_PRINTED_LENGTH] + "…"
