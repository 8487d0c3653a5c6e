"""The ending of a system's run reads everything back, and every answer is judged."""

import pytest
from cheating_store import LOAD_S, UP_NS, Data, Store, run_store
from tiny_world import TinyWorld

from reprise.cluster.systems.system import Fail
from reprise.cluster.trace import Fault, Stopped
from reprise.cluster.worlds.run_settings import RunSettings
from reprise.cluster.worlds.run_signals import RunSignals
from reprise.harness.checkers.checker import Run
from reprise.harness.checkers.objects.further_rules import set_at_each_node
from reprise.harness.checkers.run.client_doubts import ClientDoubts
from reprise.harness.checkers.run.read_back import FinalAnswers
from reprise.harness.checkers.run.recovery import LockAwareRecovery
from reprise.harness.generator import each_thread, limit
from reprise.harness.history.operation import NEMESIS, Operation
from reprise.harness.records.failure_cause import signatures_of
from reprise.harness.verdict import results
from reprise.nemesis.episodes.refusals import RefusalWatch, Refused
from reprise.nemesis.ready import until_ready
from reprise.workloads.drain import AcknowledgedQueue
from reprise.workloads.user_operations import with_answers_of

SECOND = 10**9
KEYS = ("read", "write", "cas", "delete")
HEALED = [(NEMESIS, "info", "catch-up", None)]


def run_of(*calls, trace=()):
    """A run of calls, one a second: (node, outcome, name, value, and perhaps an error)."""
    history = []
    for number, (node, outcome, f, value, *error) in enumerate(calls):
        at = {"process": NEMESIS if node == NEMESIS else number, "time_ns": number * SECOND}
        first = "info" if node == NEMESIS else "invoke"
        history.append(Operation(type=first, f=f, value=value, **at))
        history.append(
            Operation(type=outcome, f=f, value=value, node=node, error="".join(error), **at)
        )
    return Run(nodes=("n1", "n2"), history=history, trace=trace, options={}, final_state={})


def result_of(world, call):
    returned = []

    async def keep():
        returned.append(await call)

    world.kernel.run(keep())
    return returned[0]


class ForgetsOldLists(Data):
    """Loses its first list after the load."""

    def txn(self, operations):
        if self.now_ns > LOAD_S * SECOND:
            self.lists.pop(0, None)
        return super().txn(operations)


class KeepsDeleted(Data):
    """A delete does nothing."""

    def delete(self, key):
        pass


class OneKeyUnreadable(Data):
    """The second register cannot be read after the restart."""

    def read(self, key):
        if key == "r1" and self.now_ns > UP_NS:
            raise Fail("bad checksum")
        return super().read(key)


class ReadOnlyLater(Data):
    """Takes no element after the restart."""

    def add(self, element):
        if self.now_ns > UP_NS:
            raise Fail("read-only")
        return super().add(element)


class NeverMatches(Data):
    """Every comparison fails."""

    def cas(self, *_):
        return False


class DirtyBalances(Data):
    """Shows a transfer that nobody made, until the restart."""

    def balances(self):
        return {"a0": -(10**9), "a1": 10**9} if self.now_ns < UP_NS else super().balances()


class LosesAnEvent(Data):
    """No longer has its first change after the load."""

    def watch(self, prefix, after):
        return super().watch(prefix, max(after, self.now_ns > LOAD_S * SECOND))


class OneKeyUnwritable(Data):
    """The first watched key takes no change after the restart."""

    def write(self, key, value):
        if key == "watched0" and self.now_ns > UP_NS:
            raise Fail("locked")
        return super().write(key, value)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("data", "workload", "options", "cause"),
    [
        (ForgetsOldLists, "append", {"keys": 1, "elements_max": 4}, "isolation: "),
        (
            ForgetsOldLists,
            "append",
            {"keys": 1, "elements_max": 4, "promise": "serializable"},
            "isolation: acknowledged-survives",
        ),
        (OneKeyUnwritable, "watch", {"keys": 3}, "keys: keys-take-writes"),
        (KeepsDeleted, "register", {}, "last values: acknowledged-survives (delete lost)"),
        (OneKeyUnreadable, "register", {"keys": 2}, "read-back: data-is-readable"),
        (ReadOnlyLater, "set", {}, "keys: takes-writes"),
        (NeverMatches, "register", {}, "linearizable: false-mismatch"),
        (DirtyBalances, "bank", {}, "bank: balance-invented"),
    ],
)
def test_the_ending_finds_what_the_load_lets_pass(data, workload, options, cause):
    """A correct store passes."""
    methods = KEYS if workload == "register" else ()

    def judged(data):
        return results(run_store(Store("honest", data), workload, methods, **options)[0])

    assert signatures_of(judged(data))[0].startswith(cause)
    assert judged(Data).valid is True


