"""A nightly run as JUnit XML, for servers of continuous integration.

The first suite has a test case for each entry of the plan. An entry with the wrong or an unknown
verdict is a failure, and one that could not be carried out is an error. The second suite has a test
case for each cause of a failure.
"""

import re
from xml.etree.ElementTree import Element, SubElement, tostring

from reprise.harness.history.shown import printable
from reprise.harness.records.night_progress import RunLine
from reprise.reports.night_bug_rows import bug_lines
from reprise.reports.night_cause_rows import cause_lines
from reprise.reports.night_summary import NightRow, NightView, folder_in_store, verdict_of
from reprise.reports.verdicts import portable_command

_NOT_IN_XML = re.compile("[^\t\n -\ud7ff\ue000-\ufffd]")
_COUNTED_TAGS = {"failures": "failure", "errors": "error", "skipped": "skipped"}


def render_junit(view: NightView) -> str:
    """Return the XML of a night."""
    seconds = f"{sum(row.wall_s for row in view.rows):.3f}"
    suites = [junit_suite(view.name, [_entry_case(view, row) for row in view.rows], seconds)]
    if view.causes:
        suites.append(junit_suite(f"{view.name}.causes", _cause_cases(view), "0"))
    return junit_text(suites)


def junit_text(suites: list[Element]) -> str:
    """Return the file with these `suites`."""
    root = Element("testsuites")
    root.extend(suites)
    text = _NOT_IN_XML.sub("", tostring(root, encoding="unicode"))
    return printable(f'<?xml version="1.0" encoding="UTF-8"?>\n{text}\n')


def junit_suite(name: str, cases: list[Element], seconds: str) -> Element:
    """Return a suite that counts its `cases`."""
    counts = {
        attribute: str(sum(case.find(tag) is not None for case in cases))
        for attribute, tag in _COUNTED_TAGS.items()
    }
    suite = Element("testsuite", {"name": name, "tests": str(len(cases)), **counts}, time=seconds)
    suite.extend(cases)
    return suite


def _entry_case(view: NightView, row: NightRow) -> Element:
    group, seconds = f"{view.name}.{row.kind}", f"{row.wall_s:.3f}"
    case = Element("testcase", classname=group, name=row.name, time=seconds)
    message, details = row.words.splitlines()[0], "\n".join([row.words, *map(_run_line, row.runs)])
    match row.grade:
        case "error":
            SubElement(case, "error", message=message).text = details
        case "failed" | "unknown":
            kind = "verdict" if row.grade == "failed" else "unknown"
            SubElement(case, "failure", type=kind, message=message).text = details
        case "unfinished" | "skipped":
            SubElement(case, "skipped", message=message)
        case "passed":
            SubElement(case, "system-out").text = details
    return case


def _run_line(run: RunLine) -> str:
    where = "crash states" if run.explored else f"{run.world}, seed {run.seed}"
    command = portable_command(run.command)
    return f"{verdict_of(run)} on {where}: {folder_in_store(run)} (reproduce: {command})"


def _cause_cases(view: NightView) -> list[Element]:
    """A cause fails if it fails the night, passes if it is fixed, and is skipped otherwise."""
    cases, bugs = [], {bug.name: bug for bug in view.bugs}
    for cause in view.causes:
        group = f"{view.name}.causes.{cause.entry}"
        case = Element("testcase", classname=group, name=cause.signature, time="0")
        row = [line.strip() for line in bug_lines(bugs[cause.bug])]
        message, details = f"{cause.state}: {cause.what}", "\n".join([*row, *cause_lines(cause)])
        if cause.fails_night:
            SubElement(case, "failure", type=cause.state, message=message).text = details
        else:
            if cause.state != "fixed":
                SubElement(case, "skipped", message=message)
            SubElement(case, "system-out").text = details
        cases.append(case)
    return cases
