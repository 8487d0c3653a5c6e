"""The last operation of a run, ``write-again``, which tests that the system takes writes after its
faults.

After the final reads of keys or lists, it writes each key that once took a write, but whose last
write failed: a crash may have left that key locked. If no key is in doubt, and in the other
workloads, it makes one write, since a system may have become read-only.
`harness.checkers.run.stuck_keys` judges the result.

No read follows, so these writes are no part of the workload's model.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import ExitStack, closing
from itertools import count
from typing import Any, Final

from reprise.harness.checkers.run.rejoin import broken_at
from reprise.harness.generator import SECOND_NS, Generator, numbered
from reprise.harness.history.operation import WRITE_AGAIN, Operation
from reprise.harness.runner.node_states import client_nodes, given_up
from reprise.workloads.acknowledged import Acknowledged
from reprise.workloads.pauses import growing_pauses
from reprise.workloads.system_client import Carry, NodeCaller, Unsuccessful

KEYS_MAX: Final = 20
"""Of more keys the oldest are tried: lists are replaced also while a fault lets all writes fail."""
_FIRST_VALUE: Final = 1_000_000_000
"""Above all values of the load, and within 32 bits."""


class KeyWrites:
    """Carries out operations as `carry` does, and remembers how the last write of each key ended.

    A key is stuck if it takes no write for `limit_ns`.
    """

    def __init__(self, carry: Carry, limit_ns: int) -> None:
        self._carry, self._limit_ns = carry, limit_ns
        self._taken: dict[Any, bool] = {}
        """Keys that took a write -> whether they took their last."""
        self._values = count(_FIRST_VALUE)
        self.writable_key: Any = None
        self.writable_at = ""
        """A key that has taken a write of ``write-again``, and the node."""

    def epilogue(self) -> Generator:
        """Return the generator of ``write-again``, which is left out if no key took a write."""
        return numbered(lambda done: {"f": WRITE_AGAIN} if not done and self._doubted() else None)

    async def __call__(self, caller: NodeCaller, operation: Operation) -> Any:
        """See `Carry`."""
        if operation.f == WRITE_AGAIN:
            return await self._write_again(caller)
        try:
            value = await self._carry(caller, operation)
        except Unsuccessful:
            if operation.f != "cas":  # it may just have found another value
                self._taken |= {key: False for key in _written(operation) if key in self._taken}
            raise
        self._taken |= dict.fromkeys(_written(operation), True)
        return value

    def _doubted(self) -> list[Any]:
        doubted = [key for key, taken in self._taken.items() if not taken][:KEYS_MAX]
        return doubted or [*self._taken][-1:]

    async def _write_again(self, caller: NodeCaller) -> dict[str, Any]:
        """Write the keys in doubt until all have taken it, or the limit is over.

        An unused key is written before and after the last round. If that is ``refused`` too, the
        trouble is not that of single keys. Nor is it if a node need not serve: it may own them.
        """
        world = caller.world
        _require_all_nodes(caller)
        keys, unused, began_ns = self._doubted(), _unused(self._taken), world.now_ns()
        stuck, refused = dict.fromkeys(keys, ""), ""
        pauses_ns = growing_pauses()
        with ExitStack() as opened:
            callers = [
                opened.enter_context(closing(caller.at(node))) for node in client_nodes(world)
            ]
            while stuck:
                is_last = world.now_ns() - began_ns >= self._limit_ns
                refused = await self._error_of_write(callers, unused) if is_last else ""
                errors = {key: await self._error_of_write(callers, key) for key in stuck}
                stuck = {key: error for key, error in errors.items() if error}
                if stuck and is_last:
                    refused = refused or await self._error_of_write(callers, unused)
                    break
                await world.sleep(next(pauses_ns) if stuck else 0)
        return {
            "written": len(keys) - len(stuck),
            "stuck": [[key, error] for key, error in stuck.items()],
            "refused": refused,
            "waited_s": round((world.now_ns() - began_ns) / SECOND_NS, 1),
        }

    async def _error_of_write(self, callers: list[NodeCaller], key: Any) -> str:
        """Write at one node after the other; return the first error, or ``""`` at a success. The
        caller that had it moves to the front.
        """
        error = ""
        for caller in [*callers]:
            value = next(self._values)
            try:
                if isinstance(key, str):
                    await caller.ask("write", key, value)
                else:
                    await caller.ask("txn", [["append", key, value]])
            except Unsuccessful as outcome:
                error = error or f"{outcome} at {caller.node}"
            else:
                self.writable_key, self.writable_at = key, caller.node
                callers.insert(0, callers.pop(callers.index(caller)))
                return ""
        return error


class LastWrite:
    """Carries out ``write-again`` for the other workloads, and all else as `known` does."""

    def __init__(self, known: Acknowledged, limit_ns: int) -> None:
        self._known, self._limit_ns = known, limit_ns
        self._written_at = ""

    def epilogue(self) -> Generator:
        """Return the generator of ``write-again``, which is left out if no write has succeeded."""
        known = self._known
        return numbered(lambda done: {"f": WRITE_AGAIN} if not done and known.has_written else None)

    async def __call__(self, caller: NodeCaller, operation: Operation) -> Any:
        """See `Carry`."""
        if operation.f != WRITE_AGAIN:
            return await self._known(caller, operation)
        _require_all_nodes(caller)
        world, began_ns = caller.world, caller.world.now_ns()
        pauses_ns = growing_pauses()
        while (error := await self._error(caller)) and world.now_ns() - began_ns < self._limit_ns:
            await world.sleep(next(pauses_ns))
        return {
            "written": int(not error),
            "node": self._written_at,
            "stuck": [["", error]] if error else [],
            "refused": error,
            "waited_s": round((world.now_ns() - began_ns) / SECOND_NS, 1),
        }

    async def _error(self, caller: NodeCaller) -> str:
        """Write at one node after the other; return the first error, or ``""`` at a success."""
        error = ""
        for node in client_nodes(caller.world):
            write = self._known.further_write()
            assert write is not None
            with closing(caller.at(node)) as there:
                try:
                    await self._known(there, write)
                except Unsuccessful as outcome:
                    error = error or f"{outcome} at {node}"
                else:
                    self._written_at = node
                    return ""
        return error


def _require_all_nodes(caller: NodeCaller) -> None:
    if broken_at(caller.world.trace()) or given_up(caller.world):
        raise Unsuccessful("fail", "a node need not serve, and may own the keys")
    if caller.tried.is_silent:
        raise Unsuccessful("fail", "nothing was answered after the faults, which is reported")


def _written(operation: Operation) -> Iterator[Any]:
    """Yield the keys that `operation` writes: those of registers are texts, of lists numbers."""
    if operation.f in ("write", "cas"):
        yield operation.value[0]
    elif operation.f == "txn":
        yield from (key for f, key, _ in operation.value if f != "r")


def _unused(keys: dict[Any, bool]) -> Any:
    """Return a key of the same form as `keys`, well beyond them."""
    if all(isinstance(key, int) for key in keys):
        return max(keys) + 1000
    return f"r{len(keys) + 1000}"
