"""The checkers behind the main lines of a replicated store."""

from itertools import chain

import pytest
from msgspec.structs import replace
from store_runs import (
    NODES,
    SAME,
    SECOND,
    appended,
    call,
    compared,
    episode,
    fault,
    run_of,
    start,
    stop,
)

from reprise.commands.cli.tested_lines import MAIN_LINES, with_fewer_ticks
from reprise.harness.checkers.run.node_agreement import NodeAgreement
from reprise.harness.checkers.run.replica_outlook import complaints
from reprise.harness.checkers.run.rollbacks import Rollbacks
from reprise.harness.checkers.run.synced_writes import SyncedWrites
from reprise.harness.checkers.run.unexpected_exits import UnexpectedExits
from reprise.harness.checkers.stored_traits import as_stored
from reprise.harness.checkers.traits import Traits
from reprise.harness.history.operation import Operation
from reprise.harness.run_result import RunResult
from reprise.harness.runner.node_states import keep_changing
from reprise.reports.guarantees import guarantees


def test_a_difference_at_a_calm_is_a_finding_although_the_nodes_agree_later():
    """It names the first keys, and only what has struck that node since it last agreed."""
    odd = compared(9, (SAME, SAME, {"b": 3, "c": 4}))
    history = [episode(compared(2)), episode(odd, installers=["n3"]), episode(compared(50))]
    trace = [fault(1, "pause"), fault(3, "cut", "n1>n3 n3>n1"), stop(4, "n1"), stop(5)]

    [found] = NodeAgreement().check(run_of(history, trace)).evidence

    assert found["what"] == (
        "n3 differs from n1, n2 after a wait of 30 s, in 3 of 3 keys: "
        "'b' is 3 on n3 and 2 on n1; the next are 'c', 'a'"
    )
    assert found["circumstances"] == (
        "since it last agreed at 2.0 s, n3 has had a partition, a kill; "
        "in this episode it has installed a snapshot"
    )


def test_without_a_majority_the_finding_tells_the_past_of_both_nodes_that_it_quotes():
    """Either may be the one that is wrong."""
    history = [episode(compared(9, ({"a": 1}, {"a": 2}, {"a": 3})))]

    [found] = NodeAgreement().check(run_of(history, [stop(4, "n1")])).evidence

    assert found["circumstances"] == (
        "since the start, n2 has had no fault; since the start, n1 has had a kill"
    )


def test_nodes_that_never_come_to_rest_keep_a_search_from_passing():
    """Work in the background may hide that they have diverged, also after they once agreed."""
    moving = compared(9, ({"a": 1}, {"a": 2}, {"a": 3}), is_never_at_rest=True)

    verdict = NodeAgreement().check(run_of([episode(compared(1)), episode(moving)]))

    assert verdict.valid == "unknown"
    assert verdict.evidence[0]["blocks_pass"]
    assert "let local_state leave out" in verdict.evidence[0]["what"]


@pytest.mark.parametrize(
    ("before", "now", "is_moving"),
    [
        (({"t": 1}, {"t": 2}), ({"t": 3}, {"t": 4}), True),
        (({"t": 1}, {"t": 2}), ({"t": 1}, {"t": 4}), False),
        (({"t": 1, "a": 1}, {"t": 2}), ({"t": 3, "a": 1}, {"t": 4}), False),
        ((["a", "b"], ["b", "c"]), (["b", "a"], ["c", "b"]), False),
        ((["a", "b"], ["a"]), (["a", "b", "c"], ["a", "b"]), True),
        (([*range(900)], [*range(100)]), ([*range(900)], [*range(300)]), False),
    ],
)
def test_a_difference_that_stands_still_is_not_excused_by_what_changes(before, now, is_moving):
    """Neither a key that ticks on all nodes hides it, nor the order of a list, nor progress."""
    assert keep_changing(compared(0, before), compared(1, now)) is is_moving


def test_a_run_that_is_cut_off_in_its_last_comparison_does_not_keep_a_search_from_passing():
    """A run that has ended without that comparison does."""
    run = run_of([episode(compared(1)), Operation(f="compare")])

    assert NodeAgreement().check(replace(run, is_cut_off=True)).valid is True
    assert NodeAgreement().check(run).valid == "unknown"


def test_a_node_that_stays_silent_at_a_calm_leaves_the_run_unknown():
    """A later restart may make it answer."""
    silent = compared(1, (SAME, SAME), silent={"n3": "catching up"})

    assert (
        NodeAgreement().check(run_of([episode(silent), episode(compared(40))])).valid == "unknown"
    )


def test_empty_nodes_prove_no_agreement():
    """A `local_state` that returns nothing must not earn the line."""
    verdict = NodeAgreement().check(run_of([episode(compared(1, ({}, {}, {})))]))

    assert verdict.facts["comparisons"] == 0


