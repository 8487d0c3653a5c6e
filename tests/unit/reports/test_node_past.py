"""A finding about a node says what was last done to it, and what it said last."""

import pytest

from reprise.cluster.trace import Fault, Started, Stopped, VersionStarted
from reprise.cluster.worlds.log_times import LogTimes
from reprise.harness.checkers.checker import Run
from reprise.harness.checkers.evidence import finding
from reprise.harness.checkers.run.recovery import longer_wait
from reprise.harness.checkers.run.unexpected_exits import UnexpectedExits
from reprise.reports.findings import FindingContext, cards
from reprise.reports.node_log import NodeLog

SECOND = 1_000_000_000
NOTHING = dict.fromkeys(
    ("have", "snapshot_index", "last_index", "commit", "row_horizon", "torn_bytes"), 0
)
TRACE = [
    Fault(at_ns=1 * SECOND, node="n3", incarnation=0, action="remove", target="n3"),
    Fault(at_ns=2 * SECOND, node="n1", incarnation=0, action="pause", target="n1"),
    Stopped(at_ns=3 * SECOND, node="n3", incarnation=1, cause="kill", exit_code=-9),
    Fault(at_ns=4 * SECOND, node="n3", incarnation=0, action="add", target="n3"),
    Started(at_ns=5 * SECOND, node="n3", incarnation=2, restored=False, **NOTHING),
]


def card_for(tmp_path, said):
    """Return the card of a wait from 5 s to 15 s; `said` has the lines of n3 by their second."""
    lines = [f"{line}\n".encode() for line in said.values()]
    (tmp_path / "log").write_bytes(b"".join(lines))
    offsets = [sum(map(len, lines[:count])) for count in range(len(lines))]
    times = LogTimes(sum(map(len, lines)), offsets, [at * SECOND for at in said])
    about = {"node": "n3", "time_ns": 15 * SECOND, "advice": longer_wait()}
    found = finding("rejoin", "cluster-recovers", "n3 does not serve again", **about)
    logs = [NodeLog("n3", tmp_path / "log", times)]
    return cards([found], FindingContext(history=[], trace=TRACE, system=True, logs=logs))[0]


def test_the_last_faults_and_the_last_line_of_that_node_are_told(tmp_path):
    """The pause of another node is not among them."""
    past = card_for(tmp_path, {0: "ready", 6: "restoring mvcc store..."}).past

    assert past.done == (
        "n3: removal of a member at 1.00 s, kill at 3.00 s, addition of a member at 4.00 s; "
        "started at 5.00 s"
    )
    assert past.last_message == 'n3 at 6.00 s: "restoring mvcc store...", and then nothing for 9 s'


def test_a_downgrade_is_told_and_not_the_kill_before_it():
    """The node exits at its first start with the old version."""
    of_n3 = {"node": "n3", "incarnation": 3}
    trace = [
        *TRACE,
        VersionStarted(at_ns=5 * SECOND, node="n3", incarnation=2, version="2.0"),
        Fault(at_ns=6 * SECOND, node="n3", incarnation=0, action="clean-stop", target="n3"),
        Started(at_ns=7 * SECOND, restored=False, **of_n3, **NOTHING),
        VersionStarted(at_ns=7 * SECOND, version="1.0", **of_n3),
        Stopped(at_ns=7 * SECOND + 1, cause="error", exit_code=1, message="bad format", **of_n3),
    ]
    run = Run(history=[], trace=trace, nodes=("n3",), options={}, final_state=None)

    [card] = cards(UnexpectedExits().check(run).evidence, FindingContext(history=[], trace=trace))

    assert card.what == "n3 ended with exit code 1, after a clean stop: bad format"
    assert card.past.done.endswith("; started at 7.00 s; its version went from 2.0 to 1.0")


def test_a_line_of_an_earlier_start_is_not_its_last_word(tmp_path):
    """It would suggest that the node is ready."""
    assert (
        card_for(tmp_path, {0: "ready"}).past.last_message
        == "n3 has logged nothing since its start"
    )


@pytest.mark.parametrize(
    ("said", "is_advised"),
    [
        ({6: "restoring mvcc store..."}, False),
        ({6: "starting", 7: "this node was removed from the cluster"}, False),
        ({at: f"starting an election at term {at}" for at in range(6, 15)}, False),
        ({6: "starting", 14: "cannot reach the leader"}, False),
        ({at: f"replayed {at} of 90 segments" for at in range(6, 15)}, True),
        ({6: "reading the log", 13: "building the index"}, True),
    ],
)
def test_a_longer_timeout_is_advised_only_while_the_node_gets_on(tmp_path, said, is_advised):
    """Neither silence, nor an error, nor one line with ever new numbers is progress."""
    card = card_for(tmp_path, said)

    assert ("raise recovery_timeout_s" in " ".join(card.sentences)) == is_advised
    assert bool(card.past.advice) == is_advised
