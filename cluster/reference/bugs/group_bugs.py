"""Seeded bugs of nodes with several Raft groups: what one group does to the others of its node.

A seeded bug is a deliberate mistake that a run can switch on, to show that the checkers find it.
Each class here overrides one part of the correct node, and behaves there as elastickv does, the
open-source store whose design the reference cluster follows (docs/reference-cluster.md#data-keys).
"""

from collections.abc import Sequence
from typing import Any, Final

from reprise.cluster.reference.bugs.bug import BugScenario, bug_of
from reprise.cluster.reference.bugs.strikes import instead, strike
from reprise.cluster.reference.encryption.key_applier import KeyApplier, Rows
from reprise.cluster.reference.encryption.key_state import KeyState, key_state_rows
from reprise.cluster.reference.encryption.node_keys import NodeKeys
from reprise.cluster.reference.encryption.payloads import Registration
from reprise.cluster.reference.node.fatal_errors import REFUSALS
from reprise.cluster.reference.node.halted import NodeHalted
from reprise.cluster.reference.node.replica import Replica


class OtherGroupWritesKeys(KeyApplier):
    """HZ-17: an entry of another group changes data keys too, and rewrites the sidecar from what
    that group knows.
    """

    def take_effect(
        self, index: int, after: KeyState | None, writers: Sequence[Registration], path: str
    ) -> Rows:
        if not self._group or after is None:
            return super().take_effect(index, after, writers, path)
        strike(index)
        self.keys.store(self.keys.following(after, self.own_epoch), path)
        return [key_state_rows(after)[0]]


class HaltEndsNode(Replica):
    """HZ-22: a group that halts at every start ends its node, so none of its groups is served."""

    @staticmethod
    def halts_alone(halt: NodeHalted) -> bool:
        strike(halt.index)
        return False


class OpensWithoutGroup(Replica):
    """HZ-28: a node whose second group cannot be opened goes on with the first one: it votes and
    answers.
    """

    @classmethod
    def open(cls, **given: Any) -> Replica:
        try:
            return super().open(**given)
        except REFUSALS as error:
            if given["group"] == 0:
                raise
            strike()
            raise NodeHalted(
                group=given["group"],
                index=0,
                opcode=-1,
                error_class=type(error).__name__,
                message=str(error),
            ) from error

    @staticmethod
    def halts_alone(_halt: NodeHalted) -> bool:
        return True


class _OwnCache:
    """The data keys as a group sees them that asks only once whether values are encrypted."""

    def __init__(self, keys: NodeKeys) -> None:
        self._keys = keys
        self._encrypts = keys.encrypts("storage")

    def __getattr__(self, name: str) -> Any:
        return getattr(self._keys, name)

    def seal(self, at: bytes, value: bytes) -> bytes:
        encrypts = instead(self._encrypts, of=self._keys.encrypts("storage"))
        return self._keys.seal(at, value) if encrypts else value


class CachePerGroup(KeyApplier):
    """P13: other groups than the one that applied the storage cutover go on storing cleartext."""

    def __init__(self, *given: Any, keys: NodeKeys, group: int = 0, **more: Any) -> None:
        seen: Any = _OwnCache(keys) if group else keys
        super().__init__(*given, keys=seen, group=group, **more)


_SOURCE: Final = "public design of the data keys that this one models"

_LIFECYCLE: Final = BugScenario(
    workload="lifecycle",
    seeds=2,
    nodes=3,
    groups=2,
    concurrency=3,
    rate=30.0,
    time_limit_s=2.0,
    nemesis=("none",),
    options={"step_ms": 100, "guessed_epoch": 0},
)
_POISONED: Final = BugScenario(
    workload="registry",
    seeds=2,
    nodes=3,
    groups=2,
    time_limit_s=2.0,
    nemesis=("none",),
    options={"poison": "rollback", "halt_strike": "none"},
)


def _at(time_s: float, f: str, **value: Any) -> dict[str, Any]:
    """Return an exact fault of n1."""
    return {"f": f, "targets": ["n1"], "value": value, "when": {"kind": "at", "time_s": time_s}}


_DAMAGED: Final = BugScenario(
    workload="register",
    nodes=3,
    groups=2,
    time_limit_s=4.0,
    options={"snapshot_threshold": 1000, "keys": 4, "read_percent": 20},
    faults=(
        _at(2.0, "kill"),
        _at(2.1, "bitflip", path="g1/wal", spared_bytes=512),
        _at(2.2, "start"),
    ),
)

BUGS = (
    bug_of(
        OtherGroupWritesKeys,
        source=_SOURCE,
        shows="a bootstrap proposed in another group than 0",
        caught_by=("data keys", "registry"),
        scenario=_LIFECYCLE,
        key_applier=OtherGroupWritesKeys,
    ),
    bug_of(
        HaltEndsNode,
        source=_SOURCE,
        shows="an entry that halts one of two groups",
        caught_by=("restart loop",),
        scenario=_POISONED,
        replica=HaltEndsNode,
    ),
    bug_of(
        OpensWithoutGroup,
        source=_SOURCE,
        shows="a damaged log of the second group",
        caught_by=("liveness",),
        scenario=_DAMAGED,
        replica=OpensWithoutGroup,
    ),
    bug_of(
        CachePerGroup,
        source=_SOURCE,
        shows="writes to another group after the storage cutover",
        caught_by=("data keys",),
        scenario=_LIFECYCLE,
        key_applier=CachePerGroup,
    ),
)
