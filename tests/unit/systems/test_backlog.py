"""While the load goes on, a run can tell whether earlier work is done, and which is overdue."""

from reprise import Promise, eventually, operation, read, result_of, unique
from reprise.harness.generator import SECOND_NS
from reprise.workloads.jobs import ExactlyOnce
from reprise.workloads.promise.calls import Call
from reprise.workloads.promise.definition import define
from reprise.workloads.promise.load import PromiseLoad


class Shipping(Promise):
    """Its rule is about the argument of its read."""

    order = operation(unique())
    status = read(result_of(order))

    @eventually(status)
    def is_shipped(self, status, number):
        """Each order is shipped."""
        assert status == "shipped", f"order {number} is {status}"


class Counting(Promise):
    """Its rule holds only when no work is under way."""

    submit = operation(unique())
    count = read()

    @eventually(count)
    def all_are_counted(self, count):
        """Nothing is missing, and nothing is added."""
        assert count == len(self.acknowledged(self.submit))


def call(load, time_s, name, *args, result=None):
    done = Call(name, args, result, ok=True)
    load.note(done)
    load.backlog.see(done, time_s * SECOND_NS, time_s * SECOND_NS)


def test_only_the_jobs_before_the_wait_are_awaited():
    """A later job that takes effect does not stand in for an earlier one."""
    load = PromiseLoad(define(ExactlyOnce))
    call(load, 1, "submit", 1)
    load.backlog.begin_wait(2 * SECOND_NS)
    call(load, 3, "submit", 2)
    call(load, 3, "submit", 3)

    call(load, 4, "effects", result=[2])
    call(load, 5, "effects", result=[2])
    assert (load.backlog.is_done(), load.backlog.changes) == (False, 0)

    call(load, 6, "effects", result=[2, 1])
    assert load.backlog.is_done()


def test_a_rule_that_needs_all_work_done_ends_the_wait_too():
    """It never holds for the earlier calls alone."""
    load = PromiseLoad(define(Counting))
    call(load, 1, "submit", 1)
    load.backlog.begin_wait(2 * SECOND_NS)
    call(load, 3, "submit", 2)

    call(load, 4, "count", result=2)

    assert load.backlog.is_done()


def test_overdue_jobs_are_named_with_the_age_of_the_oldest():
    """Young jobs are not overdue."""
    load = PromiseLoad(define(ExactlyOnce))
    for job, time_s in enumerate([1, 2, 40, 79], 1):
        call(load, time_s, "submit", job)

    call(load, 80, "effects", result=[1])
    words = "jobs 2, 3 had no effect, 78 s after the acknowledgement"
    assert load.backlog.overdue(7 * SECOND_NS) == words

    call(load, 81, "effects", result=[1, 2, 3])
    assert not load.backlog.overdue(7 * SECOND_NS)


def test_a_read_with_an_argument_is_overdue_since_the_write_of_that_argument():
    """Older writes are about other orders."""
    load = PromiseLoad(define(Shipping))
    call(load, 1, "order", 1, result=101)
    call(load, 50, "order", 2, result=102)

    call(load, 51, "status", 102, result="waiting")
    assert not load.backlog.overdue(7 * SECOND_NS)

    call(load, 60, "status", 102, result="waiting")
    assert load.backlog.overdue(7 * SECOND_NS).endswith(", 10 s after the acknowledgement")
