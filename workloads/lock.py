"""A lock with fencing tokens: one process holds it at a time, and former holders cannot write.

Operations: ``acquire``, completed with the token of the grant; ``write`` [token, value], which
needs a valid token; ``release`` token; and ``release`` without a token, which takes the lock from
its holder as the end of a lease would. All are transactions with comparisons: ``lock`` contains the
holder's token, ``fence`` the last token granted. An acquire reads both and grants itself the next
token if neither has changed. A process that has lost the lock without noticing is refused.

A process that crashes during an acquire may leave the lock held by no living process; ``release``
without a token frees it, and also takes the lock from live holders. Sources: Jepsen's ``lock``; M.
Kleppmann, "How to do distributed locking" (2016).
"""

from collections.abc import Mapping
from typing import Any

import msgspec

from cluster.worlds.tape import Stream
from harness.check.run_checker import LinearizableObject
from harness.checkers.objects.fenced_lock import FencedLock
from harness.generator import PENDING, Answer, Context, Generator, each_thread
from harness.history.operation import Operation
from harness.runner.test import Workload
from harness.scenario import Percent
from workloads.old_tokens import WithOldTokens
from workloads.reference.kv_checkers import logged_transaction, shared_checkers
from workloads.reference.kv_client import KeyValueClient, KeyValueConnection

HOLDER, FENCE, RESOURCE = "lock", "fence", "resource"

NOBODY = 0
"""Stands for no token in the state of the load; tokens begin with 1."""


class LockClient(KeyValueClient):
    """Acquires, releases, and writes the resource that the lock protects."""

    async def ask(self, connection: KeyValueConnection, operation: Operation) -> Operation:
        """See `KeyValueClient`."""
        token = operation.value
        if operation.f == "write":
            completed, _ = await connection.transact(
                operation, _transaction("write", operation.value)
            )
            return completed
        if operation.f == "acquire" or token is None:
            looking = [["r", HOLDER, None], ["r", FENCE, None]]
            completed, seen = await connection.transact(operation, looking)
            if completed.type != "ok":
                return completed
            holder, fence = seen
            if (operation.f == "acquire") == (holder is not None):
                error = "free" if holder is None else f"held with token {holder}"
                return operation.completed("fail", error=error, node=completed.node)
            token = (fence or 0) + 1 if operation.f == "acquire" else holder
        completed, _ = await connection.transact(operation, _transaction(operation.f, token))
        return msgspec.structs.replace(
            completed, value=token if completed.type == "ok" else operation.value
        )


def _transaction(f: str, value: Any) -> list[list[Any]]:
    """Return the transaction that grants token `value`, writes [token, value], or releases token
    `value`.
    """
    if f == "acquire":
        return [
            ["compare", HOLDER, None],
            ["compare", FENCE, value - 1 or None],
            ["w", FENCE, value],
            ["w", HOLDER, value],
        ]
    if f == "write":
        return [["compare", HOLDER, value[0]], ["w", RESOURCE, value[1]]]
    return [["compare", HOLDER, value], ["delete", HOLDER, None]]


def _logged(operation: Operation) -> tuple[str, str, Any, Any]:
    return logged_transaction(_transaction(operation.f, operation.value))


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


def workload(options: Mapping[str, Any]) -> Workload:
    """Return the workload. Options: `insists`; `break_percent`, how often a process without the
    lock takes it from its holder.
    """
    return Workload(
        name="lock",
        client=LockClient(insists=options["insists"]),
        generator=_Load(options["break_percent"]),
        final_generator=each_thread([{"f": "release"}, {"f": "acquire"}, {"f": "release"}]),
        checkers=(
            LinearizableObject("mutex"),
            FencedLock(),
            *shared_checkers(_logged, may_fail=("write", "release")),
        ),
        stimuli={"acked_sync_writes": 1, "lock_grants": 2},
        options=options,
    )
