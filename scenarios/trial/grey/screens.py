"""Checks the whole text of `meridian status`, as an operator at one site reads it."""

import re
from collections import Counter
from dataclasses import dataclass
from itertools import pairwise

from .writes import Write

HEADLINES = ("PROTECTED  ", "RUNNING  ", "RUNNING ALONE", "IMPAIRED  ", "DOWN  ", "DOWN OR CUT OFF  ")
# Shorter texts, such as a state, may be equal by chance.
CAUSE_LENGTH_MIN = 50
LINES_MAX = 30
# A status rests on observations of the last seconds.
STALE_SECONDS = 6
# It also sees what happens while the command runs.
COMMAND_SECONDS = 2


@dataclass
class Screen:
    site: str
    time: float
    exit_code: int
    text: str

    def faults(self, writes: list[Write]) -> list[str]:
        lines = self.text.splitlines()
        # Remedies begin with a capital letter, and may repeat a phrase.
        causes = [line.strip() for line in lines if re.match(" +[a-z]", line)]
        ends = Counter(end for line in causes for end in _ends(line))
        checks = {
            "its first line does not say whether workflows run": self.text.startswith(HEADLINES),
            "its exit code contradicts its first line": (self.exit_code == 0) == self.text.startswith("PROTECTED"),
            "it says DOWN while writes succeed": not (self.text.startswith("DOWN  ") and self._has_steady_writes(writes)),
            "it repeats a cause": all(count == 1 for count in ends.values()),
            "it sends the operator to the same site": f"`meridian status` at {self.site}" not in self.text,
            "it does not say what to do": self.exit_code == 0 or any(re.match("    [A-Z]", line) for line in self.text.partition("What to do")[2].splitlines()),
            "it has a command without its namespace or target": not re.search("`meridian namespace (failover|switchover)`", self.text),
            f"it has over {LINES_MAX} lines": len(lines) <= LINES_MAX,
        }
        return [f"the status at {self.site} is wrong: {fault}" for fault, holds in checks.items() if not holds]

    def _has_steady_writes(self, writes: list[Write]) -> bool:
        start, end = self.time - STALE_SECONDS, self.time + COMMAND_SECONDS
        times = sorted(write.acknowledged for write in writes if write.acknowledged is not None and start < write.acknowledged < end)
        return all(later - earlier < 1.5 for earlier, later in pairwise([start, *times, end]))


def _ends(line: str) -> set[str]:
    """Returns the line's chain of causes from each of its links on."""
    parts = line.split(": ")
    ends = {": ".join(parts[first:]) for first in range(len(parts))}
    return {end for end in ends if CAUSE_LENGTH_MIN <= len(end)}
