"""The rules of the comparison. Run: python -m unittest discover -t . -s scenarios/compat"""

import contextlib
import io
import unittest
from typing import Any

from scenarios.compat import intended
from scenarios.compat.compare import compare_case, report
from scenarios.compat.differences import Recording, Step
from scenarios.compat.intended import Entry, MalformedEntry
from scenarios.compat.mutate import unreported_failures


def table(where: str, *lines: str) -> str:
    return "\n".join(["[[difference]]", f"where = '{where}'", "reason = 'why'", *lines, ""])


def entry(where: str, *lines: str) -> list[Entry]:
    return intended.parse(table(where, *lines))


def answer(**fields: Any) -> Step:
    return {"call": "Get", "answer": fields}


def error(code: str, message: str = "no") -> Step:
    return {"call": "Get", "error": {"code": code, "message": message}}


def command(exit_code: int) -> Step:
    return {"call": "temporal get", "exit": exit_code, "answer": []}


def passes(temporal: Step, meridian: Step, entries: list[Entry]) -> bool:
    return not compare_case("case", [temporal], [meridian], entries).failures


def run_report(temporal: Recording, meridian: Recording, entries: list[Entry], whole: bool = True) -> tuple[bool, str]:
    with contextlib.redirect_stdout(io.StringIO()) as printed:
        return report(temporal, meridian, whole, entries), printed.getvalue()


class Values(unittest.TestCase):
    def test_entry_excuses_only_its_field_and_values(self) -> None:
        entries = entry(r"^case Get \[0\]\.answer\.limit$", "values = '2 -> 3'")
        self.assertTrue(passes(answer(limit=2), answer(limit=3), entries))
        self.assertFalse(passes(answer(limit=3), answer(limit=2), entries))
        self.assertFalse(passes(answer(other=2), answer(other=3), entries))

    def test_pattern_must_match_the_whole_value(self) -> None:
        entries = entry(r"\.limit$", "values = '2 -> 3'")
        self.assertFalse(passes(answer(limit=2), answer(limit=3000), entries))
        self.assertFalse(passes(answer(limit=12), answer(limit=3), entries))

    def test_list_of_values_excuses_only_its_pairs(self) -> None:
        entries = entry(r"\.limit$", "values = ['1 -> 2', '3 -> 4']")
        self.assertTrue(passes(answer(limit=3), answer(limit=4), entries))
        self.assertFalse(passes(answer(limit=1), answer(limit=4), entries))

    def test_absent_is_not_a_string(self) -> None:
        entries = entry(r"\.flag$", "values = 'absent -> true'")
        self.assertTrue(passes(answer(), answer(flag=True), entries))
        self.assertFalse(passes(answer(flag="absent"), answer(flag=True), entries))

    def test_free_text_needs_text_on_both_sides(self) -> None:
        entries = entry(r"\.message$", "free_text = true")
        self.assertTrue(passes(answer(message="a"), answer(message="b"), entries))
        self.assertFalse(passes(answer(message="a"), answer(), entries))
        self.assertFalse(passes(answer(message="a"), answer(message={"text": "a"}), entries))

    def test_extra_event_is_one_difference(self) -> None:
        first, extra, last = ({"eventType": kind} for kind in "ABC")
        result = compare_case("case", [answer(events=[first, last])], [answer(events=[first, extra, last])], [])
        self.assertEqual(len(result.failures), 1)


class Codes(unittest.TestCase):
    def test_entry_must_name_both_codes(self) -> None:
        entries = entry(r"\.code$", "values = 'OK -> NOT_FOUND'")
        self.assertTrue(passes(answer(), error("NOT_FOUND"), entries))
        self.assertFalse(passes(answer(), error("INTERNAL"), entries))
        self.assertFalse(passes(error("UNKNOWN"), error("NOT_FOUND"), entries))

    def test_patterns_and_free_text_excuse_no_code(self) -> None:
        for line in ["values = 'OK -> [A-Z_1]+'", "values = 'OK -> INTERNAL|EXIT_1'", "free_text = true"]:
            with self.subTest(line):
                self.assertFalse(passes(answer(), error("INTERNAL"), entry(".*$", line)))
                self.assertFalse(passes(command(0), command(1), entry(".*$", line)))

    def test_exit_codes_are_codes(self) -> None:
        entries = entry(r"\.code$", "values = 'OK -> EXIT_1'")
        self.assertTrue(passes(command(0), command(1), entries))
        self.assertFalse(passes(command(0), command(2), entries))
        self.assertFalse(passes(command(0), {"call": "temporal get", "hangs": True}, entries))

    def test_meridian_only_call_must_have_its_expected_code(self) -> None:
        expected = {"expected": "UNIMPLEMENTED"}
        for step, is_right in [
            (answer(), True),
            (error("INTERNAL"), False),
            (error("UNIMPLEMENTED") | expected, True),
            (error("INTERNAL") | expected, False),
            (answer() | expected, False),
        ]:
            with self.subTest(step):
                self.assertEqual(not compare_case("newer_case", [], [step], []).failures, is_right)


