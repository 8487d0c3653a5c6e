"""What a result says that it proved: only what was exercised, with sums that can be checked."""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any

import pytest
from named_checkers import with_traits

from reprise.commands.campaign.reference.simulation import simulate
from reprise.commands.cli.output import finding_lines, guarantee_lines, print_worlds
from reprise.commands.cli.wrapping import WIDTH
from reprise.harness.checkers.checker import check_safely
from reprise.harness.checkers.evidence import EVIDENCE_MAX
from reprise.harness.run_result import RunResult, Summary
from reprise.harness.scenario import Scenario
from reprise.reports.accounts import happened_phrase
from reprise.reports.fault_counts import faults_phrase
from reprise.reports.guarantees import guarantees
from reprise.workloads.catalogue import ON_REFERENCE


def registry(*, valid: Any = True, **facts: Any) -> Summary:
    """A run of the registry with these facts."""
    checkers = with_traits({"registry": {"valid": valid}, "durability": {"valid": True}})
    about = {"workload": "registry", "report": "report.html", "command": "./reprise"}
    return Summary.from_json({"valid": valid, "checkers": checkers, "facts": facts, **about})


def test_the_evidence_of_several_results_is_summed() -> None:
    """What none of them exercised has no tick, and one that is unknown adds nothing."""
    lines = guarantee_lines(
        [
            registry(replayed_noops=3000, acked_sync_writes=7, faults_struck={"kill": 1}),
            registry(replayed_noops=344, faults_struck={"power": 2}),
            registry(valid="unknown", rollbacks_halted=9),
        ]
    )

    assert [" ".join(line.split()) for line in lines] == [
        "✓ replays of an equal epoch changed nothing 3,344, older epochs included",
        "– rollbacks halted the replica not exercised",
        "✓ synced writes survived 7, through 1 kill and 2 power losses",
    ]


def test_nothing_is_proved_beside_a_failure() -> None:
    """Not even by the runs that passed."""
    assert guarantees([registry(replayed_noops=1), registry(valid=False)]) == []


@pytest.mark.slow
@pytest.mark.parametrize("workload", ON_REFERENCE)
def test_every_workload_has_a_guarantee_of_its_own(workload: str) -> None:
    """Its evidence names a fact that its checker reports."""
    scenario = Scenario(workload=workload, nodes=3, time_limit_s=1.5, rate=40.0, seed=1)
    own = guarantees([simulate(scenario).results.replace(valid=True)])[:-1]

    assert workload == "registry" or own[0].evidence
    assert own


def test_a_checker_of_a_user_has_a_line_with_its_numbers() -> None:
    """Its name stands for its guarantee."""
    checker = {"valid": True, "user_defined": True, "facts": {"ids_seen": 1234}}
    run = RunResult.from_json(
        {"valid": True, "checkers": {"ids": checker}, "facts": checker["facts"]}
    )

    assert guarantees([run]) == [("ids found no violation", "1,234 ids seen")]


def test_faults_are_counted_by_kind() -> None:
    """One that has no words of its own is named as the world names it."""
    faults = {"pause": 1, "kill": 2, "bit-rot": 2}

    assert faults_phrase([registry(faults_struck=faults)]) == "2 kills, 1 pause, 2 × bit-rot"
    assert faults_phrase([registry()]) == "no faults"


def test_the_faults_of_a_named_nemesis_are_counted_once() -> None:
    """It stands by its own name only if nothing else tells what it did."""
    assert (
        faults_phrase([registry(faults_struck={"kill": 1}, named_faults={"kill": 1})]) == "1 kill"
    )
    assert faults_phrase([registry(named_faults={"mine": 2})]) == "2 × mine"


@pytest.mark.parametrize(
    ("second", "first_line"),
    [
        ([registry()], "VALID  registry: 100 simulated seeds, then 3 real processes"),
        ([registry(valid=False)], "INVALID  registry on "),
        ([], "UNKNOWN  registry: stopped early; passed only with 100 simulated seeds"),
    ],
)
def test_worlds_are_valid_only_together(
    second: list[Summary], first_line: str, capsys: pytest.CaptureFixture[str]
) -> None:
    """A world that failed comes first; one that never ended is no pass."""
    print_worlds([registry(), *second], ["100 simulated seeds", "3 real processes"])
    lines = capsys.readouterr().out.splitlines()

    assert lines[0].startswith(first_line)
    assert not any(line.startswith("VALID") for line in lines[1:])


@pytest.mark.parametrize("valid", [False, "unknown"])
def test_a_failed_job_counts_the_findings_of_its_other_parts(valid, capsys) -> None:
    """It also quotes the first of them."""
    evidence = [{"checker": "set", "what": f"element {element} is missing"} for element in (7, 8)]
    other = registry(valid=valid).replace(evidence=evidence)

    print_worlds([registry(valid=False), other], ["100 simulated seeds", "3 real processes"])

    also = "  also:      3 real processes, 2 findings: element 7 is missing"
    assert [line for line in capsys.readouterr().out.splitlines() if "also:" in line] == [also]


@pytest.mark.parametrize("count", [EVIDENCE_MAX - 1, EVIDENCE_MAX])
def test_a_finding_is_wrapped_and_names_the_limit_that_it_reached(count: int) -> None:
    """Findings about one entry count one by one, as on the page."""
    found = {"invariant": "lost", "index": 1, "what": "an element was lost " * 9}
    checkers = {"set": {"valid": False, "evidence": [found] * count}}
    lines = finding_lines(RunResult.from_json({"valid": False, "checkers": checkers}))
    text = " ".join(" ".join(lines).split())

    assert max(map(len, lines)) <= WIDTH
    assert f"and {count - 1} more like it" in text
    assert ("keeps at most 100 findings" in text) is (count == EVIDENCE_MAX)


def test_what_happened_once_is_in_the_singular() -> None:
    """Only the noun that is counted changes."""
    happened = {"power losses": 1, "crashes in recovery": 1, "calls of compress": 1, "restarts": 2}

    assert happened_phrase(happened) == (
        "1 power loss, 1 crash in recovery, 1 call of compress, 2 restarts"
    )


def test_stored_terms_are_shown_in_plain_words() -> None:
    """The keys of ``happened`` are for programs."""
    assert happened_phrase({"crashes at learned steps": 2, "messages awaited in vain": 1}) == (
        "2 crashes at a file operation or log line, "
        "1 crash skipped because the chosen message did not come"
    )


def test_a_checker_that_crashed_is_named_beside_one_that_failed():
    """Its author would otherwise believe that it had found nothing."""
    crashed = check_safely(SimpleNamespace(name="mine", check=lambda _: 1 / 0), None)
    checkers = {
        "set": {"valid": False, "evidence": [{"checker": "set", "what": "7 was lost"}]},
        "mine": {"valid": crashed.valid, "evidence": crashed.evidence},
    }

    first, second, *_ = finding_lines(RunResult.from_json({"valid": False, "checkers": checkers}))

    assert first == "  ! set: 7 was lost"
    assert second.startswith("  ! mine: the checker itself failed")
