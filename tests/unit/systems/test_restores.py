"""A restored store must have what its backup had, may lack the rest, and invents nothing."""

import asyncio
from types import SimpleNamespace

import pytest
from msgspec.structs import replace

from reprise.cluster.trace import Restored, Stopped
from reprise.harness.checkers.checker import Run, Verdict
from reprise.harness.checkers.evidence import finding
from reprise.harness.checkers.objects.fenced_lock import FencedLock
from reprise.harness.checkers.objects.last_values import LastValues
from reprise.harness.checkers.objects.revisions import Revisions
from reprise.harness.checkers.run.availability import CATCH_UP
from reprise.harness.checkers.run.restores import Restores, across_restores
from reprise.harness.checkers.traits import Traits
from reprise.harness.history.operation import NEMESIS, Operation
from reprise.harness.history.paired import pair
from reprise.harness.history.restored import RestoreWindow, taken_back
from reprise.reports.finding_context import FindingContext
from reprise.reports.findings import cards
from reprise.workloads.acknowledged import Acknowledged
from reprise.workloads.system_promises import PROMISES, isolation, with_further_rules

NODES = ("n1", "n2", "n3")
APPLIED, KILLED, RESTORED = 100, 200, 300


def history(*calls):
    """Each call has the time of its invocation, a name, an argument, and perhaps a result."""
    events = []
    for time_ns, f, argument, *result in calls:
        begun = Operation(time_ns=time_ns, f=f, value=argument)
        value = result[0] if result else argument
        events += [begun, replace(begun, time_ns=time_ns + 1, type="ok", value=value, node="n1")]
    return [replace(event, index=index) for index, event in enumerate(events)]


def run_of(events, *more, applied_ns=APPLIED):
    times = {"at_ns": RESTORED, "began_ns": KILLED, "applied_ns": applied_ns}
    trace = [Restored(node=node, incarnation=1, saved_at="n1", **times) for node in NODES]
    return Run(nodes=NODES, history=events, trace=[*trace, *more], options={}, final_state={})


def judged(workload, *calls, **more):
    checker = across_restores(PROMISES[workload]["linearizable"]())
    return checker.check(run_of(history(*calls), **more))


@pytest.mark.parametrize(
    ("elements", "valid"),
    [([1], True), ([1, 2], True), ([], False), ([2], False), ([1, 7], False)],
)
def test_a_restored_set_has_the_applied_elements_and_perhaps_later_ones(elements, valid):
    """A client had seen the later one."""
    before = [(10, "add", 1), (110, "add", 2), (120, "read", None, [1, 2])]

    assert judged("set", *before, (310, "read", None, elements)).valid is valid


@pytest.mark.parametrize(("value", "valid"), [(2, True), (3, True), (1, False), (None, False)])
def test_a_restored_register_is_not_older_than_its_backup(value, valid):
    """The finding says when the backup was taken."""
    writes = [(10, "write", ["k", 1]), (20, "write", ["k", 2]), (110, "write", ["k", 3])]

    verdict = judged("register", *writes, (310, "read", ["k", None], ["k", value]))

    assert verdict.valid is valid
    assert all("got a backup of n1" in found["circumstances"] for found in verdict.evidence)


@pytest.mark.parametrize(("total", "valid"), [(10, True), (110, True), (100, False), (20, False)])
def test_a_restored_counter_has_each_applied_increment_once(total, valid):
    """A restore that also replays a log would count one twice."""
    calls = [(10, "add", 10), (110, "add", 100), (310, "read", None, total)]

    assert judged("counter", *calls).valid is valid


@pytest.mark.parametrize(
    ("later", "valid"), [([1, 2, 3, 4], True), ([3, 4], True), ([1, 2], False)]
)
def test_a_dequeue_after_the_backup_excuses_no_other_message(later, valid):
    """Its own message may come again. An empty queue had none."""
    calls = [(10 * element, "enqueue", element) for element in (1, 2, 3, 4)]
    calls += [(110, "dequeue", None, 1), (120, "dequeue", None, 2), (130, "dequeue", None, None)]
    calls += [(300 + 10 * element, "dequeue", None, element) for element in later]
    checker = across_restores(PROMISES["queue"]["at-least-once"]())

    assert checker.check(run_of(history(*calls))).valid is valid


