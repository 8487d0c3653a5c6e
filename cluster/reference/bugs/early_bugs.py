"""Seeded bugs that evaluate a request on the state when the leader received it, not on the state at
its log position.

Other requests may change that state in between: these are optimistic transactions without proper
validation. The log stays correct. `Stamping` writes the leader's applied index into the entry's
proposal id, which no state machine reads. `_KeepsPastValues` stores recent values of each key
beside the data, so that all replicas make the same mistake, also after a restart. Each bug is one
wrong use of the old state.

A seeded bug is a deliberate mistake that a run can switch on in the reference cluster, to show that
the checkers find it. `BUGS` gives each a scenario that does.
"""

from collections.abc import Sequence

from reprise.cluster.reference.bugs.bug import BugScenario, bug_of
from reprise.cluster.reference.bugs.strikes import keys_of, strike
from reprise.cluster.reference.machine.entries import (
    OPCODE_KV,
    body_of,
    encode_entry,
    opcode_of,
    proposal_id_of,
)
from reprise.cluster.reference.machine.kv_requests import (
    KvRequest,
    KvResponse,
    MicroOperation,
    decode_value,
    encode_value,
    micro_operations,
)
from reprise.cluster.reference.machine.machine import StateMachine
from reprise.cluster.reference.machine.outcome import ApplyOutcome
from reprise.cluster.reference.machine.rows import USER_PREFIX, user_key
from reprise.cluster.reference.machine.transactions import Changes, transact
from reprise.cluster.reference.node.replica import Replica
from reprise.cluster.reference.raft.messages import Entry

_PAST = USER_PREFIX + b"\x00past|"
_PAST_MAX = 8
"""How many changes of a key are stored."""

_MISMATCH = KvResponse(False, None, "mismatch")


class Stamping(Replica):
    """Writes into key-value entries which index the leader had applied when it got the request."""

    def propose(self, request: int, payload: bytes, now_ns: int) -> None:
        opcode = opcode_of(payload)
        if opcode == OPCODE_KV:
            payload = encode_entry(self.machine.applied, bytes([opcode]) + body_of(payload))
        super().propose(request, payload, now_ns)


class _KeepsPastValues(StateMachine):
    """Evaluates requests on the present state or on that of the time of the request.

    Subclasses choose in `_decide`.
    """

    _requested_at = 0
    _index = 0

    def apply(self, entry: Entry) -> ApplyOutcome:
        if opcode_of(entry.data) == OPCODE_KV:
            self._requested_at, self._index = proposal_id_of(entry.data), entry.index
        return super().apply(entry)

    def _perform(self, request: KvRequest) -> KvResponse:
        response, changes = self._decide(_steps(request))
        if (response, changes) != self._on_present_state(_steps(request)):
            strike(self._index, keys_of(request))
        for key, value in changes.items():
            past = [*self._changes_of(key), [self._index, self._rows.get(key)]]
            self._rows.put(_PAST + key, encode_value(past[-_PAST_MAX:]))
            if value is None:
                self._rows.delete(key)
            else:
                self._rows.put(key, value)
        return response

    def _decide(self, steps: Sequence[MicroOperation]) -> tuple[KvResponse, Changes]:
        """Return the response to `steps` and the changes that they make."""
        return self._on_present_state(steps)

    def _on_present_state(self, steps: Sequence[MicroOperation]) -> tuple[KvResponse, Changes]:
        """Evaluate `steps` on the present state, which is correct."""
        return transact(self._rows.get, steps)

    def _on_past_state(self, steps: Sequence[MicroOperation]) -> tuple[KvResponse, Changes]:
        """Evaluate `steps` on the state when the leader received the request."""
        return transact(self._past_value, steps)

    def _past_value(self, key: bytes) -> bytes | None:
        for index, before in self._changes_of(key):
            if index > self._requested_at:
                value: bytes | None = before
                return value
        return self._rows.get(key)

    def _changes_of(self, key: bytes) -> list[tuple[int, bytes | None]]:
        """Return (index, value before it) of the last changes, oldest first."""
        stored = self._rows.get(_PAST + key)
        return [] if stored is None else [(index, before) for index, before in decode_value(stored)]