@pytest.mark.slow
@pytest.mark.parametrize(("since_ns", "valid"), [(UP_NS, False), (0, "unknown")])
def test_a_set_of_keys_that_could_be_read_must_stay_readable(since_ns, valid):
    """If no read has ever worked, the client may be wrong."""

    class Unreadable(Data):
        def read(self, key):
            if self.now_ns > since_ns:
                raise Fail("bad checksum")
            return super().read(key)

    assert run_store(Store("honest", Unreadable), "set", ("read", "write"))[0].valid == valid


@pytest.mark.parametrize(
    ("node", "key", "valid"), [("n1", "b", "unknown"), ("n1", "a", True), ("n2", "b", True)]
)
def test_each_final_operation_of_a_user_needs_an_answer(node, key, valid):
    """One answer is enough, and a node that has given none may still recover."""
    run = run_of(*HEALED, ("n1", "ok", "find", "a"), (node, "fail", "find", key, "bad checksum"))

    assert FinalAnswers().check(run).valid == valid


@pytest.mark.slow
def test_the_last_watch_begins_at_the_beginning():
    """The watchers of the load have long passed the event that is lost."""
    judgement, _ = run_store(Store("honest", LosesAnEvent), "watch", compact_percent=0)

    assert signatures_of(results(judgement))[0].startswith("watch: event-missing")


@pytest.mark.slow
def test_an_operation_that_is_always_refused_is_no_pass():
    """A `Fail` does not say that another value was found."""

    class NoCas(Data):
        def cas(self, *_):
            raise Fail("unknown command")

    found = results(
        run_store(Store("honest", NoCas), "register", read_percent=20, cas_percent=40)[0]
    )

    assert found.blocks_pass
    assert "cas never succeeded" in found.evidence[0]["what"]


@pytest.mark.slow
def test_a_complete_read_ends_the_wait_for_settling(monkeypatch):
    """The store lags for much less than it may."""
    monkeypatch.setattr("cheating_store.Described.settle_s", 60)

    judgement, run = run_store(Store("lags"), "set", promise="durable")

    assert (judgement.valid, run.history[-1].time_ns < 3 * SECOND) == (True, True)


@pytest.mark.slow
def test_the_ending_grows_with_the_load_and_no_faster(monkeypatch):
    """Ten times the operations make about ten times the lists, and each is read once."""

    def final_reads(load_s):
        monkeypatch.setattr("cheating_store.LOAD_S", load_s)
        return run_store(Store("honest"), "append", elements_max=2)[0].facts["final_reads"]

    assert 7 < final_reads(20) / final_reads(2) < 13


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(4))
def test_a_lock_with_a_long_lease_is_given_back(monkeypatch, seed):
    """The load mostly ends while a client holds it."""
    monkeypatch.setattr("cheating_store.LEASE_NS", 1000 * SECOND)
    monkeypatch.setattr("cheating_store.UP_NS", 0)

    assert run_store(Store("honest"), "lock", seed=seed)[0].valid is True


@pytest.mark.parametrize(("release", "valid"), [("ok", False), ("info", "unknown")])
def test_a_lock_that_may_still_be_held_is_no_finding(release, valid):
    """One that was given back must be granted again."""
    load = [
        ("n1", "ok", "acquire", 1),
        ("n1", release, "release", 1),
        (NEMESIS, "info", "start", None),
    ]
    run = run_of(*load, *[("n1", "fail", "acquire", None, "held")] * 3)

    assert LockAwareRecovery(SECOND).check(run).valid == valid