def test_the_checker_of_one_store_leaves_the_comparisons_of_others_alone():
    """All stores share the episodes."""
    history = [episode(compared(1, (SAME, SAME, {})))]

    assert NodeAgreement(["db1", "db2"]).check(run_of(history)).valid is True


@pytest.mark.parametrize(
    ("crashed", "replays", "after_installs"),
    [(["n3"], 1, 1), (["n2"], 1, 0), (["n1", "n2"], 0, 0), (NODES, 0, 0)],
)
def test_a_replay_counts_only_beside_a_peer_that_has_not_crashed(crashed, replays, after_installs):
    """If all have crashed, or the last has their snapshot, all may share one mistake."""
    comparisons = compared(1), compared(3, without_install=crashed)
    history = [*appended(0), episode(*comparisons, installers=["n3"])]

    facts = NodeAgreement().check(run_of(history, [stop(2, node) for node in crashed])).facts

    assert (facts["replays_compared"], facts["replays_after_installs"]) == (replays, after_installs)


@pytest.mark.parametrize(
    ("then", "valid", "words"),
    [
        ([stop(3, cause="error", message="fatal: epoch 2 was used before")], True, ""),
        ([stop(3, cause="error", message="index out of range")], False, "n3 ended on its old disk"),
        ([fault(12, "disk-heal")], False, "n3 must refuse an older copy"),
        (
            [fault(12, "disk-heal"), stop(13, cause="error", message="used before")],
            False,
            "n3 must",
        ),
        ([stop(5)], "unknown", "n3 ran on its old disk for less than the recovery timeout"),
    ],
)
def test_to_refuse_an_old_disk_is_to_exit_in_time_with_the_message(then, valid, words):
    """A node that was killed too soon has shown nothing."""
    trace = [fault(1, "disk-old"), start(2), *then]

    verdict = Rollbacks("refuse", "used before", 10 * SECOND).check(run_of(trace=trace))

    assert verdict.valid == valid
    assert "".join(finding["what"] for finding in verdict.evidence).startswith(words)


def test_a_disk_that_is_healed_while_its_node_is_down_excuses_no_exit_of_the_next_start():
    """So a node that must catch up, or has its current disk back, cannot exit unnoticed."""
    healed = [stop(1), fault(2, "disk-old"), fault(3, "disk-heal"), start(4)]

    assert UnexpectedExits().check(run_of(trace=[*healed, stop(5, cause="error")])).valid is False


@pytest.mark.parametrize(
    ("trace", "writes"),
    [
        ([stop(2, "n1", "power"), stop(2, "n2", "power"), stop(2, "n3", "power")], 1),
        ([stop(2, "n1", "power"), start(2, "n1"), stop(2, "n2", "power")], 0),
        ([stop(2, node) for node in NODES], 0),
    ],
)
def test_a_write_is_shown_to_be_synced_only_by_a_later_power_loss_of_a_majority(trace, writes):
    """Peers would restore what a minority has lost, and a kill loses nothing."""
    history = [*call(1, "add", 1), *call(1, "add", 2, "info"), *call(3, "add", 3)]
    history += call(4, "read", [1, 2, 3])

    facts = SyncedWrites(NODES).check(run_of(history, trace)).facts

    assert (facts["writes_before_power_losses"], facts["power_losses_of_majorities"]) == (
        writes,
    ) * 2


@pytest.mark.parametrize(("reader", "writes"), [("n3", 0), ("n1", 1)])
def test_only_a_node_that_has_lost_its_power_can_show_that_a_write_was_synced(reader, writes):
    """One that has run all the time may answer from its memory, even if the others never start."""
    history = [*call(1, "add", 1), *call(4, "read", [1], node=reader)]
    trace = [stop(2, "n1", "power"), stop(2, "n2", "power"), *[start(3, "n1")] * writes]

    facts = SyncedWrites(NODES).check(run_of(history, trace)).facts

    assert facts["writes_before_power_losses"] == writes


def test_a_state_that_has_not_changed_with_the_writes_earns_no_tick():
    """No comparison of it could have failed."""
    same = {"is_unchanged": True, "without_install": ["n3"]}
    history = [*appended(1), episode(compared(2, **same)), episode(compared(9, **same))]
    verdict = NodeAgreement().check(run_of(history, [stop(4), start(5)]))
    checkers = {"nodes": {"valid": True, "traits": as_stored(NodeAgreement.traits)}}

    lines = guarantees(
        [RunResult.from_json({"valid": True, "facts": verdict.facts, "checkers": checkers})]
    )

    assert [line.mark for line in lines] == ["–", "–"]
    assert all("a local_state that changes with the writes" in line.words for line in lines)


