"""The operation ``crash-point`` leaves no point armed on real nodes."""

import asyncio
from unittest.mock import AsyncMock

from reprise.harness.history.operation import NEMESIS, Operation
from reprise.nemesis.reference.crash_replay import CrashReplayNemesis


def test_a_target_that_was_down_already_does_not_keep_its_order():
    """It gets the order with its next start, and could crash after the last fault."""
    armed = set()
    world = AsyncMock(nodes=("n1",), now_ns=lambda: 0, running=lambda _: False)
    world.name = "local"
    world.arm.side_effect = lambda node, _order: armed.add(node)
    world.disarm.side_effect = armed.discard
    world.wait_exit.return_value = -9
    value = {"point": "eng.before_apply", "nth": 1, "opcode": -1, "action": "kill", "again": False}
    value |= {"target": "all", "order": ["n1"]}
    crash = Operation(process=NEMESIS, f="crash-point", value=value)

    asyncio.run(CrashReplayNemesis().invoke(world, crash))

    assert (world.arm.call_count, world.start.call_count, armed) == (1, 1, set())
