"""Episodes: their language, how they are drawn, and what they do to a simulated cluster."""

from __future__ import annotations

import shlex
from typing import Any

import pytest

from reprise.cluster.ledger import LedgerRecord
from reprise.cluster.trace import Fault
from reprise.cluster.worlds.tape import Stream
from reprise.commands.campaign.reference.simulation import simulate
from reprise.harness.errors import UserMistake
from reprise.harness.fault_names import shown_step
from reprise.harness.history.operation import NEMESIS, Operation
from reprise.harness.scenario import At, ExactFault, Scenario
from reprise.nemesis.episodes.crash_points import LOAD, LOG, START, LearnedSteps, line_kind
from reprise.nemesis.episodes.program_schedule import draw_program_episode, program_openings
from reprise.nemesis.episodes.schedule import Scope
from reprise.nemesis.episodes.steps import VERBS, check_steps, with_fewer_steps
from reprise.nemesis.episodes.waits import ClientProgress, FailoverTimeout

NODES = ("n1", "n2", "n3")
SECOND_NS = 10**9
FAULTS = (
    "kill",
    "power",
    "pause",
    "cut",
    "slow-links",
    "slow-disk",
    "slow-clock",
    "jump-clock",
    "damage",
    "arm",
    "arm-error",
    "await-error",
    "heal-disk",
    "stop",
    "remove",
    "hold-writes",
    "hold-message",
    "resume",
)


def drawn(scope: Scope, each: int = 30) -> list[list[str]]:
    draw = Stream("episodes", 0)
    return [
        draw_program_episode(opening, scope, draw)
        for opening in program_openings(scope)
        for _ in range(each)
    ]


def run(*steps: str, nodes: int = 3, **more: Any) -> tuple[Any, dict[str, Any]]:
    """Return the results of a simulated run with one episode, and the episode's completion."""
    fault = ExactFault(f="episode", when=At(time_s=1.0), value={"steps": [*steps]})
    settings = {"workload": "register", "rate": 40.0, "time_limit_s": 2.0, **more}
    finished = simulate(Scenario(nodes=nodes, faults=[fault], **settings))
    done = [operation for operation in finished.history if operation.f == "episode"][-1]
    assert not done.error
    return finished.results, done.value


def seen(done: dict[str, Any]) -> list[str]:
    return [line.partition(" s: ")[2] for line in done["seen"]]


@pytest.mark.parametrize(
    ("step", "message"),
    [
        ("kil leader", "the verb 'kil' is unknown"),
        ("", "the verb '' is unknown"),
        ("kill", "write kill ROLE"),
        ("kill n4", "the role or node 'n4' is unknown"),
        ("cut leader circle", "the word 'circle' is unknown"),
        ("await-writes -1", "'-1' is no whole number from 0 to"),
        ("await-log all '('", "is no regular expression"),
        ("arm-disk all kill during write '*' 1", "write power during write"),
        ("await-log all 'open", "a quotation is not closed"),
    ],
)
def test_a_wrong_step_is_refused_before_the_run(step: str, message: str) -> None:
    """The message quotes the step."""
    with pytest.raises(UserMistake) as refusal:
        check_steps({"steps": ["kill all", step]}, NODES)

    assert message in str(refusal.value)
    assert repr(shown_step(step)) in str(refusal.value)


@pytest.mark.parametrize("nodes", [NODES[:1], NODES[:2], NODES])
@pytest.mark.parametrize("verbs", [FAULTS, ("kill",), ("pause", "cut"), ("power", "arm"), ()])
def test_drawn_episodes_are_valid_and_have_only_the_faults_allowed(nodes: Any, verbs: Any) -> None:
    """A system that does not promise to survive a power loss never gets one."""
    for steps in drawn(Scope(nodes=nodes, verbs=verbs, maintenance=("compact",)), each=8):
        check_steps({"steps": steps}, nodes)
        words = [shlex.split(step.replace("arm-disk", "arm")) for step in steps]
        used = {word[0] for word in words if VERBS[word[0]].needs} | {
            word[2] for word in words if word[0] == "arm"
        }
        assert used <= {*verbs}
        assert "cut" in verbs or "lead" not in {word[0] for word in words}


