"""The runner and the link check must fail on broken pages. Run: python -m unittest discover -t . -s scenarios/manual"""

import os
import subprocess
import tempfile
import unittest
from pathlib import Path

from scenarios.manual import links
from scenarios.manual.cases import ROOT, RUNBOOKS
from scenarios.manual.page import Page
from scenarios.manual.processes import Failure


class Checks(unittest.TestCase):
    def setUp(self) -> None:
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))

    def page(self, text: str) -> Page:
        path = self.folder / "page.md"
        path.write_text(f"# Title\n\n{text}\n")
        page = Page(path, self.folder, os.environ, lambda _: None)
        self.addCleanup(page.close)
        return page

    def test_every_runbook_has_a_scenario(self) -> None:
        self.assertEqual({ROOT / name for name in RUNBOOKS}, set(ROOT.glob("docs/runbooks/*.md")))

    def test_blocks_share_one_shell_and_run_once(self) -> None:
        page = self.page("```sh\nA=1\n```\n<!-- exit: 3 -->\n```sh\nsh -c 'exit 3'\n```\n```sh\necho $A\n```")
        self.assertEqual(page.run("Title"), "1\n")

    def test_broken_pages_fail(self) -> None:
        for text in [
            "```sh\nfalse\ntrue\n```",
            "```sh\nfalse | cat\n```",
            "```sh\nfalse && true\n```",
            "```sh\necho $NOT_SET_ANYWHERE\n```",
            "```sh\nexit 0\n```",
            "<!-- exit: 1 -->\n```sh\ntrue\n```",
            "<!-- exit: 1 -->\n```sh\nsh -c 'exit 2'\n```",
            "<!-- exit: 1 -->\n```sh\nfalse\nfalse\n```",
            "```sh\ntrue\n```\n```bash\ntrue\n```",
            "No commands.",
        ]:
            with self.subTest(text), self.assertRaises(Failure):
                self.page(text).run_all()

    def test_broken_links_are_reported_with_their_lines(self) -> None:
        (self.folder / "docs").mkdir()
        (self.folder / "docs/a.md").write_text("# One `two`, three\n## Same\n## Same\n```\n# code\n[x](gone.md)\n```\n")
        (self.folder / "README.md").write_text(
            "[a](docs/a.md#one-two-three) [b](docs/a.md#same-1) [c](docs) `[d](gone.md)` [e](https://example.com)\n"
            "[f](gone.md)\n[g](docs/a.md#code)\n![h\ni](ignored.png)\n\n[j]: #nowhere\n"
        )
        (self.folder / "a.rs").write_text(
            '// "docs/gone.md"\nf(\'"\', "http://x, docs/a.md");\ng("see \\\n docs/gone.md");\nr#"" docs/b.md"#;\n'
        )
        subprocess.run("git init -q . && git add .", shell=True, cwd=self.folder, check=True)
        (self.folder / ".gitignore").write_text("ignored.png\n")
        (self.folder / "ignored.png").touch()
        passed, faults = links.check(self.folder)
        self.assertEqual(passed, 4)
        self.assertEqual(
            [fault.split(": ")[0] for fault in faults],
            ["README.md:2", "README.md:3", "README.md:5", "README.md:7", "a.rs:4", "a.rs:5"],
        )
