"""Compares two recordings and says where they differ, less what `intended.toml` gives a reason for."""

import json
import re
import tomllib
from difflib import SequenceMatcher
from pathlib import Path

INTENDED = Path(__file__).with_name("intended.toml")
ABSENT = "(absent)"


def differences(ours, theirs, path: str = ""):
    """Yields (path, theirs, ours) for every smallest part that differs."""
    if isinstance(ours, dict) and isinstance(theirs, dict):
        for key in sorted(set(ours) | set(theirs)):
            yield from differences(ours.get(key, ABSENT), theirs.get(key, ABSENT), f"{path}.{key}".lstrip("."))
    elif isinstance(ours, list) and isinstance(theirs, list):
        yield from _of_lists(ours, theirs, path)
    elif ours != theirs:
        yield path, theirs, ours


def _of_lists(ours: list, theirs: list, path: str):
    """Items are matched by what they are, so that one event more is one difference and not one per event."""
    name = "call" if path == "" else "eventType"

    def kinds(items):
        return [item.get(name, "") if isinstance(item, dict) else json.dumps(item) for item in items]

    for tag, a, b, c, d in SequenceMatcher(a=kinds(theirs), b=kinds(ours), autojunk=False).get_opcodes():
        if tag == "equal" or b - a == d - c:
            for left, right in zip(range(a, b), range(c, d)):
                yield from differences(ours[right], theirs[left], f"{path}[{left}]")
        else:
            for left in range(a, b):
                yield f"{path}[{left}]", theirs[left], ABSENT
            for right in range(c, d):
                yield f"{path}[{right}]", ABSENT, ours[right]


def report(theirs: dict, ours: dict, whole: bool = True) -> bool:
    """Prints the differences between two recordings; true if all are intended. `whole` when no case was left out."""
    intended = tomllib.loads(INTENDED.read_text())["difference"]
    seen, unexpected, excused = set(), 0, 0
    failed = []
    for name in sorted(set(theirs) | set(ours)):
        # A case that stops early has shown nothing, even where it does so on both.
        lines = [f"  stopped on Meridian: {step['stopped']}" for step in ours.get(name, []) if "stopped" in step]
        for path, left, right in differences(ours.get(name, []), theirs.get(name, [])):
            call = _call(theirs.get(name, []), path)
            place = f"{name} {call} {path}"
            values = f"{json.dumps(left)} -> {json.dumps(right)}"
            reason = next((i for i, each in enumerate(intended) if _matches(each, place, values)), None)
            if reason is None:
                lines.append(f"  {call} {path}\n    Temporal: {_short(left)}\n    Meridian: {_short(right)}")
            else:
                seen.add(reason)
                excused += 1
        if lines:
            print(name, *lines, sep="\n")
            unexpected += len(lines)
            failed.append(name)
    if whole:
        for number, each in enumerate(intended):
            if number not in seen and not each.get("intermittent") and not (each["where"].startswith("^cli") and not ours.get("cli_looks")):
                print(f"intended.toml: no such difference any more: {each['where']}")
    print(f"{len(ours)} cases, {unexpected} differences, {excused} more that are intended")
    if failed:
        print("failed:", *failed)
    return unexpected == 0


def _matches(each: dict, place: str, values: str) -> bool:
    return bool(re.search(each["where"], place) and re.search(each.get("values", ""), values))


def _call(steps: list, path: str) -> str:
    number = re.match(r"\[(\d+)\]", path)
    return steps[int(number[1])].get("call", "") if number and int(number[1]) < len(steps) else ""


def _short(value) -> str:
    text = value if isinstance(value, str) else json.dumps(value)
    return text if len(text) < 600 else text[:600] + "…"