def test_only_one_node_is_ever_damaged() -> None:
    """A majority must keep good copies."""
    steps = [step for episode in drawn(Scope(nodes=NODES, verbs=FAULTS)) for step in episode]

    assert {step.split()[1] for step in steps if step.startswith("damage")} == {"n3"}


def test_a_cluster_that_needs_all_nodes_to_start_is_never_started_in_parts() -> None:
    """Its method `recover` picks the node with the newest data."""
    assert any("restore majority" in episode for episode in drawn(Scope(nodes=NODES)))
    assert not any(
        "restore majority" in episode
        for episode in drawn(Scope(nodes=NODES, starts_in_parts=False))
    )


def test_only_a_system_that_survives_partitions_gets_slow_motion() -> None:
    """Delays are faults of the network."""
    steps = [
        {step for episode in drawn(Scope(nodes=NODES, verbs=verbs)) for step in episode}
        for verbs in (FAULTS, ("kill", "pause"))
    ]

    assert ["slow-motion 40" in some for some in steps] == [True, False]


def test_shrinking_tries_to_leave_out_every_step() -> None:
    """Halves come first."""
    shorter = [value["steps"] for value in with_fewer_steps({"steps": [*"abcd"]})]

    assert ["".join(steps) for steps in shorter] == ["ab", "cd", "abc", "abd", "acd", "bcd"]
    assert list(with_fewer_steps({"duration_ns": 1})) == []


def test_patience_follows_the_slowest_failover() -> None:
    """A program without failover is waited for less and less."""
    patience = FailoverTimeout(8 * SECOND_NS)
    patience.in_vain()
    assert patience.limit_ns == 4 * SECOND_NS

    patience.recovered(2 * SECOND_NS)
    patience.recovered(SECOND_NS)
    patience.in_vain()
    assert patience.limit_ns == 6 * SECOND_NS


def test_only_writes_that_began_after_a_fault_show_its_effect() -> None:
    """An old leader may still answer reads, and writes that it had committed."""
    clients = ClientProgress()
    clients.count_from(10)
    for process, (time_ns, f, value) in enumerate(
        [(5, "write", 1), (11, "read", 1), (12, "txn", [["r", 1, None]]), (13, "write", 2)]
    ):
        invoked = Operation(time_ns=time_ns, process=process, f=f, value=value)
        clients.see(invoked)
        clients.see(invoked.completed("ok", node=f"n{process}"))
    clients.see(Operation(time_ns=14, process=NEMESIS, type="info", f="kill"))

    assert (clients.writes, clients.reads, [*clients.served_at]) == (1, 2, ["n1", "n2", "n3"])


def learned() -> LearnedSteps:
    steps = LearnedSteps()
    often = [LedgerRecord(1, operation, "log/0001.wal") for operation in ("write", "fsync")] * 500
    rare = [LedgerRecord(1, "rename", "snap/17.snap"), LedgerRecord(1, "settled", "")]
    steps.see(LOAD, [*often, *rare], ["elected in term 4"], 5 * SECOND_NS)
    steps.see(START, [], ["12:00:01 replaying 17 entries"], SECOND_NS)
    return steps


def test_rare_steps_are_chosen_first_and_all_in_the_end() -> None:
    """Numbers in names do not count, and nothing is chosen that cannot come soon."""
    first = [learned().choose(LOAD, Stream("", seed)) for seed in range(100)]
    renames = [point for point in first if point.operation == "rename"]
    steps = learned()
    in_turn = {steps.choose(LOAD, Stream("", seed)).operation for seed in range(10)}

    assert len(renames) > 40
    assert {(point.pattern, point.number) for point in renames} == {("*/*.snap", 1)}
    assert in_turn == {"rename", "write", "fsync"}


