"""One store for all workloads of systems, with habits of cheating that can be switched on.

`run_store` runs it in virtual time with the plan of a real run: its generators, clients and
checkers. Only processes and sockets are left out. The store restarts once, under load.
"""

from __future__ import annotations

from collections import Counter, defaultdict, deque
from collections.abc import Collection
from copy import deepcopy
from functools import partial
from types import SimpleNamespace
from typing import Any, NamedTuple

from msgspec.structs import replace
from tiny_world import TinyWorld

from reprise.cluster.requests import MISSING, Reply, ok, refused, unknown
from reprise.cluster.systems.system import Fail, Missing, System
from reprise.cluster.worlds.tape import Tape
from reprise.commands.campaign.systems.plan import all_methods, plan_system
from reprise.commands.campaign.systems.resolved_run import resolve
from reprise.harness.checkers.acceptance import Acceptance
from reprise.harness.checkers.checker import Run
from reprise.harness.checkers.run.availability import CATCH_UP
from reprise.harness.history.journal import HistoryJournal
from reprise.harness.runner import interpreter
from reprise.harness.runner.client import WrongAnswer
from reprise.harness.scenario import Scenario
from reprise.harness.verdict import RunJudgement, judge

HABITS = {
    "honest": "has no habit",
    "forgets": "forgets all at a restart",
    "idle": "acknowledges each write and does nothing",
    "twice": "does each write twice",
    "refuses": "refuses every write",
    "empty": "always answers as if it were empty",
    "garbage": "answers every fifth time with bytes that cannot be decoded",
    "invents": "answers every fifth time with a number that nobody wrote",
    "lags": "answers from a copy that is a moment old",
    "frozen": "answers from a copy that stays as it was at the restart",
}

LAYOUTS = {
    "single": "one node",
    "peers": "three nodes that all serve",
    "replicas": "three nodes, of which two refuse writes",
    "followers": "three nodes, of which two refuse everything",
}
LEADER = "n2"

MS = 1_000_000
LOAD_S = 1.5
DOWN_NS, UP_NS = 700 * MS, 750 * MS
LEASE_NS, LAG_NS = 100 * MS, 150 * MS
INVENTED = 987_654_321
READS = ("read", "elements", "added_once", "effects", "count", "balances", "watch")
LOOKS = (*READS, "txn", "dequeue", "acquire")
"""The methods whose answer tells what the store holds."""


class Call(NamedTuple):
    """A call of a client's method, as the client saw it; `outcome` is ok, fail or info."""

    node: str
    method: str
    arguments: Any
    outcome: str
    result: Any
    called_ns: float
    returned_ns: float


def only_reads(method: str, arguments: Any) -> bool:
    return method in READS or (method == "txn" and all(step[0] == "r" for step in arguments[0]))


class Data:
    """A correct store, whose methods are those of a client."""

    def __init__(self) -> None:
        self.values, self.lists, self.accounts = {}, defaultdict(list), Counter()
        self.queue, self.events, self.sessions = deque(), [], {}
        self.now_ns = self.sum = self.compacted = self.token = self.fence = self.held_until_ns = 0

    def read(self, key):
        return self.values.get(key)

    def write(self, key, value):
        self.values[key] = value
        self.events.append((len(self.events) + 1, key, value))
        return len(self.events)

    def cas(self, key, old, new):
        return self.read(key) == old and self.write(key, new)

    def delete(self, key):
        return None if self.read(key) is None else self.write(key, None)

    def watch(self, prefix, after):
        if after < self.compacted:
            return {"compacted": self.compacted}
        return [[*event] for event in self.events[after:] if event[1].startswith(prefix)]

    def compact(self):
        self.compacted = max(0, len(self.events) - 10)

    def add(self, element):
        self.lists["set"].append(element)

    def elements(self):
        return [*self.lists["set"]]

    def add_once(self, session, number, element):
        if number > self.sessions.get(session, (0, None))[0]:
            self.lists["once"].append(element)
            self.sessions[session] = (number, len(self.lists["once"]))
        return self.sessions[session][1]

    def added_once(self):
        return [*self.lists["once"]]

    def submit(self, job):
        self.lists["jobs"].append(job)

    def effects(self):
        return [*self.lists["jobs"]]

    def txn(self, operations):
        done = []
        for f, key, value in operations:
            if f == "append":
                self.lists[key].append(value)
            done.append([f, key, value if f == "append" else [*self.lists[key]]])
        return done

    def increment(self, amount):
        self.sum += amount

    def count(self):
        return self.sum

    def enqueue(self, element):
        self.queue.append(element)

    def dequeue(self):
        return self.queue.popleft() if self.queue else None

    def transfer(self, source, target, amount):
        self.accounts.update({source: -amount, target: amount})

    def balances(self):
        return dict(self.accounts)

    def acquire(self):
        if self.now_ns < self.held_until_ns:
            return None
        self.token, self.held_until_ns = self.token + 1, self.now_ns + LEASE_NS
        return self.token

    def release(self, token):
        if token == self.token:
            self.held_until_ns = 0

    def stop_renewing(self, _token):
        pass

    def fenced_write(self, token, _value):
        self.fence = max(self.fence, token)
        return token == self.fence


