"""Tests the comparison: replaces each of Meridian's recorded results with a failure, and expects a report.

Without arguments, it reads the recordings of the last run of `scenarios.compat.compat`.
"""

import argparse
import json
import sys
from collections.abc import Iterator, Sequence
from pathlib import Path

from scenarios.compat import intended
from scenarios.compat.compare import compare_case
from scenarios.compat.differences import Recording, Step
from scenarios.compat.intended import Entry
from scenarios.compat.servers import CACHE


def with_failure(step: Step) -> Step:
    """Returns the step as it would be recorded if the server had failed internally."""
    request = {key: step[key] for key in ["call", "expected"] if key in step}
    if "exit" in step:
        return request | {"exit": 1, "stderr": "Error: injected failure", "answer": []}
    return request | {"error": {"code": "INTERNAL", "message": "injected failure"}}


def unreported_failures(temporal: Recording, meridian: Recording, entries: Sequence[Entry]) -> Iterator[str]:
    """Yields each step whose failure adds nothing to the report of its case."""
    for name, steps in meridian.items():
        reference = temporal.get(name, [])
        known = set(compare_case(name, reference, steps, entries).failures)
        for index, step in enumerate(steps):
            if "call" not in step:
                continue
            mutated = [*steps[:index], with_failure(step), *steps[index + 1 :]]
            if known.issuperset(compare_case(name, reference, mutated, entries).failures):
                yield f"{name} {step['call']} [{index}]"


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("temporal", type=Path, nargs="?", default=CACHE / "temporal.json")
    parser.add_argument("meridian", type=Path, nargs="?", default=CACHE / "meridian.json")
    arguments = parser.parse_args()
    try:
        entries = intended.load()
        temporal: Recording = json.loads(arguments.temporal.read_text())
        meridian: Recording = json.loads(arguments.meridian.read_text())
    except (OSError, ValueError) as error:
        sys.exit(str(error))

    unreported = list(unreported_failures(temporal, meridian, entries))
    for place in unreported:
        print(f"the comparison does not report a failure of {place}")
    step_count = sum("call" in step for steps in meridian.values() for step in steps)
    print(f"{step_count} results replaced with a failure, {len(unreported)} not reported")
    return 1 if unreported or step_count == 0 else 0


if __name__ == "__main__":
    sys.exit(main())
