"""What a system goes on refusing when all faults of an episode are undone.

The next crash may cure a stuck node or key, and the last episode crashes every node. So a run waits
here until each refusal has ended, or has lasted for the recovery timeout.
"""

from collections.abc import Collection
from typing import Final, NamedTuple

from harness.history.joint import plain_name, workload_of
from harness.history.operation import NEMESIS, Operation

_WRITES: Final = ("write", "add", "enqueue", "transfer")
_READS: Final = ("read", "txn", "dequeue")
"""A correct system may refuse all other operations again and again."""


class Refused(NamedTuple):
    """What is refused: all at one ``node``, the writes of one ``key``, or all ``writes``."""

    kind: str
    name: str = ""


class Refusals:
    """Follows the operations that began since `count_from`."""

    def __init__(self) -> None:
        self._since_ns = 0
        self._invoked_ns: dict[int, int] = {}
        self._ever_granted: set[Refused] = set()
        self._granted: set[Refused] = set()
        self._last_failure: dict[Refused, Operation] = {}
        self._writing: set[str] = set()

    def count_from(self, time_ns: int) -> None:
        """Forget what was granted and refused so far."""
        self._since_ns = time_ns
        self._granted, self._last_failure, self._writing = set(), {}, set()

    def see(self, event: Operation) -> None:
        """Note an event of the history."""
        f = plain_name(event.f)
        if event.process == NEMESIS or workload_of(event.f) == "lock":
            return
        if event.type == "invoke":
            self._invoked_ns[event.process] = event.time_ns
            return
        if self._invoked_ns.pop(event.process, -1) < self._since_ns:
            return
        asked = [Refused("node", event.node)]
        if f in _WRITES or (f == "txn" and any(step[0] != "r" for step in event.value)):
            asked.append(Refused("writes"))
            if event.type == "ok":
                self._writing.add(event.node)
        if f == "write" and event.node in self._writing:  # a follower refuses every key
            asked.append(Refused("key", str(event.value[0])))
        if event.type == "ok":
            self._granted.update(asked)
            self._ever_granted.update(asked)
        elif f in _WRITES or f in _READS:
            self._last_failure.update(dict.fromkeys(asked, event))

    def lasting(self, nodes: Collection[str], tried_since_ns: int) -> dict[Refused, str]:
        """Return what once worked and now only fails, with its last error. Only these `nodes`
        must serve. What no client tries any more cannot be judged.
        """
        return {
            refused: failure.error
            for refused, failure in self._last_failure.items()
            if refused in self._ever_granted
            and refused not in self._granted
            and failure.time_ns >= tried_since_ns
            and (refused.kind != "node" or refused.name in nodes)
        }
