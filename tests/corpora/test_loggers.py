"""Raft events are read as real loggers write them.

``loggers/lines.json`` has one story in each form of tracing, slog, logging and structlog.
``loggers/record.py`` makes it anew with these loggers.
"""

import json
from pathlib import Path

import msgspec
import pytest

from reprise.cluster.raft_events import (
    BecameLeader,
    EntriesApplied,
    EntriesCommitted,
    NodeStarted,
    SnapshotSaved,
    UnreadLine,
    VoteGiven,
)
from reprise.cluster.raft_lines import events_in, may_have_events, without_events
from reprise.commands.campaign.systems.event_verdicts import judge_events

OUTPUTS = json.loads(Path(__file__).with_name("loggers").joinpath("lines.json").read_text())[
    "outputs"
]
STORY = [
    NodeStarted(term=0, vote=None, applied=None, last_index=0),
    VoteGiven(term=1, candidate="node-2", synced=False),
    BecameLeader(term=1, by=("node-1", "node-2"), voters=("node-1", "node-2", "node-3")),
    EntriesCommitted(index=0, term=1, by=("1", "2"), voters=("1", "2", "3")),
    EntriesApplied(index=0, hash=str(2**64 - 1), state="12e4"),
    SnapshotSaved(index=0, state="007", group="a b"),
]


def as_compared(event):
    """Return `event` with names and hashes as text, as the rules take them."""
    if isinstance(event, EntriesCommitted):
        by, voters = (tuple(map(str, names)) for names in (event.by, event.voters))
        return msgspec.structs.replace(event, by=by, voters=voters)
    if isinstance(event, EntriesApplied):
        return msgspec.structs.replace(event, hash=str(event.hash))
    return event


@pytest.mark.parametrize("form", OUTPUTS)
def test_each_form_of_each_logger_gives_the_same_events(form):
    """No field of a span, of an outer group or of the message gets into them."""
    started, role, *others = (event for _, event in events_in("\n".join(OUTPUTS[form]).encode()))

    assert [*map(as_compared, [started, *others])] == STORY
    assert (type(role), role.is_doubtful) == (UnreadLine, True)


def test_the_lint_finds_no_problem_in_any_form():
    """The line with the role is none."""
    for form, lines in OUTPUTS.items():
        log = "\n".join(lines).encode()
        found = judge_events([(log, events_in(log))])

        assert (len(found.seen), found.problems) == (len(STORY), []), form
        assert not any("`applied` in `started`" in advice for advice in found.advice), form


def test_the_events_of_each_form_are_noticed_and_kept_from_people():
    """Only the line with the role is for them."""
    for form, lines in OUTPUTS.items():
        noticed = [line for line in lines if may_have_events(line.encode())]
        shown = without_events("\n".join(noticed))

        assert len(noticed) == len(STORY) + 1, form
        assert "follower" in shown, form
        assert "\n" not in shown, form
