"""The checker of a user-defined workload (a `Promise`): it evaluates the user's rules on the
history.

An *always* rule must hold for every answer, and an *eventual* one must come to hold in the final
reads, after all faults are healed. If the promise has a sequential *model*, the history must also
be linearizable with respect to it. Each rule has its own *tick*, a line in the output of a pass.
"""

from __future__ import annotations

import re
import sys
from collections import Counter
from collections.abc import Iterable, Iterator
from contextlib import suppress
from operator import attrgetter
from typing import Any, Final

from reprise.harness.checkers.checker import Checker, Run, Verdict
from reprise.harness.checkers.evidence import concluded, finding, obstructed
from reprise.harness.checkers.run.circumstances import WithCircumstances
from reprise.harness.checkers.run.read_back import all_can_serve, end_of_faults
from reprise.harness.checkers.traits import Tick, Traits
from reprise.harness.generator import SECOND_NS
from reprise.harness.history.paired import NEVER, Paired, paired, shown
from reprise.harness.history.promise_calls import describe_call, is_call, is_read
from reprise.harness.history.values import frozen
from reprise.workloads.promise.asserts import is_last_of_rule, name_of_assert
from reprise.workloads.promise.calls import CallLog, CallView, call_of
from reprise.workloads.promise.definition import Definition
from reprise.workloads.promise.offenders import offending_values
from reprise.workloads.promise.parts import PromiseRule
from reprise.workloads.promise.relapses import Relapses
from reprise.workloads.promise.rules import (
    Breach,
    Polling,
    PromiseMistake,
    Unmet,
    WaitState,
    breach_of,
)
from reprise.workloads.promise.vanished import vanished_work
from reprise.workloads.recognisable import FOLLOWED

_MODEL: Final = "model"
_NO_ASSERTS: Final = "Python skips the asserts of all rules; unset PYTHONOPTIMIZE and leave out -O"
_SHARE_WHILE_RUNNING: Final = 20
"""Clients stand still while an unfinished history is checked, so its model gets less budget."""


class PromiseChecker:
    """Judges the rules and the model. Each has its tick, its fact and its signature."""

    def __init__(self, definition: Definition, wait_limit_ns: int = 0) -> None:
        """`wait_limit_ns` is that of the run's `Polling`."""
        self.definition = definition
        self.name = definition.name
        self._wait_limit_ns = wait_limit_ns
        ticks = {rule.name: self._tick_of_rule(rule) for rule in definition.rules}
        if (model := definition.kind.model) is not None:
            ticks[_MODEL] = self._tick(_MODEL, f"linearizable as {model.__name__}", "operation")
        self._checks = [*ticks]
        self.traits = Traits(judges_part=True, ticks=tuple(ticks.values()))

    def _tick(self, check: str, label: str, noun: str) -> Tick:
        return Tick(
            f"{self.name}: {label}",
            f"{{{self._fact(check)}:{noun}}}",
            invariant=check,
            counter=self._fact(check),
        )

    def _tick_of_rule(self, rule: PromiseRule) -> Tick:
        tick = self._tick(rule.name, _words(rule), "call" if rule.action else "operation")
        evidence, writes = tick.evidence, [action.name for action in self.definition.writes]
        if rule.action:
            evidence += f" of {rule.action.name}"
            # A few reads may have checked hundreds of writes.
            if writes and rule.action.name not in writes and self.name.isidentifier():
                acknowledged = f"{{{self.name}_writes_acknowledged:acknowledged call}}"
                evidence += f", for {acknowledged} of {' or '.join(writes)}"
        return tick._replace(evidence=evidence, invariant=_invariant(rule))

    def _fact(self, check: str) -> str:
        return re.sub(r"\W", "_", f"{self.name}_{check}_checks")

    def check(self, run: Run) -> Verdict:
        """See `Checker`; for each rule, a fact counts what it was evaluated on."""
        if sys.flags.optimize:
            return obstructed(self.name, {}, _NO_ASSERTS)
        judge = _Judge(self.definition, run)
        for rule in self.definition.rules:
            if not rule.is_eventual:
                judge.always(rule)
        judge.eventually(self._wait_limit_ns)
        judge.discount_idle_rules()
        if self.definition.kind.model is not None:
            judge.model()
        facts = {self._fact(check): judge.counts[check] for check in self._checks}
        facts |= judge.acknowledged()
        if judge.obstacles and not judge.evidence:
            return obstructed(self.name, facts, judge.obstacles[0])
        gap = next(judge.gaps(), "")
        # A violation may be accepted, and must not earn the other rules a pass then.
        for found in judge.evidence:
            if judge.obstacles:
                found.update(unchecked=judge.obstacles[0], blocks_pass=True)
            elif gap and not run.is_cut_off:
                found.update(unchecked=gap)
        return concluded(self.name, facts, judge.evidence, idle=gap)


