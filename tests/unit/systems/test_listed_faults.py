"""A fault of the list is one value, and nothing that it needs can be left out or misspelt."""

import re
from dataclasses import fields, replace
from pathlib import Path

import pytest

from reprise.harness.checkers.run.episode_effects import ExpectedEffect, counted
from reprise.nemesis.episodes import listed_faults
from reprise.nemesis.episodes.planned_faults import FaultTemplate


@pytest.mark.parametrize("part", ["name", "applies", "needs", "steps", "effect"])
def test_no_part_of_a_fault_can_be_left_out(part):
    """Without its effect it would always count as struck."""
    parts = {
        field.name: getattr(listed_faults.KILL, field.name)
        for field in fields(FaultTemplate)
        if field.name != part
    }

    with pytest.raises(TypeError, match=part):
        FaultTemplate(**parts)


@pytest.mark.parametrize(
    "make",
    [
        ExpectedEffect,
        lambda: ExpectedEffect("kil"),
        lambda: counted("snapshot installed"),
        lambda: replace(listed_faults.KILL, needs=("kil",)),
    ],
)
def test_a_misspelt_fact_is_an_error(make):
    """It would count as zero."""
    with pytest.raises(ValueError, match=r"effect needs|do not count|no verb"):
        make()


@pytest.mark.slow
def test_each_fact_in_the_text_of_a_tick_is_written_somewhere_else():
    """A misspelt one would count as zero, and silently remove a doubt."""
    root = Path(listed_faults.__file__).parents[2]
    files = [*root.glob("harness/**/*.py"), *root.glob("workloads/**/*.py")]
    sources = [path.read_text() for path in files]
    of_ticks = "".join(text for text in sources if "Tick(" in text)

    texts = re.findall(r'(?<=[ (])"[^"\n]*"', of_ticks)
    facts = {fact for text in texts for fact in re.findall(r"\{(\w+_\w+)[:}]", text)}

    assert len(facts) > 30
    # The first is always zero on purpose, and the second gets its prefix when it is stored.
    apart = {"rollbacks_demanded", "isolation_models"}
    elsewhere = re.sub(r'counter="\w+"', "", "".join(sources))  # a tick's own mention of its fact
    assert facts - {*re.findall(r"(?<![{\w])\w+", elsewhere)} == apart
