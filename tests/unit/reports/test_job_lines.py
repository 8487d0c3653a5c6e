"""A failed job ticks only what its checkers can still vouch for."""

import re
from pathlib import Path

import pytest
from msgspec.structs import replace

from reprise.commands.campaign.judge.run_record import RunRecord
from reprise.commands.campaign.search.accounts import violations_of
from reprise.harness.checkers.reference.durability.acknowledged import Durability
from reprise.harness.checkers.reference.registry.checker import RegistryModel
from reprise.harness.checkers.run.node_agreement import AGREED, REPLAYS
from reprise.harness.checkers.run.restores import RESTORED
from reprise.harness.checkers.run.synced_writes import SURVIVED, SyncedWrites
from reprise.harness.checkers.signature import Cause
from reprise.harness.checkers.stored_traits import as_stored
from reprise.harness.records.finding_summaries import finding_summaries
from reprise.harness.run_result import Summary
from reprise.reports.failure_words import failure_of
from reprise.reports.guarantee_status import GuaranteeBreach, finding_of, link_to_run, standing_of
from reprise.reports.job_lines import job_guarantees, job_standing

ROOT = Path(__file__).parents[3]
FACTS = {
    "replayed_equal_epochs": 1,
    "replayed_older_epochs": 1,
    "rollbacks_by_kind": {"at-once": 1},
    "rollbacks_committed": 1,
    "acked_before_crash": 1,
}
NO_HALT = {"invariant": "I2", "guarantee": "rollbacks halted the replica"}


def failed(**findings):
    checkers = {
        checker.name: {"valid": True, "facts": FACTS, "traits": as_stored(checker.traits)}
        for checker in (RegistryModel, Durability)
    }
    for name, evidence in findings.items():
        checkers[name] = {**checkers.get(name, {}), "valid": False, "evidence": evidence}
    return Summary.from_json({"valid": False, "facts": FACTS, "checkers": checkers})


def marks(summary):
    """Return the marks of equal epochs, older epochs, rollbacks, synced writes and any others."""
    return "".join(line.mark for line in job_guarantees([summary], ["seeds"]))


def test_a_consequence_breaks_its_own_guarantee_and_no_other():
    """Writes are lost all the same if another bug was first."""
    wrong_state = {"invariant": "I7", "is_consequence": True}
    lost = {"invariant": "I22", "is_consequence": True}

    assert marks(failed(registry=[NO_HALT, wrong_state], durability=[lost])) == "✓✓✗✗"


def test_a_cause_beside_the_guarantees_gets_a_line_of_its_own():
    """It may have broken any of them unseen, so none keeps its tick."""
    summary = failed(raft=[{"meaning": "nodes must keep the rules of Raft"}])

    assert marks(summary) == "????✗"
    assert job_guarantees([summary], ["seeds"])[-1].words == "nodes must keep the rules of Raft"


def test_a_checker_without_a_verdict_gives_no_tick():
    """Its facts show only what it has counted."""
    summary = failed(registry=[NO_HALT])
    summary.checkers["durability"] = replace(summary.checkers["durability"], valid="unknown")

    assert marks(summary) == "✓✓✗?"


def test_a_cause_of_another_seed_breaks_its_guarantee_too():
    """A search shows only its first failure, and links the runs of further causes."""
    lost = failed(durability=[{"checker": "durability", "invariant": "I22", "what": "lost"}])
    other = RunRecord(
        7, False, "", {}, 0.0, run="store/registry/second", signs=finding_summaries(lost)
    )
    summary = failed(registry=[NO_HALT]).replace(violations=violations_of([other]))

    assert marks(summary) == "✓✓✗✗"
    links = job_standing(
        [summary], ["seeds"], lambda run: link_to_run(run, ["registry/second"])
    ).links
    assert links["synced writes survived"] == "runs/registry/second/report.html#findings"


@pytest.mark.parametrize(("guarantee", "mark"), [(SURVIVED, "✗"), ("", "?")])
def test_a_store_that_has_lost_data_gets_no_tick_for_synced_writes(guarantee, mark):
    """That line's own checker only counts. It is broken if a power loss explains the loss."""
    checkers = {
        "synced writes": {"valid": True, "traits": as_stored(SyncedWrites.traits)},
        "set": {"valid": False, "evidence": [{"invariant": "lost", "guarantee": guarantee}]},
    }
    facts = {"writes_before_power_losses": 5, "power_losses_of_majorities": 1}

    assert (
        marks(Summary.from_json({"valid": False, "facts": facts, "checkers": checkers}))[0] == mark
    )


def test_a_broken_guarantee_says_what_went_wrong():
    """The banner has no sentence of a pass, and the row keeps its place."""
    standing = job_standing([failed(registry=[NO_HALT])], ["40 seeds"], str)

    assert [*standing.failures.values()] == ["a rollback did not halt a replica (with 40 seeds)"]
    assert standing.lines[2] == (NO_HALT["guarantee"], "broken: a rollback did not halt a replica")


def test_a_cause_of_an_earlier_night_casts_no_doubt_on_valid_runs():
    """It still has a line of its own."""
    old = GuaranteeBreach(finding_of(Cause("agreement", "I6")), is_old=True)

    lines = standing_of([failed().replace(valid=True)], [old]).lines

    assert "".join(line.mark for line in lines) == "✓✓✓✓✗"


def test_each_tick_that_can_be_broken_has_words_for_that():
    """Those of this test only count, or have their words from the user."""
    sources = [file for top in ("harness", "workloads") for file in (ROOT / top).rglob("*.py")]
    words = {tick for file in sources for tick in re.findall(r'Tick\(\s*"(.*?)"', file.read_text())}
    words |= {AGREED, REPLAYS, RESTORED, SURVIVED}

    assert {word for word in words if failure_of(word, "it") == failure_of("", "it")} == {
        "a node ended on its old files",
        "dequeues without a reply can explain the rest",
        "nodes were killed between apply and snapshot",
        "rollbacks halted the node (needs on_old_disk)",
    }
