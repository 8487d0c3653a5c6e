"""Which runs that have passed speak for a program."""

import ast
from pathlib import Path

import pytest

from reprise.harness.checkers.signature import Cause
from reprise.harness.checkers.stored_traits import as_stored
from reprise.harness.checkers.traits import Tick, Traits
from reprise.harness.records.fix_evidence import NO_FAULTS, NO_RULE, missing_evidence
from reprise.harness.run_result import RunResult

ROOT = Path(__file__).parents[3]
TICKS = tuple(
    Tick(rule, f"{{{rule}:call}}", invariant=rule, counter=rule) for rule in ("paid", "listed")
)
SHOP = {"shop": {"traits": as_stored(Traits(ticks=TICKS))}}
FACTS = {"paid": 3, "listed": 9, "faults_struck": {"kill": 1}, "disk_crashes": 1}


def run(facts, checkers=SHOP) -> RunResult:
    return RunResult.from_json({"facts": facts, "checkers": checkers})


def lack(*, exact=True, **changes):
    return missing_evidence(
        Cause("shop", "paid"), run(FACTS), FACTS | changes, (), has_exact_faults=exact
    )


def test_only_the_rule_of_the_cause_must_be_evaluated() -> None:
    """Another rule of the same promise neither helps nor hinders."""
    assert lack(listed=0) is None
    assert lack(paid=0) == NO_RULE


def test_exact_faults_need_their_crash_point_and_random_ones_their_kind() -> None:
    """A kill that missed its crash point does not repeat the failure."""
    assert lack(disk_crashes=0) == NO_FAULTS
    assert lack(disk_crashes=0, exact=False) is None
    assert lack(faults_struck={"pause": 1}, exact=False) == NO_FAULTS


def test_a_removed_checker_and_an_assertion_that_was_not_reached_prove_nothing() -> None:
    """Neither has a tick of its own."""
    failed = run({"assertions_reached": {"sorted": 1}}, {"mine": {"user_defined": True}})
    facts = {"assertions_reached": {"sorted": 0, "other": 1}}
    for cause in (Cause("mine", "violation"), Cause("assertions", "sorted")):
        assert missing_evidence(cause, failed, facts, (), has_exact_faults=True) == NO_RULE
        assert (
            missing_evidence(cause, failed, failed.facts, ["mine"], has_exact_faults=True) is None
        )


def test_the_counter_of_a_tick_decides_and_not_its_text() -> None:
    """A tick can be worded anew without a change of what proves a fix."""
    tick = Tick("paid", "{listed} listed, {paid} paid", invariant="paid", counter="paid")
    failed = run(FACTS, {"shop": {"traits": as_stored(Traits(ticks=(tick,)))}})

    def lack_without(fact):
        facts = FACTS | {fact: 0}
        return missing_evidence(Cause("shop", "paid"), failed, facts, (), has_exact_faults=True)

    assert (lack_without("listed"), lack_without("paid")) == (None, NO_RULE)


@pytest.mark.slow
def test_each_tick_names_its_counter() -> None:
    """Without one, a run that never reached the check would prove a fix."""
    sources = [
        path for top in ("commands", "harness", "workloads") for path in (ROOT / top).rglob("*.py")
    ]
    ticks = [
        node
        for text in map(Path.read_text, sources)
        if "Tick(" in text
        for node in ast.walk(ast.parse(text))
        if isinstance(node, ast.Call) and getattr(node.func, "id", "") == "Tick"
    ]
    unnamed = [tick for tick in ticks if "counter" not in [word.arg for word in tick.keywords]]

    assert ticks
    assert [*map(ast.unparse, unnamed)] == []
