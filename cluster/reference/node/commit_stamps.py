"""`CommitStamps`: the commit timestamps that the leader of a group gives to writes.

Only the leader stamps, and only after it has applied the first entry of its term. By then it has
applied everything that earlier leaders committed, so its timestamps are later: they increase along
the log. A lease counts as soon as it is in the leader's log, because an entry behind it is
committed only with it.
"""

from collections.abc import Callable

from reprise.cluster.reference.machine.entries import (
    STAGED_OPCODES,
    encode_entry,
    encode_lease_payload,
    opcode_of,
)
from reprise.cluster.reference.machine.hybrid_clock import CeilingExpired, HybridClock
from reprise.cluster.reference.machine.kv_requests import stamped
from reprise.cluster.reference.machine.machine import StateMachine
from reprise.cluster.reference.node.group_state import GroupState
from reprise.cluster.reference.raft.errors import NotLeader, NotNow, TooManyInFlight

_MS = 1_000_000
_RENEWALS = 10
"""How often a leader leases a new ceiling before the present one expires."""

Append = Callable[[bytes, int], tuple[int, int]]
"""Appends the data of an entry to the leader's log; raises the exceptions of `Raft.propose`."""


class CommitStamps:
    """The timestamps of `group`. `wall_ns` reads the wall clock of the node."""

    def __init__(self, group: GroupState, append: Append, wall_ns: Callable[[], int]) -> None:
        self._group = group
        self._append = append
        self._wall_ns = wall_ns
        self._lease_ns = group.config.clock_lease_ns
        self._clock = HybridClock(0, 0)
        self._term = 0
        """The term to which `_clock` belongs."""
        self._renew_at_ns = 0

    def stamped(self, data: bytes, now_ns: int) -> bytes:
        """Return the data of an entry, with commit timestamps if it has key-value requests.

        Leases a new ceiling if the last one has expired. Raises the exceptions of `Raft.propose`.
        """
        if opcode_of(data) not in STAGED_OPCODES:
            return data
        clock, now_ms = self._clock_of_term(now_ns), self._wall_ns() // _MS
        try:
            return stamped(data, lambda: clock.next(now_ms))
        except CeilingExpired:
            self._lease(clock, now_ns)
        try:
            return stamped(data, lambda: clock.next(now_ms))
        except CeilingExpired as error:
            raise NotNow(f"{error}; try again") from error

    def renew(self, now_ns: int) -> None:
        """Lease a new ceiling if this node leads and it is time."""
        if self._group.raft.role != "leader":
            return
        try:
            clock = self._clock_of_term(now_ns)
            if now_ns >= self._renew_at_ns:
                self._lease(clock, now_ns)
        except (NotNow, TooManyInFlight):
            return  # The next write leases on demand.

    def next_clock(self, machine: StateMachine) -> HybridClock:
        """Return a clock that continues after everything that is applied."""
        assert machine.versions is not None, "the store has no versions"
        return HybridClock(machine.hlc_ceiling_ms, machine.versions.last_commit_ts)

    def _clock_of_term(self, now_ns: int) -> HybridClock:
        """Return the clock of this leader and term. Raise NotLeader or NotNow."""
        raft, machine = self._group.raft, self._group.machine
        if raft.role != "leader":
            raise NotLeader(raft.leader)
        if raft.term != self._term:
            if raft.term_of(machine.applied) != raft.term:
                raise NotNow("this leader has not applied an entry of its own term yet; try again")
            self._clock = self.next_clock(machine)
            self._term = raft.term
            self._renew_at_ns = now_ns + self._lease_ns // _RENEWALS
        return self._clock

    def _lease(self, clock: HybridClock, now_ns: int) -> None:
        ceiling_ms = clock.next_ceiling_ms(self._wall_ns() // _MS, self._lease_ns // _MS)
        self._append(encode_entry(0, encode_lease_payload(ceiling_ms)), now_ns)
        clock.raise_ceiling(ceiling_ms)
        self._renew_at_ns = now_ns + self._lease_ns // _RENEWALS
