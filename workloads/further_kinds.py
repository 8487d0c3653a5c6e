"""Test at the end of a run that cas, delete and compact still work, and not only plain writes.

After all faults are healed, the operation ``write-again`` shows that the system takes writes.
`FurtherKinds` wraps the client so that this operation also tries these kinds, and lists the last
error of each. `harness.checkers.run.answer_counts` judges the result.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import closing
from itertools import count
from typing import Any, Final

from reprise.cluster.requests import MISMATCH
from reprise.harness.checkers.run.answer_counts import FURTHER_KINDS
from reprise.harness.history.operation import SPARE_DELETE, WRITE_AGAIN, Operation
from reprise.harness.runner.node_states import client_nodes
from reprise.workloads.pauses import growing_pauses
from reprise.workloads.stuck_keys import KeyWrites
from reprise.workloads.system_client import NodeCaller, Unsuccessful

_FIRST_VALUE: Final = 1_500_000_000
"""Above the values of all other writes, and within 32 bits."""


class FurtherKinds:
    """Carries out operations as `writes` does. Each of `kinds` that has worked gets `limit_ns` to
    work again; the others are tried once at each node.
    """

    def __init__(self, writes: KeyWrites, kinds: Sequence[str], limit_ns: int) -> None:
        self._writes, self._kinds, self._limit_ns = writes, kinds, limit_ns
        self._worked: set[str] = set()
        self._values = count(_FIRST_VALUE)

    async def __call__(self, caller: NodeCaller, operation: Operation) -> Any:
        """See `Carry`."""
        try:
            value = await self._writes(caller, operation)
        except Unsuccessful as outcome:
            if str(outcome) == MISMATCH:
                self._worked.add(operation.f)
            raise
        self._worked.add(operation.f)
        if operation.f != WRITE_AGAIN or self._writes.writable_key is None or value["refused"]:
            return value
        return {**value, FURTHER_KINDS: await self._last_errors(caller)}

    async def _last_errors(self, caller: NodeCaller) -> dict[str, str]:
        world = caller.world
        end_ns, pauses_ns = world.now_ns() + self._limit_ns, growing_pauses()
        errors = {f: await self._error(caller, f) for f in self._kinds}
        while (due := [f for f in errors if errors[f] and f in self._worked]) and (
            world.now_ns() < end_ns
        ):
            await world.sleep(next(pauses_ns))
            errors |= {f: await self._error(caller, f) for f in due}
        return errors

    async def _error(self, caller: NodeCaller, f: str) -> str:
        """Try at one node after the other; return the first error, or ``""`` at an answer."""
        error, key = "", self._writes.writable_key
        method = "delete" if f == SPARE_DELETE else f
        for node in dict.fromkeys([self._writes.writable_at, *client_nodes(caller.world)]):
            old, new = next(self._values), next(self._values)
            arguments = {"cas": [key, old, new], "delete": [key], "compact": []}[method]
            with closing(caller.at(node)) as there:
                try:
                    # After this write, there is something to compare, to delete and to compact.
                    await there.ask("write", key, old)
                    await there.ask(method, *arguments)
                    if method == "delete":  # the comparison of the nodes should still have the key
                        await there.ask("write", key, new)
                except Unsuccessful as outcome:
                    error = error or f"{outcome} at {node}"
                else:
                    return ""
        return error