def test_a_dequeue_that_found_nothing_has_taken_nothing():
    """With an unknown outcome it would explain any lost element."""
    events = history((10, "enqueue", 1), (110, "dequeue", None, None), (120, "dequeue", None, 1))

    changed = taken_back(events, [RestoreWindow(APPLIED, RESTORED)])

    assert [event.type for event in changed[1::2]] == ["ok", "fail", "info"]


def test_the_story_of_a_later_finding_has_the_restore():
    """One line stands for all nodes."""
    run = run_of(history((10, "write", ["k", 1]), (310, "read", ["k", None])))
    verdict = across_restores(PROMISES["register"]["linearizable"]()).check(run)

    [card] = cards(
        verdict.evidence, FindingContext(history=run.history, trace=run.trace, system=True)
    )

    [line] = [line for line in card.lines if line.sign == "restored"]
    assert line.text == "was wiped, and got the backup that n1 had saved"


def test_a_restore_hides_no_stale_read_from_before_it():
    """That read lies in the time which the restore takes back."""
    calls = [
        (10, "write", ["k", 1]),
        (110, "write", ["k", 2]),
        (120, "read", ["k", None], ["k", 1]),
    ]

    verdict = judged("register", *calls, (310, "read", ["k", None], ["k", 1]))

    assert verdict.valid is False
    assert "circumstances" not in verdict.evidence[0]


@pytest.mark.parametrize(
    ("invariant", "valid"), [("time-limit", "unknown"), (None, "unknown"), ("stimulus", True)]
)
def test_a_checker_that_gives_up_or_fails_before_a_restore_gives_no_pass(invariant, valid):
    """The restore takes back what it would have found. A part may show too little, though."""

    class GivesUp:
        name, traits = "data", Traits(promise="data", judges_part=True)

        def check(self, run):
            if not run.is_cut_off:
                return Verdict(valid=True)
            if invariant is None:
                raise RecursionError
            return Verdict(valid="unknown", evidence=[finding(self.name, invariant, "not judged")])

    assert across_restores(GivesUp()).check(run_of([])).valid == valid


def transfer(amount):
    return {"from": "a", "to": "b", "amount": amount}


def balances(amount):
    return {"a": -amount, "b": amount}


def appended(time_ns, element):
    return (time_ns, "txn", [["append", 1, element]])


REGISTER = [(10, "write", ["k", 1]), (110, "write", ["k", 2]), (310, "write", ["k", 3])]
SET = [(10, "add", 1), (110, "add", 2), (310, "add", 3), (320, "read", None, [1, 3])]
LISTS = [appended(10, 1), appended(110, 2), appended(310, 3)]
COUNTER = [(10, "add", 10), (110, "add", 100), (310, "read", None, 10), (320, "add", 1000)]
BANK = [(10, "transfer", transfer(1)), (110, "transfer", transfer(20))]
BANK += [(310, "read", None, balances(1)), (320, "transfer", transfer(300))]
BANK += [(330, "read", None, balances(301))]
QUEUE = [(10, "enqueue", 1), (110, "enqueue", 2), (310, "enqueue", 3), (320, "dequeue", None, 1)]
LATE = {
    "register linearizable": (REGISTER, ("read", ["k", None]), ["k", 3], ["k", 2]),
    "register durable": (REGISTER, ("read", ["k", None]), ["k", 3], ["k", 2]),
    "set linearizable": (SET, ("read", None), [1, 3], [1, 2, 3]),
    "set durable": (SET, ("read", None), [1, 3], [1, 2, 3]),
    "counter linearizable": (COUNTER, ("read", None), 1010, 1110),
    "bank durable": (BANK, ("read", None), balances(301), balances(321)),
    **{
        f"append {model}": (
            LISTS,
            ("txn", [["r", 1, None]]),
            [["r", 1, [1, 2, 3]]],
            [["r", 1, [1, 3, 2]]],
        )
        for model in ("strict-serializable", "read-committed")
    },
}
"""The calls so far, the last read, a right answer, and one after a replay of the second write."""


