"""Runs *test commands* in the containers of nodes, and waits until they may begin.

Test commands are executables that a compose project has for Antithesis. They serve as its workload.
"""

from __future__ import annotations

import asyncio
import itertools
import shutil
import signal
import time
from collections.abc import Awaitable, Callable, Mapping, Sequence
from pathlib import Path
from typing import NamedTuple

from reprise.cluster.long_waits import named_wait
from reprise.cluster.systems.compose.antithesis import OUTPUT_FILE, OUTPUT_VARIABLE
from reprise.cluster.worlds.assertion_writes import VARIABLE
from reprise.cluster.worlds.errors import WorldFailed
from reprise.cluster.worlds.log_excerpt import quoted_log
from reprise.cluster.worlds.log_tail import error_in
from reprise.cluster.worlds.system.node import NodeSlot

LOG = "commands.log"
"""Beside the log of a node, which is searched for errors that a command may well survive."""
LOG_BYTES_MAX = 10_000_000
"""Above this size the output of commands that succeed is left out."""
_LOOK_S = 0.1
_ENDING_S = 1.0
"""How much later than the end of its commands the end of a container may be noticed."""


class CommandEnd(NamedTuple):
    """An exit code and the last line of the output; or None and why the command was cut short."""

    exit_code: int | None
    message: str


class ContainerCommands:
    """The test commands of one run."""

    def __init__(
        self,
        slots: Mapping[str, NodeSlot],
        setup_s: float,
        end_first_start: Callable[[], Awaitable[None]],
    ) -> None:
        self._slots, self._setup_s, self._end_first_start = slots, setup_s, end_first_start
        self._numbers = itertools.count(1)

    async def await_setup(self) -> None:
        """Wait until a program has reported ``setup_complete``, with which the first start ends.
        Raises WorldFailed.
        """
        await asyncio.gather(*(slot.host.begin_first_start() for slot in self._slots.values()))
        end_s = time.monotonic() + self._setup_s
        with named_wait(f"setup_complete from one of {', '.join(self._slots)}"):
            while not any(slot.has_completed_setup() for slot in self._slots.values()):
                for name, slot in self._slots.items():
                    if not slot.running and not slot.is_done:
                        raise WorldFailed(
                            f"{name} ended with exit code {slot.exit_code} before setup_complete. "
                            + quoted_log(slot.host.log)
                        )
                if time.monotonic() > end_s:
                    raise WorldFailed(
                        f"no container reported setup_complete within {self._setup_s:g} s: send it "
                        f"from an entrypoint, by an SDK or to ${OUTPUT_VARIABLE}/{OUTPUT_FILE}, "
                        "or raise ready_timeout_s"
                    )
                await asyncio.sleep(_LOOK_S)
        await self._end_first_start()

    def able(self, nodes: Sequence[str]) -> list[str]:
        """Return those of `nodes` at which a command can begin now."""
        slots = [self._slots[node] for node in nodes]
        return [
            slot.name for slot in slots if slot.running and not (slot.paused or slot.turn.locked())
        ]

    async def run(self, node: str, path: str, why_stop: Callable[[], str]) -> CommandEnd:
        """Run a command until it ends, or until `why_stop` returns a reason to kill it."""
        slot, began_ns = self._slots[node], time.monotonic_ns()
        output = slot.host.log.with_name(f"command-{next(self._numbers)}.log")
        output.write_bytes(b"")
        running = asyncio.create_task(_execute(slot, path, output))
        reason = ""
        try:
            while not running.done() and not (reason := why_stop()):
                await asyncio.wait([running], timeout=_LOOK_S)
        finally:
            running.cancel()
        end = CommandEnd(None, reason) if reason else running.result()
        if end.exit_code == 0:
            slot.serve(began_ns)
        _keep_output(output, path, end)
        return end


async def _execute(slot: NodeSlot, path: str, output: Path) -> CommandEnd:
    incarnation, began_ns = slot.incarnations[-1], time.monotonic_ns()
    environment = {VARIABLE: slot.assertion_file} if slot.assertion_file else {}
    code = await slot.host.execute([path], output=output, environment=environment)
    is_killed = code == -signal.SIGKILL
    if is_killed and not slot.intent and incarnation.ended_ns < 0:
        await slot.host.wait(_ENDING_S)
    is_cut_short = slot.intent or slot.host.killed_by or incarnation.ended_ns >= 0
    if (is_killed and began_ns < slot.memory_limit_end_ns) or (code != 0 and is_cut_short):
        return CommandEnd(None, "it was killed, or its container has ended")
    return CommandEnd(code, error_in(output) if code else "")


def _keep_output(output: Path, path: str, end: CommandEnd) -> None:
    """Move the `output` of one command to the `LOG` of its node."""
    how = end.message if end.exit_code is None else f"exit code {end.exit_code}"
    with output.with_name(LOG).open("ab") as log, output.open("rb") as own:
        log.write(f"== {path}: {how}\n".encode(errors="replace"))
        if end.exit_code != 0 or log.tell() < LOG_BYTES_MAX:
            shutil.copyfileobj(own, log)
        else:
            log.write(b"(%d bytes left out)\n" % output.stat().st_size)
    output.unlink()
