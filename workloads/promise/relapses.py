"""Find *relapses*: an eventual rule of a user-defined workload (a `Promise`) holds in one final
read, and is broken again in a later one, with no write in between.

One relapse proves nothing: work in the background may begin after the first good answer. Repeated
ones are a violation. The generator of the final reads and the checker both follow the answers with
a `Relapses`.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from reprise.harness.history.values import frozen
from reprise.workloads.promise.calls import Call
from reprise.workloads.promise.parts import PromiseRule
from reprise.workloads.promise.rules import Unmet


class Relapses:
    """Follows the answers since the last write. Each node catches up by itself."""

    def __init__(self, wait_limit_ns: int) -> None:
        """Work in the background may go on for `wait_limit_ns` after the first relapse."""
        self._wait_limit_ns = wait_limit_ns
        self._good: set[Any] = set()
        self.first_ns: dict[PromiseRule, int] = {}
        """The time of the first relapse of each rule."""

    def restart(self) -> None:
        """Forget all answers, because a write may make even old data pending again."""
        self._good.clear()
        self.first_ns.clear()

    def see(self, node: str, call: Call[Any], unmet: Sequence[Unmet], time_ns: int) -> list[Unmet]:
        """Take the next answer; return those of its `unmet` rules that relapse once too often."""
        asked = (node, call.name, frozen(call.args))
        if not unmet:
            self._good.add(asked)
        if not unmet or asked not in self._good:
            return []
        self._good.remove(asked)
        repeated = []
        for pending in unmet:
            if pending.rule not in self.first_ns:
                self.first_ns[pending.rule] = time_ns
            elif time_ns - self.first_ns[pending.rule] >= self._wait_limit_ns:
                repeated.append(pending)
        return repeated
