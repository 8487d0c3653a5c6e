"""The Raft logs on the page of a run hold what the trace proves."""

import pytest
from log_traces import appended, applied, event, kill_and_replay, started

from reprise.cluster.trace import Event, FalseClaim, Fault, Halted, Installed, Stopped, Truncated
from reprise.reports.catalogue import raft_logs
from reprise.reports.reference.replica_logs import LogState, Phase, kept_states, replica_logs


def state_after(*trace: Event) -> LogState:
    return replica_logs(trace)["n1", 0].states[-1]


def marks(state: LogState) -> tuple[int, ...]:
    return state.snapshot, state.applied, state.committed, state.durable, state.last


def test_a_rebuilt_store_replays_from_its_snapshot() -> None:
    """The applied index on disk does not count then, and a first apply is no replay."""
    log = replica_logs(kill_and_replay())["n1", 0]
    by_ms = {state.at_us // 1000: state for state in log.states}

    assert (by_ms[300].phase, marks(by_ms[300])) == (Phase.DOWN, (2, 4, 5, 6, 7))
    assert (by_ms[400].phase, marks(by_ms[400])) == (Phase.RUNNING, (2, 2, 5, 6, 6))
    assert [process.replayed for process in log.processes] == [[], [(3, 4)]]


@pytest.mark.parametrize(
    ("change", "last", "terms"),
    [
        (event(Truncated, 3, first=3, last=6, old_term=1, new_term=3, sender="n2"), 2, ((1, 1),)),
        (appended(3, 3, 3, term=3, durable=False), 3, ((1, 1), (3, 3))),
    ],
)
def test_a_conflict_removes_all_later_entries(change: Event, last: int, terms: tuple) -> None:
    """What takes their place is not durable because they were."""
    state = state_after(started(0), appended(1, 1, 4), appended(2, 5, 6, term=2), change)

    assert (state.durable, state.last, state.terms) == (2, last, terms)


def test_an_installed_snapshot_replaces_the_whole_log() -> None:
    """Entries after its index are gone too."""
    state = state_after(started(0), appended(1, 1, 9), event(Installed, 2, index=5, state_hash=0))

    assert (marks(state), state.terms) == ((5, 5, 5, 5, 5), ())


def test_a_false_claim_makes_nothing_durable() -> None:
    """The next real fsync does."""
    claim = event(FalseClaim, 1, durable_id="D5", path="g0/wal", missing="bytes 0 to 9", index=0)
    trace = [started(0), claim, appended(1, 1, 2)]

    assert state_after(*trace).durable == 0
    assert state_after(*trace, appended(2, 3, 3)).durable == 3


def test_a_new_disk_has_no_known_log_and_replays_nothing() -> None:
    """The trace calls each index a replay that the node has ever applied."""
    wiped = [*kill_and_replay(), event(Fault, 500, action="disk-wipe", target="n1")]
    log = replica_logs([*wiped, started(600), applied(601, 1, replay=True)])["n1", 0]

    assert marks(state_after(*wiped)) == (0, 0, 0, 0, 0)
    assert log.processes[-1].replayed == []


def test_one_group_halts_and_the_other_goes_down_with_the_process() -> None:
    """Each has its own entries, and the refused one is not applied."""
    trace = [
        started(0),
        started(0, group=1),
        appended(1, 1, 3),
        applied(2, 1, decision="halt"),
        event(Halted, 2, index=1, opcode=0, error_class="", message=""),
        event(Stopped, 3, cause="halt", exit_code=78),
    ]
    halted, other = (log.states[-1] for log in replica_logs(trace).values())

    assert (halted.phase, halted.applied, halted.last) == (Phase.HALTED, 0, 3)
    assert (other.phase, other.last) == (Phase.DOWN, 0)


def test_a_long_log_keeps_the_states_around_the_story_and_the_starts() -> None:
    """It has a sample of the others."""
    states = [LogState(at_us=10 * number, process=number // 777) for number in range(1000)]

    kept = kept_states(states, [3335], limit=40)

    assert len(kept) == 40
    assert {0, 332, 333, 334, 500, 776, 777, 778, 999} <= {*kept}


def test_another_system_has_no_raft_logs() -> None:
    """Its trace has starts, but no entries."""
    assert raft_logs([started(0)], []) is None
