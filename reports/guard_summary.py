"""The result of ``reprise guard``: for the terminal, as Markdown, and as JUnit XML."""

from __future__ import annotations

import re
from pathlib import Path
from typing import Final
from xml.etree.ElementTree import Element, SubElement

import msgspec

from reprise.cluster.atomic_files import write_atomically
from reprise.harness.history.shown import printable
from reprise.harness.records.guard import GRADE_OF, Check, GuardResult
from reprise.reports.bisection_text import cure_lines
from reprise.reports.night_junit import junit_suite, junit_text
from reprise.reports.wording import counted

SUMMARY: Final = "summary.md"
_MARKUP: Final = re.compile(r"[\\`*_\[\]<>|&~@$#]")
_JUNIT_TAGS: Final = {"error": "error", "failed": "failure", "unknown": "failure"}


def write_guard_files(result: GuardResult, folder: Path) -> None:
    """Write the summary, JUnit and JSON."""
    write_atomically(folder / SUMMARY, render_markdown(result).encode())
    write_atomically(folder / "junit.xml", render_junit(result).encode())
    write_atomically(folder / "results.json", msgspec.json.format(msgspec.json.encode(result)))


def guard_lines(result: GuardResult) -> list[str]:
    """Return the lines for the terminal."""
    lines = [_headline(result)]
    for check in result.checks:
        state = check.state.upper() if _needs_attention(check) else check.state
        lines.append(f"  {state:<11}  {_label(check)}")
        lines += [f"{'':<15}{line}" for line in _details(check)]
    return [*map(printable, lines), printable(f"  {_compared(result)}")]


def render_markdown(result: GuardResult) -> str:
    """Return the summary. The texts of the program under test never count as markup."""
    lines = [f"## {_plain(_headline(result))}", "", _plain(_compared(result)), ""]
    for check in filter(_needs_attention, result.checks):
        details = "\n".join(_details(check))
        fence = "`" * max([3, *(len(run) + 1 for run in re.findall("`+", details))])
        lines += [f"### {check.state.capitalize()}: {_plain(_label(check))}", ""]
        lines += [f"{fence}text", details, fence, ""]
    if others := [check for check in result.checks if not _needs_attention(check)]:
        lines += ["| Bug or entry | Result | Details |", "| --- | --- | --- |"]
        lines += [
            f"| {_plain(_label(check))} | {check.state} | {_plain(check.words)} |"
            for check in others
        ]
    return printable("\n".join([*lines, ""]))


def render_junit(result: GuardResult) -> str:
    """Return a test case for each check. An unknown one fails, and a bug of the base is skipped."""
    cases = []
    for check in result.checks:
        group = f"{result.plan}.guard.{check.kind}"
        case = Element("testcase", classname=group, name=_label(check), time="0")
        grade, details = GRADE_OF[check.state], "\n".join(_details(check))
        message = f"{check.state}: {check.words}".partition("\n")[0]
        if grade in _JUNIT_TAGS:
            SubElement(case, _JUNIT_TAGS[grade], type=check.state, message=message).text = details
        elif grade == "skipped":
            SubElement(case, "skipped", message=message)
        else:
            SubElement(case, "system-out").text = details
        cases.append(case)
    return junit_text([junit_suite(f"{result.plan}.guard", cases, f"{result.wall_s:.3f}")])


def _headline(result: GuardResult) -> str:
    guilty = [check.name for check in result.checks if GRADE_OF[check.state] == "failed"]
    reasons = {
        "error": "the change could not be tested",
        "failed": f"the change brings {counted(len(guilty), 'bug')} ({', '.join(guilty)})",
        "unknown": "the change could not be judged",
        "passed": "no failure that the base does not have",
    }
    return f"{result.grade.upper()}: {reasons[result.grade]}"


def _compared(result: GuardResult) -> str:
    base = result.base
    return f"{result.plan}: {result.head.words} against its base {base.words} {base.subject}"


def _needs_attention(check: Check) -> bool:
    return GRADE_OF[check.state] in _JUNIT_TAGS


def _label(check: Check) -> str:
    return f"{check.name}: {check.title}" if check.title else check.name


def _details(check: Check) -> list[str]:
    hunks = cure_lines(check.cure, with_code=True, whole="change") if check.cure else []
    return [*check.words.splitlines(), *hunks, *filter(None, [check.command])]


def _plain(text: str) -> str:
    return _MARKUP.sub(r"\\\g<0>", " ".join(text.split()))