def judged_after_the_faults(name, calls, *last_calls):
    workload, promise = name.split()
    checker = isolation(promise) if workload == "append" else PROMISES[workload][promise]()
    healed = Operation(time_ns=390, process=NEMESIS, type="info", f=CATCH_UP)
    events = [*history(*calls), healed, *history(*last_calls)]
    events = [replace(event, index=index) for index, event in enumerate(events)]
    return across_restores(with_further_rules(workload, promise, checker)).check(run_of(events))


@pytest.mark.parametrize("name", LATE)
def test_a_write_since_the_backup_takes_effect_before_the_restore_or_never(name):
    """A store that replays it at a later start puts it over newer ones."""
    calls, read, right, replayed = LATE[name]

    assert judged_after_the_faults(name, calls, (400, *read, right)).valid is True
    assert judged_after_the_faults(name, calls, (400, *read, replayed)).valid is False


@pytest.mark.parametrize(("order", "valid"), [([2, 3], True), ([3], True), ([3, 2], False)])
def test_a_message_since_the_backup_is_not_enqueued_again_behind_newer_ones(order, valid):
    """It may be there in its old place."""
    last = [(400 + 10 * at, "dequeue", None, item) for at, item in enumerate([*order, None])]

    assert judged_after_the_faults("queue linearizable", QUEUE, *last).valid is valid


@pytest.mark.parametrize("promise", ["every-event", "retained-events"])
@pytest.mark.parametrize(
    ("events", "invariants"),
    [
        ([[1, "k", 1], [3, "k", 3]], []),
        ([[1, "k", 1], [2, "k", 2], [3, "k", 3]], []),
        ([[1, "k", 1], [3, "k", 3], [4, "k", 2]], ["write-after-restore"]),
    ],
)
def test_a_watch_gets_no_write_since_the_backup_behind_a_newer_one(promise, events, invariants):
    """A store that replays it gives it a new revision, so the events are still in order."""
    writes = [(at, f, change, [*change, change[1]]) for at, f, change in REGISTER]
    watch = (400, "watch", None, {"after": 0, "events": events})

    verdict = judged_after_the_faults(f"watch {promise}", writes, watch)

    assert [found["invariant"] for found in verdict.evidence] == invariants


def test_a_write_that_was_held_during_the_restore_may_come_after_later_ones():
    """It was invoked before the restore had ended."""
    held = Operation(time_ns=250, process=1, f="txn", value=[["append", 1, 2]])
    read = (400, "txn", [["r", 1, None]], [["r", 1, [1, 3, 2]]])
    events = [*history(appended(10, 1), appended(310, 3), read), held]
    events += [replace(held, time_ns=320, type="ok")]
    events = [replace(event, index=-1) for event in sorted(events, key=lambda event: event.time_ns)]
    checker = with_further_rules("append", "strict-serializable", isolation("strict-serializable"))

    assert across_restores(checker).check(run_of(events)).valid is True


def test_a_dequeue_that_was_taken_back_removes_no_later_message():
    """Its own message has come again."""
    calls = [(10, "enqueue", 1), (110, "dequeue", None, 1), (310, "enqueue", 2)]
    last = [(400, "dequeue", None, 1), (410, "dequeue", None, None)]

    assert judged_after_the_faults("queue linearizable", calls, *last).valid is False


@pytest.mark.parametrize(("value", "valid"), [(3, True), (2, False), (None, False)])
def test_a_change_that_was_taken_back_does_not_replace_a_later_write(value, valid):
    """That holds for a delete too."""
    calls = [*REGISTER[:2], (120, "delete", ["k"]), REGISTER[2]]
    events = history(*calls, (400, "read-back", ["k", None], ["k", value]))

    assert across_restores(LastValues()).check(run_of(events)).valid is valid