class Runs(unittest.TestCase):
    def test_incomplete_case_fails(self) -> None:
        stopped = {"stopped": "TimeoutError"}
        for temporal, meridian in [
            ([stopped], [stopped]),
            ([], []),
            ([answer()], []),
            ([answer()], [answer(), answer()]),
            ([answer(), answer()], [answer()]),
            ([answer()], [answer() | {"call": "Put"}]),
        ]:
            with self.subTest(temporal=temporal, meridian=meridian):
                self.assertTrue(compare_case("case", temporal, meridian, entry(".*$", "free_text = true")).failures)

    def test_run_without_cases_fails(self) -> None:
        self.assertFalse(run_report({}, {}, [], whole=False)[0])

    def test_unused_entry_fails_only_a_whole_run(self) -> None:
        recording = {"case": [answer()]}
        entries = entry(r"\.limit$", "values = '2 -> 3'")
        passed, printed = run_report(recording, recording, entries)
        self.assertFalse(passed)
        self.assertIn(r"\.limit$", printed)
        self.assertTrue(run_report(recording, recording, entries, whole=False)[0])
        self.assertTrue(run_report({"case": [answer(limit=2)]}, {"case": [answer(limit=3)]}, entries)[0])

    def test_intermittent_entry_may_be_unused(self) -> None:
        recording = {"case": [answer()]}
        self.assertTrue(run_report(recording, recording, entry(r"\.limit$", "values = '2 -> 3'", "intermittent = true"))[0])

    def test_mutation_finds_an_entry_that_hides_a_failure(self) -> None:
        recording = {"case": [answer(), command(0)]}
        self.assertEqual(list(unreported_failures(recording, recording, [])), [])
        entries = entry(r"\.code$", "values = ['OK -> INTERNAL', 'OK -> EXIT_1']")
        self.assertEqual(list(unreported_failures(recording, recording, entries)), ["case Get [0]", "case temporal get [1]"])


class Parsing(unittest.TestCase):
    def test_intended_toml_is_valid(self) -> None:
        self.assertTrue(intended.load())

    def test_malformed_entry_is_named_with_its_fault(self) -> None:
        good = table("a$", "values = '1 -> 2'")
        for text, fault in [
            (table("b$"), "`values` is required"),
            (table("b$", "values = []"), "`values` is required"),
            (table("b$", "values = '1'"), "must have the form"),
            (table("b$", "values = ' -> 2'"), "must have the form"),
            (table("b$", "values = [1]"), "must have the form"),
            (table("b$", "values = '1 -> .*'"), "accepts arbitrary values"),
            (table("b$", "values = '\".+\" -> 2'"), "accepts arbitrary values"),
            (table("b$", r"values = 'absent -> \{.*\}'"), "accepts arbitrary values"),
            (table("b$", "values = '( -> 2'"), "not a regular expression"),
            (table("($", "free_text = true"), "not a regular expression"),
            (table("^case Get ", "free_text = true"), "`where` must end with"),
            (table("b$", "free_text = true", "values = '1 -> 2'"), "exclude each other"),
            (table("b$", "free_text = 'yes'"), "`free_text` has the wrong type"),
            (table("b$", "value = '1 -> 2'"), "unknown key `value`"),
            ("[[difference]]\nwhere = 'b$'\nfree_text = true", "`reason` is required"),
            ("[[difference]]\nreason = 'why'\nfree_text = true", "`where` is required"),
        ]:
            with self.subTest(text), self.assertRaisesRegex(MalformedEntry, f"entry 2 .*{fault}"):
                intended.parse(good + text)

    def test_malformed_file_is_rejected(self) -> None:
        for text, fault in [
            ("[[difference", "not valid TOML"),
            ("[[differences]]", "may contain only"),
            ("[difference]", "may contain only"),
            (table("a$", "free_text = true") * 11, "the limit is 10"),
        ]:
            with self.subTest(text), self.assertRaisesRegex(MalformedEntry, fault):
                intended.parse(text)
