"""Finds the differences between the two servers' recordings of a step."""

import json
from collections.abc import Iterator
from dataclasses import dataclass
from difflib import SequenceMatcher
from typing import Any

Step = dict[str, Any]
Recording = dict[str, list[Step]]

# The text of a value that only one server has. It is not valid JSON, so no value has this text.
ABSENT = "absent"


@dataclass(frozen=True)
class Difference:
    """A part of a step's result that differs. `temporal` and `meridian` are JSON, codes or ABSENT."""

    path: str
    temporal: str
    meridian: str

    @property
    def is_in_code(self) -> bool:
        return self.path == ".code"


def code_of(step: Step) -> str:
    """Returns how a step ended: OK, a gRPC error code, a command's exit code, or NO_RESULT."""
    if "error" in step:
        return str(step["error"]["code"])
    if step.get("exit", 0) != 0:
        return f"EXIT_{step['exit']}"
    return "OK" if "answer" in step else "NO_RESULT"


def step_differences(temporal: Step, meridian: Step) -> list[Difference]:
    """Results with different codes have no comparable fields, so their only difference is `.code`."""
    if code_of(temporal) != code_of(meridian):
        return [Difference(".code", code_of(temporal), code_of(meridian))]
    return list(_value_differences("", temporal, meridian))


def _value_differences(path: str, temporal: Any, meridian: Any) -> Iterator[Difference]:
    if temporal == meridian:
        return
    if isinstance(temporal, dict) and isinstance(meridian, dict):
        for key in sorted(temporal.keys() | meridian.keys()):
            if key not in temporal:
                yield Difference(f"{path}.{key}", ABSENT, _text(meridian[key]))
            elif key not in meridian:
                yield Difference(f"{path}.{key}", _text(temporal[key]), ABSENT)
            else:
                yield from _value_differences(f"{path}.{key}", temporal[key], meridian[key])
    elif isinstance(temporal, list) and isinstance(meridian, list):
        yield from _list_differences(path, temporal, meridian)
    else:
        yield Difference(path, _text(temporal), _text(meridian))


def _list_differences(path: str, temporal: list[Any], meridian: list[Any]) -> Iterator[Difference]:
    """Aligns the lists first, so that an extra event or line does not shift all later ones."""
    matcher = SequenceMatcher(a=_kinds(temporal), b=_kinds(meridian), autojunk=False)
    for _, temporal_start, temporal_end, meridian_start, meridian_end in matcher.get_opcodes():
        temporal_indexes = range(temporal_start, temporal_end)
        meridian_indexes = range(meridian_start, meridian_end)
        if len(temporal_indexes) == len(meridian_indexes):
            for left, right in zip(temporal_indexes, meridian_indexes, strict=True):
                yield from _value_differences(f"{path}[{left}]", temporal[left], meridian[right])
            continue
        for index in temporal_indexes:
            yield Difference(f"{path}[{index}]", _text(temporal[index]), ABSENT)
        for index in meridian_indexes:
            yield Difference(f"{path}[{index}]", ABSENT, _text(meridian[index]))


def _kinds(items: list[Any]) -> list[str]:
    return [item.get("eventType", "") if isinstance(item, dict) else _text(item) for item in items]


def _text(value: Any) -> str:
    return json.dumps(value, ensure_ascii=False, sort_keys=True)
