"""A user's sequential model, against the shipped checker and on states of many kinds."""

from collections import Counter, OrderedDict, deque
from dataclasses import dataclass, field
from itertools import count
from random import Random
from unittest.mock import ANY

import pytest
from msgspec.structs import replace

import reprise
from reprise import Operation, Promise, Run, operation, unique
from reprise.harness.check.run_checker import LinearizableObject
from reprise.harness.history.paired import paired
from reprise.harness.history.promise_calls import call_value
from reprise.workloads.promise.definition import define
from reprise.workloads.promise.model import check_model

pytestmark = pytest.mark.slow


class Register:
    """One key."""

    value = None

    def read(self, _key):
        return self.value

    def write(self, _key, value):
        self.value = value

    def cas(self, _key, old, new):
        assert self.value == old
        self.value = new


class Registers(Promise):
    """The workload ``register``, as a user would write it."""

    model = Register
    read = reprise.read(["a", "b"])
    write = operation(["a", "b"], unique())
    cas = operation(["a", "b"], range(3), range(3))

    def key(self, call):
        return call.args[0]


def run_of(events):
    history = [replace(event, index=at, time_ns=at) for at, event in enumerate(events)]
    return Run(nodes=(), history=history, trace=(), options={}, final_state={})


def register_events(random, length, *, keys, values, lost, lies):
    """Five clients. A call whose reply is `lost` may take effect at any later time, or never."""
    registers = {key: Register() for key in keys}
    processes, pending, late = [*range(5)], {}, []

    def apply(call):
        key = call.value["args"][0]
        try:
            result = getattr(registers[key], call.f)(*call.value["args"])
        except AssertionError:
            return call.completed("fail")
        if call.f == "read" and random.random() < lies:
            result = values()
        return call.completed("ok", {**call.value, "result": result})

    while length or pending:
        thread = random.randrange(5)
        call = pending.pop(thread, None)
        if late and random.random() < 0.1:
            apply(late.pop())
        if call is None and length:
            length -= 1
            f, key = random.choice(["read", "write", "cas"]), random.choice(keys)
            args = {"read": [], "write": [values()], "cas": [registers[key].value, values()]}[f]
            value = call_value([key, *args], reads=f == "read")
            pending[thread] = Operation(process=processes[thread], f=f, value=value)
            yield pending[thread]
        elif call is not None and call.type != "invoke":
            yield call
        elif call is not None and random.random() < lost:
            late += [call] * random.randrange(2)
            processes[thread] += 5
            yield call.completed("info")
        elif call is not None:
            pending[thread] = apply(call)


def as_shipped(event):
    key, *rest = event.value["args"]
    value = event.value.get("result") if event.f == "read" else rest[0]
    return replace(event, value=[key, rest if event.f == "cas" else value])


def test_a_users_register_agrees_with_the_shipped_checker(thorough):
    """The histories have repeated values, failures, unknown outcomes and wrong reads."""
    random, verdicts = Random(1), Counter()
    shipped = LinearizableObject("cas-register", keyed=True)
    while verdicts.total() < (10_000 if thorough else 200):
        shape = {"keys": random.choice(["a", "ab"]), "lost": 0.25, "lies": 0.4}
        length = random.randint(4, 20)
        events = [*register_events(random, length, values=lambda: random.randrange(5), **shape)]
        outcomes = check_model(define(Registers), paired(run_of(events).history))
        is_invalid = shipped.check(run_of(map(as_shipped, events))).valid is False

        assert "unknown" not in [outcome.valid for outcome in outcomes]
        assert any(outcome.valid is False for outcome in outcomes) == is_invalid, events
        verdicts["invalid" if is_invalid else "valid"] += 1
    print(dict(verdicts))  # noqa: T201 - the proof's counts

    assert min(verdicts["valid"], verdicts["invalid"]) > verdicts.total() / 4


