"""The test commands for Antithesis in the images of a compose file.

Antithesis is another testing platform, and *test commands* are scripts that an image contains for
it. Here they are the workload: each operation runs one in its container, and records the exit code.
`workloads.command_order` says when they begin. This module runs them, and says when one is killed.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any, Final, cast

from reprise.cluster.masking.active_masks import cut_to
from reprise.cluster.systems.compose.antithesis import EVENTUALLY, FIRST, FOLDER, LAST, UNDER_FAULTS
from reprise.cluster.systems.compose.deployment import Templates
from reprise.cluster.worlds.tape import Stream
from reprise.cluster.worlds.world import World
from reprise.harness.checkers.run.exit_codes import EXIT_CODE, TOO_SLOW, ExitCodes
from reprise.harness.checkers.run.stats import Stats
from reprise.harness.errors import UserMistake
from reprise.harness.generator import once
from reprise.harness.history.journal import HistoryJournal
from reprise.harness.history.operation import Operation
from reprise.harness.runner.test import Test, Workload
from reprise.harness.runner.timeouts import ClientTimeouts
from reprise.workloads.command_order import choose, drawn_load, last_command, named

if TYPE_CHECKING:
    from reprise.cluster.worlds.system.world import SystemWorld

TEST_COMMANDS: Final = "test-commands"
OPTIONS: Final = dict.fromkeys(("template", "first", "singleton", "last"), str)
_WORDS_MAX: Final = 300


def swarm(draw: Stream, options: Mapping[str, Any]) -> dict[str, Any]:
    """Draw the `OPTIONS` that are open, among ``templates``. Raises UserMistake."""
    return choose(draw, options.get("templates", {}), options)


def workload(options: Mapping[str, Any]) -> Workload:
    """Return the workload for the `OPTIONS`, the system's ``templates`` and ``timeouts``, and so
    many ``threads`` for drivers; it needs one more. Raises UserMistake.
    """
    templates: Templates = options.get("templates", {})
    if not templates:
        raise UserMistake(f"{TEST_COMMANDS} needs a compose file with commands in {FOLDER}/*/")
    template = options["template"]
    names = sorted(templates[template])
    every = [f"{folder}/{name}" for folder in templates for name in templates[folder]]
    client = _Commands(template, templates[template], options["last"], options["timeouts"])
    exit_codes = ExitCodes(template, every, named(names, *LAST), is_calm=options["is_calm"])
    return Workload(
        name=TEST_COMMANDS,
        client=client,
        generator=drawn_load(names, options["singleton"], options["threads"]),
        outlasts_healing=True,
        final_generator=once(client.last),
        checkers=(exit_codes, Stats(may_fail=(*names,))),
        options={name: options[name] for name in OPTIONS},
    )


async def begin(test: Test, world: SystemWorld, journal: HistoryJournal) -> bool:
    """Wait for ``setup_complete`` and run the first command; return whether the load can follow.

    Both come before the run's time 0, however long they take. Raises WorldFailed.
    """
    await world.commands.await_setup()
    if not test.options["first"]:
        return True
    client = await test.client.open(world, "", 0)
    first = journal.record(Operation(f=test.options["first"]), 0)
    return journal.record(await client.invoke(first), 0).type == "ok"


class _Commands:
    """The client of all threads. The nodes that have a command take turns at it."""

    _world: SystemWorld

    def __init__(
        self, template: str, nodes: Mapping[str, list[str]], last: str, timeouts: ClientTimeouts
    ) -> None:
        self._template, self._nodes, self._last, self._timeouts = template, nodes, last, timeouts
        self._begun: dict[str, bool] = {}
        """See `last_command`."""
        self._turn = 0

    async def open(self, world: World, node: str, process: int) -> _Commands:
        self._world = cast("SystemWorld", world)
        return self

    def close(self) -> None:
        """Commands end with their containers."""

    def last(self) -> dict[str, str] | None:
        """Return the last operation, once all others are over."""
        name = last_command([*self._nodes], self._last, self._begun)
        return {"f": name} if name else None

    def _next_last(self) -> str:
        """Return the last command as far as it is known while others still run."""
        return last_command([*self._nodes], self._last, self._begun) or self._last

    async def invoke(self, operation: Operation) -> Operation:
        name, world = operation.f, self._world
        able = world.commands.able(self._nodes[name])
        if not able:
            return operation.completed("fail", error="its container does not run")
        node, self._turn = able[self._turn % len(able)], self._turn + 1
        calm_since_ns = world.now_ns()

        def why_stop() -> str:
            nonlocal calm_since_ns
            if not self._timeouts.is_final and not name.startswith(FIRST):
                calm_since_ns = world.now_ns()
            elif name.startswith(UNDER_FAULTS) and (last := self._next_last()).startswith(
                EVENTUALLY
            ):
                return f"it was killed for {last}"
            return TOO_SLOW if world.now_ns() > calm_since_ns + self._timeouts.final_ns else ""

        code, output = await world.commands.run(node, f"{FOLDER}/{self._template}/{name}", why_stop)
        self._begun[name] = self._begun.get(name, True) and code is not None
        if code is None:
            return operation.completed("info", error=output, node=node)
        words = cut_to(output, _WORDS_MAX)
        error = f"exit code {code}: {words}".removesuffix(": ") if code else ""
        return operation.completed(
            "fail" if code else "ok", {EXIT_CODE: code}, error=error, node=node
        )
