"""A fault counts by its effect."""

import pytest
from system_runs import MS, NODES, fault

from reprise.cluster.effects import EFFECTS, Effects
from reprise.cluster.worlds.disks.file_roles import is_diagnostic, is_named_as_no_data
from reprise.harness.checkers.checker import Run
from reprise.harness.checkers.run.crash_facts import CrashFacts, in_vain
from reprise.harness.checkers.run.dead_replies import DeadReplies
from reprise.harness.checkers.run.named_faults import NamedFaults
from reprise.harness.checkers.run.unused_disks import FILES
from reprise.harness.history.operation import NEMESIS, Operation


def run_with(*effects, trace=(), history=()):
    nodes = NODES[: len(effects)]
    state = {
        node: {"0": {FILES: True, EFFECTS: effect}}
        for node, effect in zip(nodes, effects, strict=True)
    }
    return Run(nodes=nodes, history=history, trace=[*trace], options={}, final_state=state)


@pytest.mark.parametrize(("operations", "valid"), [(4, "unknown"), (50, True), (None, True)])
def test_disk_faults_are_in_vain_if_only_the_starts_use_the_disk(operations, valid):
    """Otherwise they have missed by chance."""
    error = fault(1, "disk-eio", "n1")
    history = [Operation(process=NEMESIS, type="info", f="fail", value={})] * 2
    node = Effects(down_ns=[(1, 2)], unmet=[error], disk_operations=operations)

    verdict = NamedFaults({"disk": ["fail"]}).check(run_with(node, trace=[error], history=history))

    assert verdict.valid == valid


@pytest.mark.parametrize(
    ("name", "sample", "expected"),
    [
        ("redis.log", b"2:M 29 Dec 2026 10:54:22.001 * DB loaded\n\0\0\0", True),
        ("log", b'{"level": "info"}\n  at a\n  at b\n', True),
        ("debug.txt", b"conn 5\n", True),
        ("server.pid", b"7\n", True),
        ("log", b'["add", 1]\n', False),
        ("000003.log", b"\x01\x02 info", False),
        ("events.wal", b"10:54:22 set k 1\n", False),
        ("heap", bytes(99), False),
    ],
)
def test_messages_are_told_from_records(name, sample, expected):
    """Both may be called a log."""
    assert is_diagnostic(name, sample) is expected


def test_names_tell_what_a_program_can_do_without():
    """A folder for temporary files may still be where the data is."""
    spare = ["/tmp/hsperfdata_root/7", "/tmp/tmpab12", "{folder}/cache.db", "/x/access.log"]
    data = ["/tmp/tmpab12/log", "{folder}/dump.rdb", "/x/blocks", "/x/state.json"]
    assert [*filter(is_named_as_no_data, spare + data)] == spare


@pytest.mark.parametrize(
    ("f", "begin", "end", "valid"),
    [
        ("write", 21, 29, "unknown"),
        ("write", 19, 29, True),
        ("write", 21, 31, True),
        ("watch", 21, 29, True),
    ],
)
def test_no_reply_can_come_while_all_nodes_are_dead(f, begin, end, valid):
    """Both are dead from 20 to 30 ms."""
    history = [
        Operation(process=0, type=kind, f=f, value=1, time_ns=ms * MS)
        for kind, ms in (("invoke", begin), ("ok", end))
    ]
    nodes = [Effects(down_ns=[(1, 2), (ms * MS, (ms + 20) * MS)]) for ms in (10, 20)]
    assert DeadReplies({"write"}).check(run_with(*nodes, history=history)).valid == valid


@pytest.mark.parametrize(
    ("peers", "count", "valid"),
    [([], 0, "unknown"), (["n3"], 0, True), (["n1"], 1, True), (None, 1, True)],
)
def test_a_cut_counts_between_nodes_that_may_talk(peers, count, valid):
    """The nemesis is in vain only if no nodes talk at all."""
    history = [Operation(process=NEMESIS, type="info", f="cut", value={})] * 2
    nodes = Effects(peers=[]), Effects(peers=peers), Effects(peers=[])
    run = run_with(*nodes, trace=[fault(1, "cut", "n1>n2")], history=history)
    facts, named = CrashFacts().check(run).facts, NamedFaults({"partition": ["cut"]}).check(run)
    assert facts["faults"].get("cut", 0) == facts["links_cut"] == count
    assert (named.valid, named.facts) == (valid, {"named_faults": {"partition": count}})
    assert len(in_vain(facts)) == 1 - count


@pytest.mark.parametrize(("met", "never"), [(0, 2), (1, 0)])
def test_errors_and_tears_stand_under_never_until_one_has_had_an_effect(met, never):
    """Each was tried twice."""
    node = Effects(unmet=[fault(1, "disk-eio", "n1")] * (2 - met), tears_armed=2, writes_torn=met)
    facts = CrashFacts().check(run_with(node, trace=[fault(1, "disk-eio", "n1")] * 2)).facts
    assert facts["faults"].get("disk-eio", 0) == met
    assert facts["faults_without_effect"] == {"disk-eio": 2 - met, "tear": 2 - met}
    assert len(in_vain(facts)) == never