def test_each_node_answers_for_its_own_set():
    """The last read of all is complete."""
    run = run_of(
        ("n1", "ok", "add", 7), *HEALED, ("n2", "ok", "read", []), ("n1", "ok", "read", [7])
    )

    [found] = set_at_each_node("set", run)

    assert "n2 lacks the acknowledged element 7" in found["what"]


@pytest.mark.parametrize(("unknown", "valid", "excused"), [(1, False, None), (2, True, 2)])
def test_a_dequeue_of_unknown_outcome_excuses_one_element(unknown, valid, excused):
    """Two are missing."""
    puts = [("n1", "ok", "enqueue", element) for element in (1, 2, 3)]
    takes = [("n1", "ok", "dequeue", element) for element in (3, None)]

    verdict = AcknowledgedQueue().check(
        run_of(*puts, *[("n1", "info", "dequeue", None)] * unknown, *takes)
    )

    assert (verdict.valid, verdict.facts.get("queue_excused")) == (valid, excused)


@pytest.mark.parametrize(("action", "valid"), [("heal", "unknown"), ("cut", True)])
def test_a_failed_assert_is_no_pass_unless_a_fault_is_in_force(action, valid):
    """It is counted either way."""
    trace = [Fault(at_ns=-1, node="", incarnation=0, action=action, target="n1>n2")]
    calls = [("n1", "ok", "audit", None), ("n1", "info", "audit", None, "failed assert: oversold")]

    verdict = ClientDoubts(()).check(run_of(*calls, trace=trace))

    assert (verdict.valid, verdict.facts) == (valid, {"client_asserts_failed": 1})
    assert all("oversold" in found["what"] for found in verdict.evidence)


@pytest.mark.parametrize(("f", "value"), [("find", None), ("peek", None), ("save", 5)])
def test_none_is_the_answer_of_a_users_reads(f, value):
    """Other operations keep their argument."""

    class FindsNothing:
        is_final = False

        async def ask(self, *_):
            return None

    carry = with_answers_of(["peek"], each_thread(limit(1, [{"f": "find", "value": 1}])))

    assert result_of(TinyWorld(), carry(FindsNothing(), Operation(f=f, value=5))) == value


@pytest.mark.parametrize(
    ("outcomes", "lasting"),
    [
        ("ok ok ok", []),
        ("ok fail ok", [Refused("key", "b")]),
        ("ok ok fail", [Refused("node", "n2")]),
        ("fail fail ok", [Refused("writes")]),
    ],
)
def test_an_episode_sees_what_is_still_refused(outcomes, lasting):
    """All of it has worked before. What nobody tries any more does not count."""
    calls = [("n1", "write", ["a", 1]), ("n1", "write", ["b", 2]), ("n2", "read", ["a", None])]
    refusals = RefusalWatch()
    for ends in (["ok"] * 3, outcomes.split()):
        refusals.count_from(0)
        made = [(node, end, f, value) for (node, f, value), end in zip(calls, ends, strict=True)]
        for event in run_of(*made).history:
            refusals.see(event)

    assert [*refusals.lasting(["n2"], 0)] == lasting
    assert not refusals.lasting(["n2"], 9 * SECOND)


@pytest.mark.parametrize(
    ("known", "waiting", "waits"),
    [("torn at N", ["n1"], False), ("no peer", ["n1"], True), ("torn at N", ["n1", "n2"], True)],
)
def test_a_refusal_that_the_search_has_confirmed_is_not_waited_for_again(known, waiting, waits):
    """Another message, or another node that does not serve, gets the full timeout."""

    class Exiting(TinyWorld):
        nodes, first_start_ns = ("n1", "n2"), 0
        signals = RunSignals()
        settings = RunSettings(lasting_exits=(known,))

        def trace(self):
            ending = {"node": "n1", "cause": "error", "exit_code": 1}
            return [
                Stopped(at_ns=0, incarnation=n, message=f"torn at {n}", **ending) for n in (1, 2, 3)
            ]

        async def not_ready(self, _names=()):
            return dict.fromkeys(waiting, "it is down")

        def is_given_up(self, _node):
            return False

        def grace_ns(self, _limit_ns):
            return 0

    world = Exiting()

    assert [*result_of(world, until_ready(world))] == waiting
    assert (world.now_ns() >= 30 * SECOND) is waits
