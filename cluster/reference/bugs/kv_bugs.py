"""Seeded bugs of the key-value store, its sessions and its transactions.

Each is a small override of one decision; its docstring names the mistake and, where known, a system
that made it. Bugs that evaluate a request too early, when the leader receives it, are in
`early_bugs`.

A seeded bug is a deliberate mistake that a run can switch on in the reference cluster, to show that
the checkers find it. `BUGS` gives each a scenario that does.
"""

from typing import Any

import msgspec

from reprise.cluster.reference.bugs.bug import BugScenario, bug_of
from reprise.cluster.reference.bugs.strikes import instead, keys_of, strike
from reprise.cluster.reference.machine.kv_requests import KvRequest, KvResponse, micro_operations
from reprise.cluster.reference.machine.machine import MachineConfig, StateMachine
from reprise.cluster.reference.machine.transactions import transact
from reprise.cluster.reference.node.queries import Query
from reprise.cluster.reference.node.replica import Replica


class StaleReads(Replica):
    """K-1: reads return the node's own state without confirmation by a majority (Jepsen: etcd 0.4.1
    and Consul, 2014).
    """

    def read(self, request: int, query: Query, now_ns: int) -> None:
        strike()
        self.read_here(request, query, 0, now_ns)


class _TwoViews(Query, frozen=True):
    """A transaction that reads every other key from `early`, beginning with key number `first`."""

    early: tuple[Any, ...] = ()
    first: int = 0

    def answer(self, machine: StateMachine) -> dict[str, Any]:
        reply = super().answer(machine)
        late = reply["result"]
        if not late.ok or not self.early:
            return reply
        mixed = list(late.value)
        mixed[self.first :: 2] = self.early[self.first :: 2]
        return {**reply, "result": KvResponse(True, instead(mixed, of=list(late.value)))}


class KeysOneByOne(Replica):
    """K-5: a read-only transaction reads some keys from the node's present state and the others at
    the read index (a view for each key, not for the transaction).
    """

    def read(self, request: int, query: Query, now_ns: int) -> None:
        if len(query.operations) > 1:
            early = tuple(self.machine.look(query.operations).value or ())
            query = _TwoViews(operations=query.operations, early=early, first=request % 2)
        super().read(request, query, now_ns)


class TokenIgnored(Replica):
    """K-11: a read at one node does not wait until the node has applied what the session has seen
    (MongoDB before causal sessions).
    """

    def read_here(self, request: int, query: Query, at_least: int, now_ns: int) -> None:
        if self.machine.applied < at_least:
            strike()
        super().read_here(request, query, 0, now_ns)


class AppendsAgain(StateMachine):
    """K-6: an append does not check its session, so a retry appends twice
    (at-least-once retries).
    """

    def _execute(self, request: KvRequest, stamp: int) -> KvResponse:
        if request.op == "append" or any(step.op == "append" for step in _steps(request)):
            if self._sessions.answered(request) is not None:
                strike(self.applied + 1, keys_of(request))
            response = self._perform(request)
            self._sessions.record(request, response, stamp)
            return response
        return super()._execute(request, stamp)


class OneSession(StateMachine):
    """K-8: the session table is too small, so a client's session is evicted before it retries
    (session expiry).
    """

    def __init__(
        self,
        store: Any,
        applier: Any,
        probe: Any,
        config: MachineConfig,
        applied: int | None = None,
    ) -> None:
        small = msgspec.structs.replace(config, sessions_max=1)
        super().__init__(store, applier, probe, small, applied)

    def _execute(self, request: KvRequest, stamp: int) -> KvResponse:
        if self._sessions.answered(request) is None:  # it takes the place of another session
            strike(self.applied + 1)
        return super()._execute(request, stamp)


class AnswersForgotten(StateMachine):
    """K-12: the reply to a retry says that the request was done, but omits what it read (against
    Raft thesis 6.3: the session stores the response).
    """

    def _execute(self, request: KvRequest, stamp: int) -> KvResponse:
        answered = self._sessions.answered(request)
        if answered is not None and answered.ok and isinstance(answered.value, list):
            strike(self.applied + 1, keys_of(request))
            return KvResponse(True, [None] * len(answered.value))
        return super()._execute(request, stamp)


class FirstComparisonOnly(StateMachine):
    """K-10: only the first comparison of a transaction is evaluated, so a token can be granted
    twice (no public case known).
    """

    def _perform(self, request: KvRequest) -> KvResponse:
        kept, compared = [], 0
        for step in _steps(request):
            compared += step.op == "compare"
            if step.op != "compare" or compared == 1:
                kept.append(step)
        if compared > 1:
            strike(self.applied + 1, keys_of(request))
        if kept:
            request = msgspec.structs.replace(request, value=kept)
        return super()._perform(request)


class TornTransactions(StateMachine):
    """K-7: the first write of a transaction becomes durable before the others (two batches where
    one was needed).
    """

    def _perform(self, request: KvRequest) -> KvResponse:
        steps = _steps(request)
        if not steps:
            return super()._perform(request)
        response, changes = transact(self._rows.get, steps)
        for position, (key, value) in enumerate(changes.items()):
            if value is None:
                self._rows.delete(key)
                continue
            if position == 0 and len(changes) > 1:
                strike(self.applied + 1, keys_of(request))
                self.store.batch([(key, value)], sync=True)
                self._probe.reach("eng.after_apply_before_set_applied")
            self._rows.put(key, value)
        return response


def _steps(request: KvRequest) -> Any:
    """Return the micro-operations of a transaction, or nothing for other requests."""
    return micro_operations(request.value) if request.op == "txn" else ()


BUGS = (
    bug_of(
        StaleReads,
        shows="a node that is behind, or a leader that is cut off",
        caught_by=("linearizable", "isolation", "raft"),
        scenario=BugScenario(workload="register"),
        replica=StaleReads,
    ),
    bug_of(
        KeysOneByOne,
        shows="reads at a node that is behind",
        caught_by=("long-fork",),
        scenario=BugScenario(workload="long-fork", rate=60.0),
        replica=KeysOneByOne,
    ),
    bug_of(
        AppendsAgain,
        shows="retries; a leader that crashes before it replies",
        caught_by=("isolation",),
        scenario=BugScenario(workload="append", options={"insists": True}),
        machine=AppendsAgain,
    ),
    bug_of(
        TornTransactions,
        shows="a crash at eng.after_apply_before_set_applied",
        caught_by=("bank", "agreement"),
        scenario=BugScenario(
            workload="bank",
            nemesis=("crash-replay",),
            options={"interval_s": 0.2, "read_percent": 30},
        ),
        machine=TornTransactions,
    ),
    bug_of(
        OneSession,
        shows="retries; a leader that crashes before it replies",
        caught_by=("counter",),
        scenario=BugScenario(workload="counter", options={"insists": True}),
        machine=OneSession,
    ),
    bug_of(
        FirstComparisonOnly,
        shows="two concurrent comparisons",
        caught_by=("bank", "fenced-lock"),
        scenario=BugScenario(workload="bank"),
        machine=FirstComparisonOnly,
    ),
    bug_of(
        TokenIgnored,
        shows="reads at a node that is behind",
        caught_by=("session",),
        scenario=BugScenario(workload="session"),
        replica=TokenIgnored,
    ),
    bug_of(
        AnswersForgotten,
        shows="a leader that crashes before it replies",
        caught_by=("total-queue",),
        scenario=BugScenario(workload="queue"),
        machine=AnswersForgotten,
    ),
)
