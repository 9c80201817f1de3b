"""Splits a Markdown page into prose lines and fenced code blocks."""

import re
from collections.abc import Iterator
from dataclasses import dataclass

FENCE = re.compile(r"( *)(`{3,}|~{3,})\s*([^`\s]*)[^`]*")
HEADING = re.compile(r"#{1,6}\s+(.*?)(?:\s+#+)?\s*")


@dataclass(frozen=True)
class Line:
    """A line outside code blocks."""

    number: int
    text: str

    @property
    def heading(self) -> str | None:
        match = HEADING.fullmatch(self.text)
        return match[1] if match else None


@dataclass(frozen=True)
class Code:
    """A fenced code block; `number` is the line of its opening fence."""

    number: int
    language: str
    text: str


def parse(text: str) -> Iterator[Line | Code]:
    """Yields the parts of a page in order. Raises ValueError for a fence that is not closed."""
    lines = enumerate(text.splitlines(), start=1)
    for number, line in lines:
        opening = FENCE.fullmatch(line)
        if not opening:
            yield Line(number, line)
            continue
        indent, fence, language = opening.groups()
        body = []
        for _, inner in lines:
            if inner.strip().startswith(fence) and not inner.strip().strip(fence[0]):
                break
            body.append(inner.removeprefix(indent) + "\n")
        else:
            raise ValueError(f"line {number}: the code block is not closed")
        yield Code(number, language, "".join(body))
