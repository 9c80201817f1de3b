"""What a guide prints, by the numbers of its sections, and a shell in which it is typed. Nothing is changed in it but addresses."""

import asyncio
import os
import re
import subprocess
import sys
import textwrap
import time
from pathlib import Path

from scenarios.interop.clusters import Refused

# Indented lines that begin with a key are configuration; all others are commands.
BLOCK, KEY = re.compile(r"(?m)(?:^    .*\n)+"), re.compile(r"[\w.]+:")
# A command within a sentence or a table.
QUOTED = re.compile(r"(meridian|temporal)\s")


class Guide:
    def __init__(self, file: Path, addresses: dict[str, str], programs: Path) -> None:
        text = file.read_text()
        for printed, address in addresses.items():
            text = text.replace(printed, address)
        self.environment = os.environ | {"PATH": f"{programs}{os.pathsep}{os.environ['PATH']}"}
        self.began = time.monotonic()
        # Each with the number of its section; 0 where that has none.
        self.fragments: list[tuple[int, str]] = []
        self.commands: list[tuple[int, str]] = []
        self.used: set[tuple[int, str]] = set()
        for section in re.split(r"(?m)^## ", text):
            number = int(re.match(r"\d*", section)[0] or 0)
            for block in map(textwrap.dedent, BLOCK.findall(section)):
                if KEY.match(block):
                    self.fragments.append((number, block))
                else:
                    # A line that is indented further goes on with the command before it.
                    self.commands += [(number, command) for command in re.split(r"\n(?! )", block.strip())]
            quoted = re.findall(r"`([^`]+)`", BLOCK.sub("", section))
            self.commands += [(number, " ".join(words.split())) for words in quoted if QUOTED.match(words)]

    def configuration(self, section: int, pattern: str) -> str:
        return "".join(self.take(self.fragments, section, pattern))

    async def type(self, section: int, pattern: str) -> None:
        """Types the commands of a section that match, once each: they have to succeed."""
        for command in self.take(self.commands, section, pattern):
            await self.shell(command)

    async def is_refused(self, section: int, pattern: str, reason: str) -> None:
        """Types a command too early, which does not count as having followed it."""
        for command in self.matching(self.commands, section, pattern):
            try:
                await self.shell(command)
            except Refused as refusal:
                if reason not in str(refusal):
                    raise
            else:
                raise RuntimeError(f"{command} was not refused")

    def was_followed(self) -> None:
        left = [text for section, text in self.fragments + self.commands if (section, text) not in self.used]
        if left:
            raise RuntimeError("\n".join(["the guide prints what was never used:", *left]))

    def take(self, printed: list[tuple[int, str]], section: int, pattern: str) -> list[str]:
        found = self.matching(printed, section, pattern)
        self.used |= {(section, text) for text in found}
        return found

    def matching(self, printed: list[tuple[int, str]], section: int, pattern: str) -> list[str]:
        found = [text for number, text in printed if number == section and re.search(pattern, text)]
        if not found:
            raise LookupError(f"section {section} of the guide prints nothing like '{pattern}'")
        return found

    def log(self, text: str) -> None:
        print(f"{time.monotonic() - self.began:6.1f}  {text}", file=sys.stderr, flush=True)

    async def shell(self, command: str, exit_code: int = 0) -> str:
        self.log(f"$ {command}")
        process = await asyncio.create_subprocess_shell(
            command, env=self.environment, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        printed = (await process.communicate())[0].decode()
        print(textwrap.indent("\n".join(printed.splitlines()[-30:]), " " * 10), file=sys.stderr, flush=True)
        if process.returncode != exit_code:
            raise Refused(f"{command} ended with {process.returncode}: {printed}")
        return printed