def definition_in(checkers: Iterable[Checker]) -> Definition | None:
    """Return the promise that one of a workload's `checkers` judges."""
    plain = (
        checker.checker if isinstance(checker, WithCircumstances) else checker
        for checker in checkers
    )
    return next(
        (checker.definition for checker in plain if isinstance(checker, PromiseChecker)), None
    )


def _words(rule: PromiseRule) -> str:
    return rule.name.replace("_", " ").strip()


def _invariant(rule: PromiseRule) -> str:
    return _words(rule).replace(" ", "-")


def _with_rule(message: str, rule: PromiseRule) -> str:
    return f"{message} (rule: {_words(rule)})"


class _Judge:
    """Collects the violations of one run, and the reasons why it cannot pass."""

    def __init__(self, definition: Definition, run: Run) -> None:
        self._definition = definition
        self._run = run
        self._operations = [
            operation
            for operation in paired(run.history)
            if operation.f in definition.actions and is_call(operation.argument)
        ]
        self._log = CallLog(self._operations)
        end = end_of_faults(run.history)
        self._final = [operation for operation in self._operations if operation.called > end]
        self._evaluated: dict[PromiseRule, Paired | None] = {}
        """With the last answer that each has judged."""
        self._undecided: list[str] = []
        self.counts: Counter[str] = Counter()
        self.evidence: list[dict[str, Any]] = []
        self.obstacles: list[str] = []
        """Reasons that a second try would only hide."""

    def acknowledged(self) -> dict[str, int]:
        """Return the fact with the number of writes that have succeeded."""
        count = sum(len(self._log.acknowledged[action.name]) for action in self._definition.writes)
        return {f"{self._definition.name}_writes_acknowledged": count}

    def always(self, rule: PromiseRule) -> None:
        """Report the first violation of each assert of `rule`; later ones mostly repeat that."""
        try:
            if rule.action is not None:
                self._each_answer(rule, rule.action.name)
            elif not self._run.is_cut_off:
                self._count(rule, None, sum(operation.ok for operation in self._operations))
                if breach := breach_of(self._definition, rule, CallView(self._log), None):
                    self._report(rule, breach)
        except PromiseMistake as mistake:
            self.obstacles.append(str(mistake))

    def _each_answer(self, rule: PromiseRule, name: str) -> None:
        # A call that is still pending may yet get a result which the rule needs.
        pending = (
            operation.called
            for operation in self._operations
            if operation.index == operation.called
        )
        known_until = next(pending, NEVER) if self._run.is_cut_off else NEVER
        reported: set[str] = set()
        for operation in self._operations:
            if operation.f == name and operation.ok and operation.returned < known_until:
                self._count(rule, operation)
                if breach := breach_of(
                    self._definition, rule, self._moment(operation), call_of(operation)
                ):
                    if (statement := name_of_assert(breach.error)) not in reported:
                        self._report(rule, breach, operation)
                    if not statement:
                        return
                    reported.add(statement)

    def eventually(self, wait_limit_ns: int) -> None:
        """Evaluate the eventual rules on the answers after the faults."""
        polling = Polling(self._definition, wait_limit_ns)
        left: dict[Any, tuple[Paired, Unmet]] = {}
        relapses = Relapses(wait_limit_ns)
        broken_again: list[tuple[PromiseRule, Breach, Paired]] = []
        answers = sorted(
            (operation for operation in self._final if operation.ok), key=attrgetter("returned")
        )
        for answer in answers:
            if not is_read(answer.argument):
                polling.restart()
                relapses.restart()
            try:
                unmet = polling.unmet(
                    answer.process, call_of(answer), self._moment(answer), answer.returned_ns
                )
            except PromiseMistake as mistake:
                self.obstacles.append(str(mistake))
                return
            node = self._run.history[answer.returned].node
            repeated = relapses.see(node, call_of(answer), unmet, answer.returned_ns)
            broken_again += [
                (each.rule, Breach(each.words, each.error), answer) for each in repeated
            ]
            for rule in self._definition.rules_of(answer.f, eventual=True):
                self._count(rule, answer)
                left.pop((rule, answer.process, frozen(answer.argument)), None)
            left |= {
                (each.rule, answer.process, frozen(answer.argument)): (answer, each)
                for each in unmet
            }
        for answer, each in left.values():
            self._conclude(answer, each)
        broken_again += vanished_work(self._definition, self._log, answers, self._run.history)
        if broken_again and all_can_serve(self._run):
            self._report_relapses(broken_again)

    def _report_relapses(self, broken_again: Iterable[tuple[PromiseRule, Breach, Paired]]) -> None:
        """Report the first of each assert, since the cause of another may be accepted."""
        reported: set[tuple[PromiseRule, str]] = set()
        for rule, breach, answer in broken_again:
            if (cause := (rule, name_of_assert(breach.error))) not in reported:
                reported.add(cause)
                message = f"again after the rule had held, {breach.words}"
                self._report(rule, Breach(message, breach.error), answer)

    def discount_idle_rules(self) -> None:
        """Give no tick to a rule that asks for calls of a kind that has never succeeded."""
        log = self._log
        missing = {name for name in self._definition.actions if not log.acknowledged[name]}
        for rule, last in self._evaluated.items() if missing else ():
            log.asked.clear()
            moment, call = (self._moment(last), call_of(last)) if last else (CallView(log), None)
            with suppress(PromiseMistake):  # it is among the obstacles already
                breach_of(self._definition, rule, moment, call)
            if log.asked & missing:
                self.counts[rule.name] = 0

    def _conclude(self, last: Paired, unmet: Unmet) -> None:
        """Judge a rule that the `last` answer to a read does not meet."""
        message = f"after a wait of {unmet.waited_ns / SECOND_NS:.0f} s, {unmet.words}"
        whole = _with_rule(message, unmet.rule)
        if not all_can_serve(self._run):
            self._undecided.append(f"{whole}; but a node is down or has a broken disk")
        elif unmet.wait is WaitState.OVERDUE:
            self._report(unmet.rule, Breach(message, unmet.error), last)
            option = "settle_s" if unmet.rule.within_s is None else "the within_s of the rule"
            self.evidence[-1]["advice"] = f"if your program may take longer, raise {option}"
        elif unmet.wait is WaitState.STILL_CHANGING:
            self.obstacles.append(
                f"{whole}; but the answers were still changing, so lower the --rate or raise "
                "settle_s; a rule with within_s has a fixed limit"
            )
        else:
            self._undecided.append(f"{whole}; but the wait was cut short")

    def model(self) -> None:
        """Search for a linearization of each key."""
        from reprise.workloads.promise.model import WORK_MAX, check_model  # noqa: PLC0415 - loads numpy

        work = WORK_MAX // (_SHARE_WHILE_RUNNING if self._run.is_cut_off else 1)
        outcomes = check_model(self._definition, self._operations, work)
        self.counts[_MODEL] = sum(operation.ok for operation in self._operations)
        for outcome in outcomes:
            if outcome.valid is False:
                fields = shown(*outcome.operations)
                self.evidence.append(
                    finding(self._definition.name, _MODEL, outcome.words, **fields)
                )
            elif outcome.valid is not True:
                may_settle = self._run.is_cut_off and not outcome.is_mistake
                (self._undecided if may_settle else self.obstacles).append(outcome.words)

    def gaps(self) -> Iterator[str]:
        """Yield what the run has not tested. A kind that never ran is left to its account."""
        yield from self._undecided
        if not self._evaluated and not self.counts[_MODEL]:
            yield "no rule was evaluated, because none of their operations succeeded"
        for rule in self._definition.rules:
            name = rule.action.name if rule.is_eventual and rule.action else ""
            has_run = bool(self._log.acknowledged[name]) or not self._final
            if name and has_run and rule not in self._evaluated:
                yield f"the rule {rule.name} was never evaluated: no final {name} succeeded"
        answered = {
            (operation.f, frozen(operation.argument)) for operation in self._final if operation.ok
        }
        for operation in self._final:
            if (
                is_read(operation.argument)
                and (operation.f, frozen(operation.argument)) not in answered
            ):
                call = describe_call(operation.f, operation.argument)
                yield f"{call} got no answer after the faults"

    def _moment(self, operation: Paired) -> CallView:
        return CallView(self._log, operation.called, operation.returned)

    def _count(self, rule: PromiseRule, answer: Paired | None, count: int = 1) -> None:
        self.counts[rule.name] += count
        if count:
            self._evaluated[rule] = answer

    def _report(self, rule: PromiseRule, breach: Breach, *answers: Paired) -> None:
        what = _with_rule(breach.words, rule)
        fields = shown(*answers) if answers else {}
        if statement := name_of_assert(breach.error):
            fields["signed_message"] = statement
            if not is_last_of_rule(breach.error):
                fields["hides"] = (
                    f"`{statement}` is accepted, but may keep the rest of the rule {rule.name} "
                    "from running; split the rule, so that this assert is the last statement of "
                    "a rule of its own, outside loops and helper functions"
                )
        if not self._run.is_cut_off:  # that check only decides whether the run goes on
            writes = [
                call_of(operation)
                for operation in self._operations
                if not is_read(operation.argument)
            ]
            fields[FOLLOWED] = followed = offending_values(breach.error, writes)
            if followed and not str(breach.error) and str(followed[0]) not in what:
                what = _with_rule(f"{breach.words}; it fails for {followed[0]!r}", rule)
        self.evidence.append(finding(self._definition.name, _invariant(rule), what, **fields))