def test_a_second_restore_of_the_same_backup_may_bring_back_what_was_overwritten_between():
    """The write between the two restores is taken back as well."""
    again = Restored(
        node="n1", incarnation=2, saved_at="n1", at_ns=360, began_ns=350, applied_ns=APPLIED
    )
    events = history(*REGISTER, (400, "read", ["k", None], ["k", 2]))
    checker = across_restores(PROMISES["register"]["linearizable"]())

    assert checker.check(run_of(events, again)).valid is True


def test_a_write_after_the_restore_must_stay():
    """Only the time before it is in doubt."""
    calls = [(10, "add", 1), (310, "add", 2), (320, "read", None, [1])]

    assert judged("set", *calls).valid is False


@pytest.mark.parametrize(("later", "valid"), [([1, 2], True), ([2, 1], False)])
def test_revisions_and_tokens_begin_anew_and_rise_from_there(later, valid):
    """They may be below those in the backup too."""
    numbers = dict(zip((10, 110, 310, 320), (8, 9, *later), strict=True))
    grants = history(*((at, "acquire", None, number) for at, number in numbers.items()))
    writes = [replace(grant, f="write", revision=grant.value or 0) for grant in grants]

    assert across_restores(FencedLock()).check(run_of(grants)).valid is valid
    assert across_restores(Revisions()).check(run_of(writes)).valid is valid


def test_what_was_taken_back_is_still_a_history():
    """No process goes on after an unknown outcome, and all events keep their places."""
    events = history((110, "add", 1), (120, "add", 2), (130, "read", None, [1, 2]), (310, "add", 3))

    changed = taken_back(events, [RestoreWindow(APPLIED, RESTORED)])

    assert pair(changed) == pair(events)
    assert [operation.type for operation in changed[1::2]] == ["info", "info", "fail", "ok"]


@pytest.mark.parametrize(
    ("read", "stopped", "applied_ns", "facts"),
    [
        ([1, 2], NODES, APPLIED, {"restores_proven": 1, "writes_in_backups": 1}),
        ([], NODES, APPLIED, {}),
        ([1], NODES[:2], APPLIED, {"restores_without_restart": 1}),
        ([1], NODES, 0, {"restores_of_unknown_data": 1}),
    ],
)
def test_the_line_needs_old_data_that_was_read_new_writes_and_a_restart_of_all(
    read, stopped, applied_ns, facts
):
    """A write that was not known to be in the backup proves nothing."""
    calls = [(10, "add", 1), (110, "add", 2), (310, "read", None, read), (320, "add", 3)]
    stops = [
        Stopped(at_ns=330, node=node, incarnation=2, cause="kill", exit_code=-9, message="")
        for node in stopped
    ]
    run = run_of(history(*calls, (340, "add", 4)), *stops, applied_ns=applied_ns)

    found = Restores(NODES).check(run).facts

    assert {name: count for name, count in found.items() if count} == facts


@pytest.mark.parametrize("counts_transfers", [True, False])
def test_a_constant_total_proves_no_restore(counts_transfers):
    """An empty backup has it too."""
    transfer = {"from": 0, "to": 1, "amount": 5}
    calls = [(10, "transfer", transfer), (310, "read", None, {0: 0, 1: 0})]
    calls += [(320, "transfer", transfer), (340, "transfer", transfer)]
    stops = [
        Stopped(at_ns=330, node=node, incarnation=2, cause="kill", exit_code=-9, message="")
        for node in NODES
    ]
    checker = Restores(NODES, counts_transfers=counts_transfers)

    facts = checker.check(run_of(history(*calls), *stops)).facts

    assert facts["restores_proven"] == counts_transfers


def test_the_last_reads_do_not_wait_for_what_a_restore_has_taken_back():
    """Where reads may be stale, that would cost the whole time in which data may settle."""

    async def carry(_caller, operation):
        return operation.value

    def add(element):
        asyncio.run(known(SimpleNamespace(is_final=False), Operation(f="add", value=element)))

    known = Acknowledged("set", carry)
    add(1)
    go_back = known.checkpoint(is_kept=True)
    add(2)
    go_back()
    add(3)

    reads = [Operation(f="read", value=elements) for elements in ([1, 3], [1, 2], [2, 3])]
    assert [*map(known.is_settled, reads)] == [True, False, False]
