"""Executes the `sh` blocks of a page in one shell, unchanged, once and in order.

A comment on the line before a block changes how the block is treated:

    <!-- exit: 1 -->          the block is one command, which must exit with this code
    <!-- file: orders.py -->  the reader saves the block under this name
"""

import os
import re
import select
import shlex
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from scenarios.manual import document, processes
from scenarios.manual.processes import TIMEOUT, Failure, require

DIRECTIVE = re.compile(r"\s*<!--\s*(exit|file):?\s+(\S+)\s*-->\s*")
# Blocks in these languages would look tested without being executed.
OTHER_SHELLS = {"bash", "shell", "console", "zsh"}


@dataclass(frozen=True)
class Block:
    line: int
    section: str
    text: str
    exit_code: int
    file: str | None


def blocks(page: Path) -> list[Block]:
    """Returns the blocks to execute or save."""
    found = []
    section, previous = "", ""
    for part in document.parse(page.read_text()):
        if isinstance(part, document.Line):
            section, previous = part.heading or section, part.text.strip() or previous
            continue
        match = DIRECTIVE.fullmatch(previous)
        directive = {match[1]: match[2]} if match else {}
        previous = ""
        require(part.language not in OTHER_SHELLS, f"line {part.number}: mark the block as `sh`")
        if "exit" in directive:
            commands = part.text.replace("\\\n", "").strip().splitlines()
            require(len(commands) == 1, f"line {part.number}: a block with an exit code must be one command")
        if part.language == "sh" or "file" in directive:
            found.append(Block(part.number, section, part.text, int(directive.get("exit", 0)), directive.get("file")))
    return found


class Page:
    """A page and the shell in which a reader types its commands."""

    def __init__(
        self,
        path: Path,
        folder: Path,
        env: Mapping[str, str],
        progress: Callable[[str], None],
        shell: Sequence[str] = ("bash",),
        timeout: float = TIMEOUT,
    ) -> None:
        self.remaining = blocks(path)
        require(any(block.file is None for block in self.remaining), "the page has no `sh` block")
        self._folder = folder
        self._timeout = timeout
        self._log = folder / "shell.log"
        self._progress = progress
        self._exit_codes, self._report_fd = os.pipe()
        self._shell = processes.start(shell, folder, env, self._log.name, [self._report_fd])
        os.close(self._report_fd)
        self._send(f"set -euo pipefail; trap 'echo exited $? >&{self._report_fd}' EXIT")

    def run(self, section: str) -> str:
        """Executes the blocks under a heading, which must be the next with blocks. Returns their output."""
        following = self.remaining[0].section if self.remaining else None
        require(following == section, f"the scenario expects the section {section!r}, but {following!r} is next")
        self._progress(section)
        start = self._log.stat().st_size
        while self.remaining and self.remaining[0].section == section:
            self._execute(self.remaining.pop(0))
        return self._log.read_bytes()[start:].decode(errors="replace")

    def set_variable(self, name: str, value: str) -> None:
        self._send(f"{name}={shlex.quote(value)}")

    def run_all(self) -> None:
        while self.remaining:
            self.run(self.remaining[0].section)

    def close(self) -> None:
        """Kills the shell and everything that the page started."""
        processes.stop(self._shell)
        os.close(self._exit_codes)

    def _execute(self, block: Block) -> None:
        script = self._folder / (block.file or f".line-{block.line}.sh")
        script.write_text(block.text)
        if block.file:
            return
        command = f"source {shlex.quote(str(script))} </dev/null"
        report = f"echo returned $? >&{self._report_fd}"
        # `&&` suspends `set -e`, so it is used only where the block is a single command.
        self._send(f"{command} && :; {report}" if block.exit_code else f"{command}; {report}")
        if not select.select([self._exit_codes], [], [], self._timeout)[0]:
            raise Failure(f"line {block.line}: the block did not finish within {self._timeout} s:\n{block.text}")
        outcome = os.read(self._exit_codes, 64).decode().strip()
        require(
            outcome == f"returned {block.exit_code}",
            f"line {block.line}: expected exit code {block.exit_code}, but the block {outcome}:\n{block.text}",
        )

    def _send(self, line: str) -> None:
        assert self._shell.stdin is not None
        self._shell.stdin.write(f"{line}\n".encode())
        self._shell.stdin.flush()
