"""Finds eventual rules that held after the faults, and then no longer did."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from harness.history.paired import Paired
from harness.history.promised import is_read
from harness.history.values import frozen
from workloads.promise.calls import CallLog, Moment, call_of
from workloads.promise.definition import Definition
from workloads.promise.parts import Rule
from workloads.promise.rules import PromiseMistake, Unmet, violation


class Relapses:
    """Follows the answers among the `final` operations. Each node catches up by itself."""

    def __init__(self, definition: Definition, log: CallLog, final: Sequence[Paired]) -> None:
        self._definition, self._log = definition, log
        self._writes = [one for one in final if one.possible and not is_read(one.argument)]
        self._held: dict[tuple[Rule, str, Any], Paired] = {}
        self.found: dict[Rule, tuple[Paired, Unmet]] = {}
        """The first relapse of each rule."""

    def see(self, answer: Paired, node: str, unmet: Sequence[Unmet]) -> None:
        """Take the next answer, with the rules that it does not meet."""
        broken = {one.rule: one for one in unmet}
        for rule in self._definition.rules_of(answer.f, eventual=True):
            asked = (rule, node, frozen(answer.argument))
            held = self._held.get(asked)
            if rule not in broken:
                self._held[asked] = answer
            elif held and rule not in self.found and self._goes_back(rule, held, answer):
                self.found[rule] = (answer, broken[rule])

    def _goes_back(self, rule: Rule, held: Paired, answer: Paired) -> bool:
        """Return whether no write since `held` explains that `answer` breaks the rule."""
        if answer.called < held.returned:
            return False
        newer = [
            one
            for one in self._writes
            if one.returned > held.called and one.called < answer.returned
        ]
        if not newer:
            return True

        def breaks(acknowledged_before: int) -> bool:
            moment = Moment(self._log, acknowledged_before, answer.returned)
            return bool(violation(self._definition, rule, moment, call_of(answer)))

        # New work breaks a rule such as "the queue is empty" whichever calls count. The old calls
        # are to blame only if the rule holds without any.
        moments = [held.called, *(one.returned for one in newer if one.ok)]
        try:
            return not breaks(-1) and all(map(breaks, moments))
        except PromiseMistake:  # a rule need not expect the effects of calls that it is not shown
            return False
