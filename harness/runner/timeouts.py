"""How long a run of another system waits: for a recovery, for an operation, and for a final one.

The system states its timeouts (`cluster.systems.system.System`); this module fills in the defaults.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

import msgspec

from reprise.harness.checkers.run.availability import recovery_limit_ns, rejoin_limit_ns
from reprise.harness.generator import SECOND_NS

if TYPE_CHECKING:  # it loads asyncio, which `--help` must not
    from reprise.cluster.systems.system import System

FINAL_TIMEOUT_S = 60.0
"""The least time for a final operation, unless the system states one."""

_GROWTH = 3
"""A final operation on a node that has not answered yet may take this many times as long as all
before it.
"""


class RecoveryLimits(msgspec.Struct, frozen=True):
    """Time after a fault within which an operation must succeed, and a single node must
    be ready.
    """

    serve_ns: int
    rejoin_ns: int


def recovery_limits(system: System | type[System], first_start_ns: int) -> RecoveryLimits:
    """Return the limits of a system whose first start took `first_start_ns`."""
    if system.recovery_timeout_s is not None:
        stated_ns = round(system.recovery_timeout_s * SECOND_NS)
        return RecoveryLimits(stated_ns, stated_ns)
    ready_ns = round(system.ready_timeout_s * SECOND_NS)
    return RecoveryLimits(
        max(ready_ns, recovery_limit_ns(first_start_ns)),
        max(ready_ns, rejoin_limit_ns(first_start_ns)),
    )


def final_timeout_ns(system: System | type[System], time_limit_s: float) -> int:
    """Return how long a final operation may take: what it reads grows with the time of the load."""
    seconds = system.final_timeout_s or max(FINAL_TIMEOUT_S, system.timeout_s, time_limit_s)
    return round(seconds * SECOND_NS)


class ClientTimeouts:
    """The timeout of each call of the clients of one run.

    Under load it is `usual_ns`. A final operation may take up to `final_ns`, but not at once: a
    node that still recovers may drop a request, and then only another attempt helps.
    """

    def __init__(self, usual_ns: int, final_ns: int = 0) -> None:
        self.usual_ns = usual_ns
        self.final_ns = max(final_ns, usual_ns)
        self.is_final = False
        self.is_hopeless = False
        """Whether the run has failed so that no final operation is worth a second attempt."""
        self._first_ns: dict[str, int] = {}
        """Node -> when its first final call began."""
        self._known_ns: dict[str, int] = {}
        """Node -> its timeout, once it has answered or has let the longest one pass."""

    def end_load(self, *, hopeless: bool = False) -> None:
        """Take all later calls for final ones, at nodes that may just have started."""
        self._first_ns.clear()
        self._known_ns.clear()
        self.is_final, self.is_hopeless = True, hopeless

    def of_call(self, node: str, now_ns: int) -> int:
        """Return the timeout of a call that begins now."""
        if not self.is_final:
            return self.usual_ns
        waited_ns = now_ns - self._first_ns.setdefault(node, now_ns)
        grown_ns = min(self.final_ns, max(self.usual_ns, _GROWTH * waited_ns))
        return self._known_ns.get(node, grown_ns)

    def record(self, node: str, took_ns: int, *, succeeded: bool) -> None:
        """Note how a call ended."""
        if self.is_final and succeeded:
            self._known_ns[node] = self.final_ns
        elif self.is_final and took_ns >= self.final_ns:
            self._known_ns[node] = self.usual_ns