@pytest.mark.parametrize(
    ("cut", "replays"), [("n1>n3 n3>n1 n2>n3 n3>n2", 0), ("n1>n2 n2>n1 n3>n2 n2>n3", 1)]
)
def test_a_node_that_was_cut_off_from_every_write_has_nothing_to_replay(cut, replays):
    """One on the side of the majority has."""
    history = [*appended(2), episode(compared(9, without_install=["n3"]))]
    trace = [fault(1, "cut", cut), stop(4), fault(5, "heal", ""), start(5)]

    assert NodeAgreement().check(run_of(history, trace)).facts["replays_compared"] == replays


@pytest.mark.parametrize("is_lost", [False, True])
def test_no_pass_says_that_synced_writes_survived_if_a_loss_was_accepted(is_lost):
    """That line has no checker of its own."""
    facts = {"writes_before_power_losses": 5, "power_losses_of_majorities": 1}
    checkers = {
        "set": {"valid": not is_lost, "traits": as_stored(Traits())},
        "synced writes": {"valid": True, "traits": as_stored(SyncedWrites.traits)},
    }

    lines = guarantees([RunResult.from_json({"valid": True, "facts": facts, "checkers": checkers})])

    assert [words for words, _ in lines] == ([] if is_lost else ["synced writes survived"])


def test_a_short_pass_never_hides_the_main_lines_of_a_store():
    """Only the ticks after them are counted in one line."""
    lines = ["  ✓ a", "  – b", "  ✓ c", "  ✓ d", "  ✓ e", "  ✓ f", "  ✓ g"]

    shown = with_fewer_ticks(lines, 3, first=MAIN_LINES)

    assert shown == [*lines[:5], "  ✓ and 2 more guarantees in the report"]


@pytest.mark.parametrize(
    ("states", "differing"),
    [
        (({"a": None}, {}), 1),
        (({"a": float("nan")}, {"a": float("nan")}), 0),
        (({"a": {"b": float("nan"), "c": 1}}, {"a": {"c": 1, "b": float("nan")}}), 0),
        (({"a": float("nan")}, {"a": 1.0}), 1),
    ],
)
def test_null_is_a_value_and_nan_is_equal_to_nan(states, differing):
    """Neither holds for Python's own comparison of `dict.get`."""
    assert compared(1, states)["differing"] == differing


@pytest.mark.parametrize(
    ("afterwards", "words"),
    [
        ({"agreed_after_ns": SECOND}, "n3 was only late, and caught up 1.0 s after that"),
        ({"moving": ["n3"], "following": NODES}, "n3 still changes, so it may only be behind"),
        ({"moving": [], "following": ["n1", "n2"]}, "n3 is stuck"),
        ({"moving": [], "following": ["n1"], "silent": ["n3"]}, "n3 no longer tells"),
        ({"moving": [], "following": NODES}, "n3 applies a new write, so its data is wrong"),
        ({"moving": [], "following": []}, "the state of n3 stands still; they agreed at 50.0 s"),
    ],
)
def test_a_late_replica_a_stuck_one_and_a_wrong_one_read_differently(afterwards, words):
    """Each quotes what only that node keeps logging."""
    usual = ["ERROR no metrics", *["heartbeat"] * 9]
    logs = {"n1": usual, "n2": usual, "n3": [*usual, *(f"no entry {n}" for n in range(7))]}
    odd = compared(9, (SAME, SAME, {}), afterwards={**afterwards, "complaints": complaints(logs)})

    [found] = NodeAgreement().check(run_of([episode(odd, compared(50))])).evidence

    assert found["circumstances"].startswith(words)
    assert 'n3 has logged "no entry 6" at least 7 times' in found["circumstances"]


@pytest.mark.parametrize(
    ("before", "after", "count"),
    [
        ([("write", ["a", n]) for n in range(100)], [("read", ["a", 99])] * 2, 1),
        ([("cas", ["a", [0, 1]])], [("read", ["a", 1])], 1),
        ([("write", ["a", 1])], [("write", ["a", 1]), ("read", ["a", 1])], 0),
        ([("txn", [["append", 7, n]]) for n in (1, 2)], [("txn", [["r", 7, [1, 2]]])], 2),
        ([("counter/add", 5)] * 3 + [("set/add", 5)], [("counter/read", 15)], 3),
        ([("enqueue", 1), ("enqueue", 2), ("dequeue", 1)], [("dequeue", 2)], 1),
    ],
)
def test_a_synced_write_counts_if_a_later_read_shows_it(before, after, count):
    """Nobody would miss one that was overwritten or taken out before."""
    calls = [
        *(call(1, *arguments) for arguments in before),
        *(call(3, *arguments) for arguments in after),
    ]
    run = run_of(chain(*calls), [stop(2, node, "power") for node in NODES])

    assert SyncedWrites(NODES).check(run).facts["writes_before_power_losses"] == count