class Store:
    """`Data` behind a habit."""

    def __init__(self, habit: str, data: type[Data] = Data, layout: str = "single") -> None:
        assert habit in HABITS
        assert layout in LAYOUTS
        self.habit, self.layout = habit, layout
        self.nodes = ("n1",) if layout == "single" else ("n1", "n2", "n3")
        self.calls: list[Call] = []
        self.data, self.copy = data(), data()
        self.log: deque[tuple[int, str, Any]] = deque()
        """The writes that `copy` lacks, with their times."""
        self.looks = 0

    def restart(self) -> None:
        if self.habit == "forgets":
            self.data = Data()

    def end_load(self, now_ns: int) -> None:
        """Called between the load and the final operations."""

    def serves(self, node: str, *, reads: bool) -> bool:
        refuses = self.layout == "followers" or (self.layout == "replicas" and not reads)
        return node == LEADER or not refuses

    def answer_at(self, _node: str, now_ns: int, method: str, arguments: Any) -> Any:
        return self.answer(now_ns, method, arguments)

    def answer(self, now_ns: int, method: str, arguments: Any) -> Any:
        call = (now_ns, method, arguments)
        habit = self.habit
        reads = only_reads(method, arguments)
        if habit == "refuses" and not reads:
            raise Fail("read-only")
        if habit == "idle":
            return apply(deepcopy(self.data), *call)
        result = apply(self.data, *call)
        if habit == "twice" and method != "dequeue":
            apply(self.data, *call)
        # Writes look at the newest data, unless all they do is to ask for something.
        asks = reads or method in ("dequeue", "acquire", "fenced_write")
        if habit == "empty" and (asks or method in LOOKS):
            return apply(Data(), *call)
        if habit in ("lags", "frozen") and asks:
            until_ns = now_ns - LAG_NS if habit == "lags" else DOWN_NS
            while self.log and self.log[0][0] <= until_ns:
                apply(self.copy, *self.log.popleft())
            result = apply(self.copy if reads else deepcopy(self.copy), *call)
        self.log.append(call)
        self.looks += method in LOOKS
        if habit in ("garbage", "invents") and method in LOOKS and self.looks % 5 == 0:
            if habit == "garbage":
                raise WrongAnswer("n1 answered with NUL bytes")
            return with_value(method, result, INVENTED)
        return result


def apply(data: Data, now_ns: int, method: str, arguments: Any) -> Any:
    data.now_ns = now_ns
    return getattr(data, method)(*arguments)


def with_value(method: str, result: Any, value: Any) -> Any:
    """The `result` of `method`, with `value` where a stored one belongs."""
    match method:
        case "elements" | "effects" | "added_once":
            return [*result, value]
        case "balances":
            return {**result, "a0": value}
        case "txn":
            return [[f, key, [*seen, value] if f == "r" else seen] for f, key, seen in result]
        case "watch" if isinstance(result, dict):
            return {"compacted": value}
        case "watch":
            return [[revision, key, value] for revision, key, _ in result]
    return value


