"""Invariants have names in checkers, docs and pages, and codes in stored results."""

from __future__ import annotations

import re
import tarfile
from pathlib import Path

import pytest

from reprise.cluster.worlds.linux.archives import unpack
from reprise.harness.checkers.evidence import finding
from reprise.harness.checkers.finding_order import summary
from reprise.harness.checkers.invariant_names import NAMES
from reprise.harness.checkers.signature import Cause
from reprise.harness.migration.causes import signature_from_text
from reprise.harness.records.cause_groups import cause_of
from reprise.harness.records.failure_cause import main_cause
from reprise.harness.run_result import RunResult
from reprise.harness.store import Store
from reprise.reports.loading import write_report

ROOT = Path(__file__).parents[3]


def test_the_docs_list_every_invariant_with_its_code_and_a_rule() -> None:
    """The table in the docs and the table in the code have the same rows."""
    text = (ROOT / "docs/reference-cluster.md").read_text().partition("## Invariants")[2]

    assert re.findall(r"(?m)^\| (\w+) \| `(.+?)` \| .+ \|$", text) == list(NAMES.items())


def test_checkers_report_invariants_by_name() -> None:
    """No checker has a code of its own, so every code comes from the table; each row is in use."""
    files = [*ROOT.glob("harness/check*/**/*.py"), *ROOT.glob("workloads/**/*.py")]
    source = "".join(path.read_text() for path in files if path.name != "invariant_names.py")

    assert re.findall(r'"[IL]\d+"', source) == []
    assert [name for name in NAMES.values() if f'"{name}"' not in source] == []


@pytest.mark.parametrize("given", ["replay-changes-nothing", "I1"])
def test_a_finding_is_stored_by_code_and_shown_by_name(given: str) -> None:
    """Name and code make the same finding, whose cause is stored with the code."""
    found = finding("registry", given, "halted", crash_point="reg.after_set")
    results = RunResult.from_json(
        {"valid": False, "checkers": {"registry": {"valid": False, "evidence": [found]}}}
    )

    assert cause_of(results) == "registry: I1, after reg.after_set"
    assert main_cause(results).words == (
        "registry: replay-changes-nothing, after a fault at "
        "the point where the row of a registration is durable (reg.after_set)"
    )


@pytest.mark.parametrize("cause", ["isolation: G1c", "raft: log matching", "set, stimuli: unknown"])
def test_a_cause_without_a_code_is_shown_as_it_is(cause: str) -> None:
    """Only codes are replaced."""
    assert Cause(**signature_from_text(cause)).words == cause


def test_a_durable_write_is_shown_in_words_and_values_are_left_alone() -> None:
    """The text of a finding keeps a client's value that looks like a code."""
    claim = summary({"what": "n1 reported entry 4 as durable (D1), but"})

    assert claim == "n1 reported entry 4 as durable (the registry row), but"
    assert summary({"what": "There D1 must be durable"}) == "There the registry row must be durable"
    assert summary({"what": "key D1: I1"}) == "key D1: I1"


@pytest.mark.slow
def test_the_page_of_a_run_of_the_first_release_shows_names(tmp_path: Path) -> None:
    """The stored code appears as its name, and not as itself."""
    with tarfile.open(ROOT / "tests/compat/store_1.tar.gz") as archive:
        unpack(archive, tmp_path)
    run = next(run for run in Store(tmp_path / "store").runs() if run.test_name == "registry")
    code = main_cause(run.read_results()).anomaly

    write_report(run)

    page = run.report.read_text()
    assert NAMES[code] in page
    assert not re.search(rf"[ >]{code}\b", page)
