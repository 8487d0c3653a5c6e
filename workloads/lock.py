"""A lock with fencing tokens: one process holds it at a time, and former holders cannot write.

Operations: ``acquire``, completed with the token of the grant; ``write`` [token, value], which
needs a valid token; ``release`` token; and ``release`` without a token, which takes the lock from
its holder as the end of a lease would. A process that has lost the lock without noticing is
refused.

A process that crashes during an acquire may leave the lock held by no living process; ``release``
without a token frees it, and also takes the lock from live holders. Sources: Jepsen's ``lock``; M.
Kleppmann, "How to do distributed locking" (2016).
"""

from collections.abc import Mapping
from typing import Any

import msgspec

from reprise.cluster.worlds.tape import Stream
from reprise.harness.generator import PENDING, Answer, Context, Generator, each_thread
from reprise.harness.history.operation import Operation
from reprise.harness.runner.test import Workload
from reprise.harness.scenario import Percent
from reprise.workloads.old_tokens import WithOldTokens

NOBODY = 0
"""Stands for no token in the state of the load; tokens begin with 1."""


class _Load(msgspec.Struct, frozen=True):
    """An endless mix. `held[thread]` is the last token granted to the thread and not released."""

    break_percent: int
    held: tuple[int, ...] = ()
    number: int = 1
    write_percent: int = 40

    def operation(self, context: Context) -> Answer:
        """See `Generator`."""
        process = context.some_free_process()
        if process is None:
            return PENDING
        token = self._token(context.thread_of(process))
        percent = context.random.below(100)
        f, number = "acquire", self.number
        value: Any = None
        if token == NOBODY and percent < self.break_percent:
            f = "release"
        elif token != NOBODY and percent < self.write_percent:
            f, value, number = "write", [token, number], number + 1
        elif token != NOBODY:
            f, value = "release", token
        operation = Operation(time_ns=context.time_ns, process=process, f=f, value=value)
        return operation, msgspec.structs.replace(self, number=number)

    def update(self, context: Context, event: Operation) -> Generator:
        """See `Generator`. After a release the process never counts on the lock, whatever the
        outcome was.
        """
        thread = context.thread_of(event.process)
        if event.f == "acquire" and event.type == "ok":
            return self._with(thread, event.value)
        if event.f == "release" and event.type != "invoke":
            return self._with(thread, NOBODY)
        if event.f == "write" and event.type == "fail" and event.error == "mismatch":
            return self._with(thread, NOBODY)
        return self

    def _token(self, thread: int) -> int:
        return self.held[thread] if thread < len(self.held) else NOBODY

    def _with(self, thread: int, token: int) -> Generator:
        if thread < 0:
            return self
        held = [self._token(other) for other in range(max(thread + 1, len(self.held)))]
        held[thread] = token
        return msgspec.structs.replace(self, held=tuple(held))


def load_with_old_tokens(options: Mapping[str, Any]) -> Generator:
    """Return the load for a system whose lock nobody can break; see `workloads.old_tokens`."""
    return WithOldTokens(_Load(options["break_percent"]))


def load_without_writes(options: Mapping[str, Any]) -> Generator:
    """Return the load for a lock that protects no resource of its own system."""
    return _Load(options["break_percent"], write_percent=0)


OPTIONS: dict[str, Any] = {"break_percent": Percent, "insists": bool}


def swarm(draw: Stream, options: Mapping[str, Any]) -> dict[str, Any]:
    """Draw the options that the scenario leaves open."""
    return {"break_percent": (10, 20, 30)[draw.below(3)], "insists": draw.below(2) == 1, **options}


def operations(options: Mapping[str, Any]) -> Workload:
    """Return the workload without client and checkers.

    Options: `insists`; `break_percent`, how often a process without the lock takes it from its
    holder.
    """
    return Workload(
        name="lock",
        generator=_Load(options["break_percent"]),
        final_generator=each_thread([{"f": "release"}, {"f": "acquire"}, {"f": "release"}]),
        options=options,
    )