class StoreWorld(TinyWorld):
    """The nodes of a `Store`."""

    first_start_ns = 0

    def __init__(self, store: Store, tape: Tape) -> None:
        super().__init__()
        self.store, self.nodes, self.delays = store, store.nodes, tape.stream("delays")
        self.kernel.at(DOWN_NS, store.restart)

    def connect(self, node):
        return SimpleNamespace(invoke=partial(self._invoke, node), close=lambda: None)

    async def _invoke(self, node: str, method: str, arguments: Any, _timeout_ns: int) -> Reply:
        called_ns = self.now_ns()
        reply = await self._reply(node, method, arguments)
        outcome = "ok" if reply.status == "ok" else "fail" if reply.definite else "info"
        call = Call(node, method, arguments, outcome, reply.value, called_ns, self.now_ns())
        self.store.calls.append(call)
        return reply

    async def _reply(self, node: str, method: str, arguments: Any) -> Reply:
        if self._is_down():
            await self.sleep(MS)
            return refused("no client", "connection refused")
        if await self._arrives():
            if not self.store.serves(node, reads=only_reads(method, arguments)):
                return refused("failed", "not the leader")
            try:
                reply = ok(self.store.answer_at(node, self.now_ns(), method, arguments))
            except Fail as failure:
                reply = refused(MISSING if isinstance(failure, Missing) else "failed", str(failure))
            except ConnectionError:
                return unknown("ConnectionError", "the store has hung up")
            # A queue that delivers at least once would send a lost reply again.
            if await self._arrives() or method == "dequeue":
                return reply
        return unknown("ConnectionResetError", "connection reset")

    async def _arrives(self) -> bool:
        await self.sleep(self.delays.between(MS, 15 * MS))
        return not self._is_down()

    def _is_down(self) -> bool:
        return DOWN_NS <= self.now_ns() < UP_NS

    def trace(self):
        return []

    def serves(self):
        return True

    async def not_ready(self, _names):
        return {}


class OnlyWaits:
    """A nemesis without its healing, for which this world has nothing to do."""

    def __init__(self, nemesis) -> None:
        self.nemesis, self.fs = nemesis, nemesis.fs

    async def setup(self, world):
        pass

    async def invoke(self, world, operation):
        if operation.f in ("resume", "start"):
            return operation.completed("info")
        if operation.f == CATCH_UP:
            world.store.end_load(world.now_ns())
        return await self.nemesis.invoke(world, operation)

    async def undo(self, world):
        pass


class Described(System):
    """The times of the store."""

    settle_s = 0.2
    recovery_timeout_s = 1
    final_timeout_s = 4
    command = client = None


def run_store(
    store: Store,
    workload: str,
    methods: Collection[str] = (),
    seed: int = 0,
    rate: float = 100.0,
    *,
    accept: tuple[str, ...] = (),
    **options: Any,
) -> tuple[RunJudgement, Run]:
    """Run `workload` with a client that has `methods`, by default all."""
    scenario = Scenario(
        workload=workload,
        system="store",
        world="local",
        nodes=len(store.nodes),
        concurrency=3,
        nemesis=["none"],
        time_limit_s=LOAD_S,
        rate=rate * len(workload.split("+")),
        options=options,
    )
    tape, journal = Tape(seed), HistoryJournal()
    system = Described()
    system.nodes = len(store.nodes)
    test = plan_system(resolve(scenario, system), tape, methods or all_methods(workload)).test
    test, world = replace(test, nemesis=OnlyWaits(test.nemesis)), StoreWorld(store, tape)
    world.kernel.run(interpreter.run(test, world, journal, tape.stream("generator")))
    assert not journal.first_error, journal.first_error
    history = journal.operations
    run = Run(nodes=world.nodes, history=history, trace=[], options=test.options, final_state={})
    judgement = judge(
        test.checkers,
        run,
        stimuli=test.stimuli,
        harness_facts=journal.facts,
        acceptance=Acceptance(accept),
    )
    return judgement, run
