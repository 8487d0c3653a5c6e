"""The guarantees that a system may claim for each built-in workload, such as ``linearizable`` or
``durable``, and the checker of each.

Such a claim is the system's *promise*. The first promise of a workload is checked unless the system
names another.
"""

from collections.abc import Callable, Mapping
from functools import partial
from typing import Any, Final

from reprise.harness.check.durable_registers import DurableRegisters
from reprise.harness.check.run_checker import Linearizability, LinearizableObject
from reprise.harness.checkers.checker import Checker
from reprise.harness.checkers.objects.bank import Bank
from reprise.harness.checkers.objects.counter_sums import CounterSums
from reprise.harness.checkers.objects.fenced_lock import FencedWrites
from reprise.harness.checkers.objects.further_rules import (
    AfterFinalRead,
    WithRule,
    balances_within_reach,
    lists_at_each_node,
    mismatches_are_true,
    set_at_each_node,
)
from reprise.harness.checkers.objects.last_balances import LastBalances
from reprise.harness.checkers.objects.late_writes import LATE_WRITES
from reprise.harness.checkers.objects.repeated_requests import RepeatedRequests
from reprise.harness.checkers.objects.set_full import SetFull
from reprise.harness.checkers.objects.watch import Watch
from reprise.harness.errors import UserMistake, allowed_names
from reprise.workloads.drain import AcknowledgedQueue
from reprise.workloads.jobs import AtLeastOnce, ExactlyOnce
from reprise.workloads.promise.checker import PromiseChecker
from reprise.workloads.promise.definition import define

Promises = Mapping[str, Callable[[], Checker]]


PROMISES: Final[Mapping[str, Promises]] = {
    "bank": {"durable": LastBalances, "constant-total": partial(Bank, 0, negative_balances=True)},
    "counter": {"linearizable": CounterSums},
    "jobs": {
        "exactly-once": partial(PromiseChecker, define(ExactlyOnce)),
        "at-least-once": partial(PromiseChecker, define(AtLeastOnce)),
    },
    "lock": {"fencing-tokens": FencedWrites},
    "queue": {
        "linearizable": partial(LinearizableObject, "queue"),
        "at-least-once": AcknowledgedQueue,
    },
    "register": {"linearizable": partial(Linearizability, "register"), "durable": DurableRegisters},
    "repeat": {"durable": RepeatedRequests},
    "set": {
        "linearizable": partial(SetFull, linearizable=True),
        "durable": partial(SetFull, linearizable=False, only_acknowledged=True),
    },
    "watch": {
        "every-event": partial(Watch, compactions="asked"),
        "retained-events": partial(Watch, compactions="any"),
    },
}
"""By workload. Those of ``append`` are the models of `isolation`."""


MAY_BE_STALE: Final = ("durable", "at-least-once")
"""The promises under which data may take ``settle_s`` to show."""


def with_further_rules(workload: str, promise: str, checker: Checker) -> Checker:
    """Return the `checker` of a promise with the rules for what its model leaves unjudged."""
    if workload in LATE_WRITES and promise != "constant-total":  # that one allows lost transfers
        checker = WithRule(checker, LATE_WRITES[workload])
    match workload, promise:
        case "append", _:
            return WithRule(checker, lists_at_each_node)
        case "bank", _:
            return WithRule(checker, balances_within_reach)
        case "register", "linearizable":
            return WithRule(checker, mismatches_are_true)
        case "set", "durable":
            return WithRule(AfterFinalRead(checker), set_at_each_node)
    return checker


def isolation(promise: str) -> Checker:
    """Return the checker of a consistency model of transactions. Raises UserMistake."""
    from reprise.harness.checkers.transactions.judge import Isolation  # noqa: PLC0415 - loads numpy

    return Isolation((promise,))


def one_of(promises: Promises) -> dict[str, Any]:
    """Return the fields `promise` and `checker` of an `OnSystem` that has these `promises`."""

    def checker(promise: str) -> Checker:
        if promise not in promises:
            allowed = allowed_names(promise, tuple(promises))
            raise UserMistake(f"the promise {promise!r} is unknown; {allowed}")
        return promises[promise]()

    return {"promise": next(iter(promises)), "checker": checker}
