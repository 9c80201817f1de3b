"""Checks relative links and heading anchors in tracked Markdown files, and `docs/*.md` paths in Rust strings."""

import argparse
import functools
import posixpath
import re
import runpy
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from urllib.parse import unquote

if not __package__:
    runpy.run_path(str(Path(__file__).resolve().parents[1] / "as_module.py"))

from scenarios.manual import document

CODE_SPAN = re.compile(r"(?<!`)(`+)(?!`)(?:(?!\n\n).)+?(?<!`)\1(?!`)", re.DOTALL)
COMMENT = re.compile(r"<!--.*?-->", re.DOTALL)
LINKS = [
    re.compile(r"\]\(\s*<?([^\s)>]+)>?(?:\s+\"[^\"]*\")?\s*\)"),
    re.compile(r"^ {0,3}\[[^\]^]+\]:\s+<?([^\s>]+)", re.MULTILINE),
    re.compile(r"<(?:a|img)\s[^>]*?(?:href|src)=\"([^\"]+)\""),
]
EXTERNAL = re.compile(r"[a-zA-Z][a-zA-Z0-9+.-]*:|//")
HTML_ANCHOR = re.compile(r"<a\s[^>]*?(?:id|name)=\"([^\"]+)\"")
# Comments and character literals are matched too, so that a quote inside them does not start a string.
RUST_TOKEN = re.compile(
    r"""//[^\n]* | /\*.*?\*/ | '(?:\\.|[^\\'])'
    | (?P<string> \b[bc]?r(?P<hashes>\#*)".*?"(?P=hashes) | "(?:\\.|[^\\"])*" )""",
    re.DOTALL | re.VERBOSE,
)
DOCS_PATH = re.compile(r"docs/[\w./-]+\.md(?:#[\w-]+)?")


def prose(page: Path) -> list[document.Line]:
    return [part for part in document.parse(page.read_text()) if isinstance(part, document.Line)]


@functools.cache
def anchors(page: Path) -> set[str]:
    """Returns the anchors that GitHub generates for a page."""
    found: set[str] = set()
    for line in prose(page):
        found.update(HTML_ANCHOR.findall(line.text))
        if line.heading is not None:
            title = re.sub(r"\[([^\]]*)\]\([^)]*\)", r"\1", line.heading)
            slug = re.sub(r"[^\w\- ]", "", title.lower()).replace(" ", "-")
            anchor, repeats = slug, 0
            while anchor in found:
                repeats += 1
                anchor = f"{slug}-{repeats}"
            found.add(anchor)
    return found


def markdown_links(page: Path) -> Iterator[tuple[int, str]]:
    lines = {line.number: line.text for line in prose(page)}
    text = "\n".join(lines.get(number, "") for number in range(1, max(lines, default=0) + 1))
    for ignored in (CODE_SPAN, COMMENT):
        text = ignored.sub(lambda match: re.sub(r"[^\n]", " ", match[0]), text)
    for pattern in LINKS:
        for link in pattern.finditer(text):
            if not EXTERNAL.match(link[1]):
                yield text.count("\n", 0, link.start()) + 1, link[1]


def rust_links(source: Path) -> Iterator[tuple[int, str]]:
    text = source.read_text()
    for token in RUST_TOKEN.finditer(text):
        for link in DOCS_PATH.finditer(token["string"] or ""):
            yield text.count("\n", 0, token.start() + link.start()) + 1, f"/{link[0]}"


def fault(root: Path, tracked: set[str], source: str, link: str) -> str | None:
    path, _, anchor = (unquote(part) for part in link.partition("#"))
    target = posixpath.normpath(posixpath.join(posixpath.dirname(source), path)).lstrip("/") if path else source
    if target not in tracked:
        return f"{target} is not a tracked file or folder"
    if anchor and target.endswith(".md") and anchor not in anchors(root / target):
        return f"{target} has no heading #{anchor}"
    return None


def check(root: Path) -> tuple[int, list[str]]:
    """Returns the number of correct links, and a message for each broken one."""
    listed = subprocess.check_output(["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"], cwd=root, text=True).split("\0")
    files = [name for name in listed if (root / name).is_file()]
    tracked = {*files, *(folder.as_posix() for name in files for folder in Path(name).parents)}
    passed, faults = 0, []
    for name in files:
        find = {".md": markdown_links, ".rs": rust_links}.get(Path(name).suffix)
        try:
            for line, link in find(root / name) if find else []:
                if reason := fault(root, tracked, name, link):
                    faults.append(f"{name}:{line}: {reason}")
                else:
                    passed += 1
        except ValueError as error:
            faults.append(f"{name}: {error}")
    return passed, faults


def main() -> int:
    argparse.ArgumentParser(description=__doc__).parse_args()
    passed, faults = check(Path(__file__).resolve().parents[2])
    print(*faults, f"links: {passed} passed, {len(faults)} failed", sep="\n")
    return 1 if faults else 0


if __name__ == "__main__":
    sys.exit(main())
