"""Reads and validates `intended.toml`, and decides which differences an entry excuses."""

import re
import tomllib
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from scenarios.compat.differences import Difference

FILE = Path(__file__).with_name("intended.toml")
GATEWAY_FILE = FILE.with_name("intended-gateway.toml")
MAX_FREE_TEXT_ENTRIES = 10
ARROW = " -> "
KEY_TYPES: dict[str, type | tuple[type, ...]] = {
    "where": str,
    "values": (str, list),
    "reason": str,
    "free_text": bool,
    "intermittent": bool,
}
# No server returns these values, so a pattern that matches one does not name its values.
ARBITRARY_VALUES = ['"Zq 7!"', '{"Zq": 7}', '["Zq", 7]']


class MalformedEntry(ValueError):
    """`intended.toml` breaks a rule of README.md."""


@dataclass(frozen=True)
class Values:
    """Patterns for the whole value of each server."""

    temporal: re.Pattern[str]
    meridian: re.Pattern[str]

    def match(self, difference: Difference) -> bool:
        if difference.is_in_code:
            # Codes are compared as plain text, so that no pattern can cover an unforeseen failure.
            return self.temporal.pattern == difference.temporal and self.meridian.pattern == difference.meridian
        return bool(self.temporal.fullmatch(difference.temporal) and self.meridian.fullmatch(difference.meridian))


@dataclass(frozen=True)
class Entry:
    """An intended difference. It has either `values` or `free_text`."""

    where: re.Pattern[str]
    values: tuple[Values, ...]
    free_text: bool
    intermittent: bool

    def excuses(self, place: str, difference: Difference) -> bool:
        if not self.where.search(place):
            return False
        if self.free_text:
            return difference.temporal.startswith('"') and difference.meridian.startswith('"')
        return any(values.match(difference) for values in self.values)


def load(file: Path = FILE) -> list[Entry]:
    return parse(file.read_text())


def parse(text: str) -> list[Entry]:
    """Raises MalformedEntry with the number of the first bad entry and its fault."""
    try:
        document = tomllib.loads(text)
    except tomllib.TOMLDecodeError as error:
        raise MalformedEntry(f"{FILE.name} is not valid TOML: {error}") from error
    tables = document.pop("difference", [])
    if document or not isinstance(tables, list) or not all(isinstance(table, dict) for table in tables):
        raise MalformedEntry(f"{FILE.name} may contain only [[difference]] tables")

    entries = []
    for number, table in enumerate(tables, 1):
        try:
            entries.append(_parse_entry(table))
        except MalformedEntry as error:
            raise MalformedEntry(f"{FILE.name}, entry {number} ({table.get('where', 'no `where`')}): {error}") from error
    free_text_count = sum(entry.free_text for entry in entries)
    if free_text_count > MAX_FREE_TEXT_ENTRIES:
        raise MalformedEntry(f"{FILE.name} has {free_text_count} `free_text` entries; the limit is {MAX_FREE_TEXT_ENTRIES}")
    return entries


def _parse_entry(table: dict[str, Any]) -> Entry:
    for key, value in table.items():
        if key not in KEY_TYPES:
            raise MalformedEntry(f"unknown key `{key}`; the keys are {', '.join(KEY_TYPES)}")
        if not isinstance(value, KEY_TYPES[key]):
            raise MalformedEntry(f"`{key}` has the wrong type: {value!r}")
    for key in ["where", "reason"]:
        if not table.get(key):
            raise MalformedEntry(f"`{key}` is required")
    if not table["where"].endswith("$"):
        raise MalformedEntry("`where` must end with a field's name and `$`, so that it cannot cover a whole call")

    free_text = table.get("free_text", False)
    pairs = table.get("values", [])
    if isinstance(pairs, str):
        pairs = [pairs]
    if free_text and pairs:
        raise MalformedEntry("`values` and `free_text` exclude each other")
    if not free_text and not pairs:
        raise MalformedEntry("`values` is required, unless the field is `free_text`")
    return Entry(
        where=_compile(table["where"]),
        values=tuple(_parse_values(pair) for pair in pairs),
        free_text=free_text,
        intermittent=table.get("intermittent", False),
    )


def _parse_values(pair: object) -> Values:
    sides = pair.split(ARROW) if isinstance(pair, str) else []
    if len(sides) != 2 or not all(sides):
        raise MalformedEntry(f"`values` must have the form 'TEMPORAL{ARROW}MERIDIAN', but has {pair!r}")
    values = Values(temporal=_compile(sides[0]), meridian=_compile(sides[1]))
    for pattern in [values.temporal, values.meridian]:
        if any(pattern.fullmatch(value) for value in ARBITRARY_VALUES):
            raise MalformedEntry(f"`{pattern.pattern}` in `values` accepts arbitrary values; name the expected ones")
    return values


def _compile(pattern: str) -> re.Pattern[str]:
    try:
        return re.compile(pattern)
    except re.error as error:
        raise MalformedEntry(f"`{pattern}` is not a regular expression: {error}") from error
