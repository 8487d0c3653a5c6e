"""Waits of episodes that end as soon as they can."""

import pytest

from reprise.cluster.worlds.run_signals import RunSignals
from reprise.cluster.worlds.tape import Tape
from reprise.harness.generator import SECOND_NS, new_context, repeat
from reprise.harness.history.joint import workload_of
from reprise.harness.history.operation import SPARE_DELETE
from reprise.harness.runner.test import Workload
from reprise.nemesis.episodes.waits import wait_no_longer
from reprise.workloads.joint import JointPart, joined
from tests.support.tiny_world import TinyWorld

NAMES = ("register", "lock", "set")


@pytest.mark.parametrize(("answer_s", "has_held", "ended_s"), [(1, True, 1), (9, False, 2)])
def test_a_wait_keeps_its_limit_while_a_check_hangs(answer_s, has_held, ended_s):
    """An answer that comes in time ends it earlier."""
    world, outcomes = TinyWorld(), []

    async def is_ready():
        await world.sleep(answer_s * SECOND_NS)
        return True

    async def wait():
        outcomes.append(await wait_no_longer(world, is_ready, 2 * SECOND_NS))
        outcomes.append(round(world.now_ns() / SECOND_NS))

    world.kernel.run(wait())

    assert outcomes == [has_held, ended_s]


@pytest.mark.parametrize(
    ("awaited", "busy", "drawn"),
    [
        ([], [], {*NAMES}),
        (["lock/write"], [], {"lock"}),
        (["lock/write", SPARE_DELETE], [], {"lock", "register"}),
        (["lock/write"], [1], {"set"}),
    ],
)
def test_a_joint_load_prefers_the_workloads_that_an_episode_waits_for(awaited, busy, drawn):
    """If their clients hang, the others go on."""
    parts = [
        JointPart(
            workload=Workload(name=name, generator=repeat({"f": "write"})),
            threads=range(thread, thread + 1),
            may_fail=(),
        )
        for thread, name in enumerate(NAMES)
    ]
    load = joined(parts, 1, 1, RunSignals(awaited_kinds=frozenset(awaited))).generator
    context = new_context(len(NAMES), Tape(1).stream("generator"))
    for thread in busy:
        context = context.busy(0, thread)

    assert {workload_of(load.operation(context)[0].f) for _ in range(50)} == drawn