def _steps(request: KvRequest) -> tuple[MicroOperation, ...]:
    """Return the transaction that is equivalent to `request`."""
    key, value = request.key, request.value
    if request.op == "txn":
        return micro_operations(value)
    if request.op == "cas":
        return MicroOperation("compare", key, request.expected), MicroOperation("w", key, value)
    single: dict[str, MicroOperation] = {
        "put": MicroOperation("w", key, value),
        "append": MicroOperation("append", key, value),
        "delete": MicroOperation("delete", key),
        "get": MicroOperation("r", key),
    }
    return (single[request.op],)


class ComparedWhenAsked(_KeepsPastValues):
    """K-2: comparisons use the state when the leader received the request, and the entry overwrites
    later changes (check, then act).
    """

    def _decide(self, steps: Sequence[MicroOperation]) -> tuple[KvResponse, Changes]:
        early, _ = self._on_past_state([step for step in steps if step.op == "compare"])
        return (
            self._on_present_state([step for step in steps if step.op != "compare"])
            if early.ok
            else (early, {})
        )


class WriteSkew(_KeepsPastValues):
    """K-3: a transaction reads the state when the leader received it, and only keys that it also
    writes are validated (PostgreSQL 12.3, Jepsen 2020: snapshot isolation reported as
    serializable).
    """

    def _decide(self, steps: Sequence[MicroOperation]) -> tuple[KvResponse, Changes]:
        early, changes = self._on_past_state(steps)
        read = [step.key for step in steps if step.op == "r"]
        for key in map(user_key, read):
            if key in changes and self._past_value(key) != self._rows.get(key):
                return _MISMATCH, {}
        return early, self._on_present_state(steps)[1]


class LostUpdate(_KeepsPastValues):
    """K-4: a transaction reads the state when the leader received it, and nothing is validated
    (MariaDB Galera Cluster, Jepsen 2015).
    """

    def _decide(self, steps: Sequence[MicroOperation]) -> tuple[KvResponse, Changes]:
        return self._on_past_state(steps)[0], self._on_present_state(steps)[1]


class ListWhenAsked(_KeepsPastValues):
    """K-9: an append writes the whole list as it was when the leader received the request, so one
    of two concurrent appends is lost (read, modify, write without a lock; no public case known).
    """

    def _decide(self, steps: Sequence[MicroOperation]) -> tuple[KvResponse, Changes]:
        return self._on_present_state(steps)[0], self._on_past_state(steps)[1]


class HeadWhenAsked(_KeepsPastValues):
    """K-13: a dequeue returns the head that the leader saw when it received the request, even if
    another element is removed (no public case known).
    """

    def _decide(self, steps: Sequence[MicroOperation]) -> tuple[KvResponse, Changes]:
        if any(step.op == "take" for step in steps):
            return self._on_past_state(steps)[0], self._on_present_state(steps)[1]
        return self._on_present_state(steps)


BUGS = (
    bug_of(
        ComparedWhenAsked,
        shows="two concurrent comparisons",
        caught_by=("linearizable", "bank", "fenced-lock"),
        scenario=BugScenario(workload="cas-register"),
        machine=ComparedWhenAsked,
        replica=Stamping,
    ),
    bug_of(
        WriteSkew,
        shows="two concurrent transactions that each write what the other reads",
        caught_by=("isolation",),
        scenario=BugScenario(workload="wr"),
        machine=WriteSkew,
        replica=Stamping,
    ),
    bug_of(
        LostUpdate,
        shows="two concurrent transactions that read and write one key",
        caught_by=("isolation",),
        scenario=BugScenario(workload="wr"),
        machine=LostUpdate,
        replica=Stamping,
    ),
    bug_of(
        ListWhenAsked,
        shows="two concurrent appends",
        caught_by=("set", "isolation"),
        scenario=BugScenario(workload="set"),
        machine=ListWhenAsked,
        replica=Stamping,
    ),
    bug_of(
        HeadWhenAsked,
        shows="two concurrent dequeues",
        caught_by=("linearizable", "total-queue"),
        scenario=BugScenario(workload="queue"),
        machine=HeadWhenAsked,
        replica=Stamping,
    ),
)