def test_a_step_is_chosen_only_for_the_phase_in_which_it_was_seen() -> None:
    """Anywhere else it could not strike."""
    point = learned().choose(START, Stream("", 0))

    assert (point.operation, point.pattern) == (LOG, line_kind("12:59:59 replaying 3 entries"))
    assert learned().choose("compact", Stream("", 0)) is None


@pytest.mark.slow
def test_a_fault_lasts_until_it_has_had_its_effect() -> None:
    """The load goes on beyond its time limit for that, and roles follow the nodes."""
    results, done = run(
        "cut leader",
        "await-leader",
        "await-writes 5",
        "kill leader",
        "restore behind",
        "await-leader",
        "await-writes 5",
        "await-calm",
        time_limit_s=1.1,
    )
    cut, second, writes, killed, restored, *_ = seen(done)

    assert results.valid is True
    assert killed.split()[1] == second.split()[0] != cut.split()[1] == restored.split()[1]
    assert writes.endswith(f"writes acknowledged without {cut.split()[1]}")
    assert results.facts["episodes"] == {"episodes": 1, "writes without a node": 2}


@pytest.mark.slow
@pytest.mark.parametrize("nodes", [3, 5])
def test_the_node_that_was_touched_is_made_to_lead(nodes: int) -> None:
    """That needs no help of the program."""
    _, done = run(
        "kill follower", "await-writes 5", "await-calm", "lead touched", "pause leader", nodes=nodes
    )

    assert seen(done)[-1].split()[1] == seen(done)[0].split()[1]


@pytest.mark.slow
def test_nothing_is_awaited_of_a_cluster_without_a_majority() -> None:
    """The end of the episode starts the nodes again."""
    results, done = run("kill majority", "await-leader", "await-writes 5")

    assert (results.valid, len(done["seen"]), results.facts["restarts"]) == (True, 1, 2)


@pytest.mark.slow
def test_slow_motion_outlasts_a_partition_and_ends_with_the_episode() -> None:
    """``latest`` is the node that was hit last."""
    steps = ["slow-motion 30", "pause follower", "cut leader", "restore latest", "await-calm"]
    fault = ExactFault(f="episode", when=At(time_s=1.0), value={"steps": steps})

    finished = simulate(Scenario(workload="register", nodes=3, time_limit_s=2.0, faults=[fault]))
    actions = [event.action for event in finished.trace if isinstance(event, Fault)]
    _, cut, restored, *_ = seen(
        [operation for operation in finished.history if operation.f == "episode"][-1].value
    )

    assert actions[:6] == ["degrade", "pause", "cut", "cut", "resume", "heal"]
    assert restored.split()[1] == cut.split()[1]


@pytest.mark.slow
def test_an_episode_whose_time_is_up_skips_to_its_last_step() -> None:
    """Its completion has the steps that a replay must repeat."""
    steps = ["kill n1", "sleep 600", "kill n2", "await-calm"]
    fault = ExactFault(
        f="episode", when=At(time_s=1.0), value={"steps": steps, "end_ns": 1_500_000_000}
    )

    history = simulate(Scenario(workload="set", nodes=3, time_limit_s=2.0, faults=[fault])).history

    done = [operation for operation in history if operation.f == "episode"][-1]
    assert done.value["steps"] == ["kill n1", "sleep 600", "await-calm"]


@pytest.mark.slow
def test_drawn_episodes_find_a_leader_that_reads_without_a_quorum() -> None:
    """The correct cluster passes the same seed."""

    def verdict(seed: int, bug: str) -> Any:
        settings = {"nodes": 3, "concurrency": 15, "rate": 60.0, "time_limit_s": 3.0, "seed": seed}
        return simulate(
            Scenario(workload="register", nemesis=["episodes"], bug=bug, **settings)
        ).results.valid

    failing = next(seed for seed in range(20) if verdict(seed, "R-D13") is False)

    assert verdict(failing, "") is True