@pytest.mark.parametrize(("lost", "is_valid"), [(0, True), (0.01, True), (0, False)])
def test_a_long_history_of_one_register_is_decided(lost, is_valid, thorough):
    """It has five clients. The invalid history is wrong at its end."""
    length = 10_000 if thorough else 1_000
    shape = {"keys": "a", "values": count().__next__, "lost": lost, "lies": 0}
    events = [*register_events(Random(2), length, **shape)]
    if not is_valid:
        events += calls(("read", ["a"], -1), process=length)
    [checker] = Registers.workload().checkers

    assert checker.check(run_of(events)).valid is is_valid


def calls(*rows, process=0):
    """One call after the other; the result ``...`` is an unknown outcome."""
    for number, (f, args, result) in enumerate(rows, process):
        call = Operation(process=number, f=f, value={"args": args})
        yield call
        yield call.completed("info" if result is ... else "ok", {"args": args, "result": result})


def test_many_unknown_writes_hide_no_stale_read():
    """Trying each subset of 40 writes would never end."""
    unknown = [("write", ["a", value], ...) for value in range(10, 50)]
    rows = [("write", ["a", 1], None), *unknown, ("write", ["a", 2], None), ("read", ["a"], 1)]

    [outcome] = check_model(define(Registers), paired(run_of(calls(*rows)).history))

    assert outcome.valid is False
    assert "read('a') returned 1" in outcome.words
    assert "the model returns 2" in outcome.words


def test_out_of_budget_is_unknown():
    """It is neither a pass nor a finding."""
    rows = [("write", ["a", value], None) for value in range(100)]

    [outcome] = check_model(define(Registers), paired(run_of(calls(*rows)).history), 1_000)

    assert outcome.valid == "unknown"


@pytest.mark.parametrize("container", [list, deque, dict, OrderedDict, Counter])
@pytest.mark.parametrize(("taken", "valid"), [([1, 2], True), ([2, 1], True), ([1, 1], False)])
def test_states_that_differ_only_in_their_order_are_kept_apart(container, taken, valid):
    """Two concurrent puts leave dicts that are equal, but yield their items differently."""

    @dataclass(slots=True)
    class Queue:
        items: object = field(default_factory=container)

        def put(self, item):
            self.items = container(dict.fromkeys([*self.items, item], 1))
            return ANY

        def listed(self):
            return tuple(self.items)

    class Queued(Promise):
        model = Queue
        put = operation(unique())
        listed = reprise.read()

    events = [*calls(("put", [1], "id"), ("put", [2], "id"), ("listed", [], taken))]
    events[1], events[2] = events[2], events[1]

    assert Queued.workload().checkers[0].check(run_of(events)).valid is valid


@pytest.mark.parametrize(("members", "valid"), [([2, 1], "unknown"), ([1], False)])
def test_a_model_that_raises_for_one_key_hides_no_violation_of_another(members, valid):
    """The other key's answer has a list inside a dict, where the model has a set."""

    class Team:
        def show(self, key):
            return {"b": {"members": {1, 2}}}[key]

    class Teams(Promise):
        model = Team
        show = reprise.read(["a", "b"])

        def key(self, call):
            return call.args[0]

    events = calls(("show", ["a"], None), ("show", ["b"], {"members": members}))

    verdict = Teams.workload().checkers[0].check(run_of(events))

    assert verdict.valid == valid
    assert verdict.evidence[0]["blocks_pass"]


@pytest.mark.parametrize(("found", "valid"), [(1, "unknown"), (2, "unknown"), (99, False)])
def test_a_call_without_a_key_hides_no_violation_of_a_key(found, valid):
    """But a write without a key may explain an answer."""

    class Partly(Registers):
        def key(self, call):
            return {"a": 1}[call.args[0]]

    strays = [("write", ["b", value], None) for value in range(2, 40)]
    events = calls(("write", ["a", 1], None), *strays, ("read", ["a"], found))

    verdict = Partly.workload().checkers[0].check(run_of(events))

    assert verdict.valid == valid
    assert verdict.evidence[0]["blocks_pass"]
