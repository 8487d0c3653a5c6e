"""Track, during a run, whether an application has done the work that it has acknowledged.

A user-defined workload (a `Promise`) may have *eventual* rules, such as "every order is shipped".
The *backlog* is the writes for which these do not hold yet, and the nemesis waits for it between
faults. Nothing here gives a verdict: a rule may hold only when nothing is written. A run whose work
stands still makes no further fault, and its final reads decide.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import defaultdict
from collections.abc import Callable, Iterable
from copy import copy
from typing import Any, Final, NamedTuple

from reprise.harness.generator import SECOND_NS
from reprise.harness.history.paired import NEVER
from reprise.harness.history.values import frozen
from reprise.workloads.promise.calls import Call, CallLog, CallView
from reprise.workloads.promise.definition import Definition
from reprise.workloads.promise.parts import Action
from reprise.workloads.promise.rules import PromiseMistake, violation, without_order

READS_MAX: Final = 10
"""Of a read with arguments, only so many of the newest are awaited."""

Asked = tuple[str, Any]
"""The name of a read and its frozen arguments."""


class _Answer(NamedTuple):
    call: Call[Any]
    asked_ns: int


class PromiseBacklog:
    """Implements `cluster.worlds.run_signals.Backlog`. `arguments_of` yields all arguments with
    which a read can show what was written.
    """

    def __init__(
        self,
        definition: Definition,
        log: CallLog,
        arguments_of: Callable[[Action[Any]], Iterable[list[Any]]],
    ) -> None:
        self._definition, self._log, self._arguments_of = definition, log, arguments_of
        self.awaited: dict[Asked, list[Any]] = {}
        self.only_reads = False
        self.answers = self.changes = 0
        self._since_ns = 0
        self._acknowledged_ns: defaultdict[str, list[int]] = defaultdict(list)
        self._newest: dict[Asked, _Answer] = {}

    def begin_wait(self, now_ns: int) -> None:
        """See `Backlog`."""
        self._since_ns, self.answers, self.changes = now_ns, 0, 0
        self.awaited = {
            (action.name, frozen(args)): args
            for action in self._definition.reads
            # One without a weight may be meant for a system at rest.
            if action.weight and self._definition.rules_of(action.name, eventual=True)
            for args in [*self._arguments_of(action)][-READS_MAX:]
        }

    def end_wait(self) -> None:
        """See `Backlog`."""
        self.awaited, self.only_reads = {}, False

    def is_done(self) -> bool:
        """See `Backlog`."""
        return not self.awaited

    def see(self, call: Call[Any], began_ns: int, now_ns: int) -> None:
        """Note a call that has ended. If it has succeeded, it is in the log already."""
        if call.ok:
            self._acknowledged_ns[call.name].append(now_ns)
        if not self._definition.rules_of(call.name, eventual=True):
            return
        asked = (call.name, frozen(call.args))
        before = self._newest.get(asked)
        if call.ok:
            self._newest[asked] = _Answer(call, began_ns)
        if asked not in self.awaited or began_ns < self._since_ns:
            return
        self.answers += 1
        if not call.ok:
            return
        if not self._unmet(call, self._since_ns) or not self._unmet(call, NEVER):
            del self.awaited[asked]
            self.changes += 1
        elif before and before.asked_ns >= self._since_ns:
            self.changes += without_order(before.call.result) != without_order(call.result)

    def overdue(self, least_ns: int) -> str:
        """See `Backlog`."""
        late = [
            (answer.asked_ns - due_ns, message)
            for answer in self._newest.values()
            if (message := self._unmet(answer.call, answer.asked_ns - least_ns))
            and (due_ns := self._due_since_ns(answer.call)) is not None
            and answer.asked_ns - due_ns >= least_ns
        ]
        if not late:
            return ""
        late_ns, message = max(late)
        return f"{message}, {late_ns / SECOND_NS:.0f} s after the acknowledgement"

    def _due_since_ns(self, read: Call[Any]) -> int | None:
        """Return when the first write was acknowledged that `read` lacks; None if nothing tells."""
        writes = sorted(
            (
                (time_ns, call)
                for action in self._definition.writes
                for time_ns, call in zip(
                    self._acknowledged_ns[action.name],
                    self._log.acknowledged[action.name],
                    strict=True,
                )
            ),
            key=lambda write: write[0],
        )
        if not self._unmet(read, 0):
            first = bisect_left(
                writes, True, key=lambda write: bool(self._unmet(read, write[0] + 1))
            )
            return writes[first][0] if first < len(writes) else None
        # The rule is about the arguments of the read, as in "this order is shipped".
        about = (
            time_ns
            for time_ns, call in reversed(writes)
            if read.args and read.args[0] in (*call.args[:1], call.result)
        )
        return next(about, None)

    def _unmet(self, read: Call[Any], time_ns: int) -> str:
        """Return how `read` breaks a rule if only what was acknowledged before `time_ns` counts."""
        log = copy(self._log)
        log.returned = self._acknowledged_ns
        moment = CallView(log, called=time_ns)
        rules = self._definition.rules_of(read.name, eventual=True)
        found = (violation(self._definition, rule, moment, read) for rule in rules)
        try:
            return next(filter(None, found), "")
        except PromiseMistake:  # the checker reports it, unless it comes of a call under way
            return ""
