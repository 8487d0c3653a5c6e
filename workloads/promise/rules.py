"""Evaluate one rule of a user-defined workload (a `Promise`), and decide how long to wait for an
*eventual* rule, which need only come to hold after the faults.

A rule is a method of the user with ``assert`` statements about an answer. The generator of the
final reads and the checker both show the final answers to a `Polling`. So the checker reports a
rule exactly where the run has waited long enough.
"""

from __future__ import annotations

import re
import traceback
from enum import Enum, auto
from pathlib import PurePath
from typing import Any, Final, NamedTuple

from reprise.harness.generator import SECOND_NS
from reprise.harness.history.shown import brief
from reprise.harness.history.values import frozen
from reprise.harness.user_files import describe_error, mistake_in_file
from reprise.workloads.promise.calls import Call, CallView, copied
from reprise.workloads.promise.definition import Definition
from reprise.workloads.promise.parts import PromiseRule

BACKLOG_FACTOR: Final = 10
"""Answers that keep changing are polled this many times as long as those that stand still. A
backlog that is still shrinking is no violation, so the run is unknown when that time is up.
"""


class PromiseMistake(Exception):
    """The code of a rule or a model is wrong. The text has the user's line."""


def mistake_of(what: str, error: Exception) -> PromiseMistake:
    """Return the mistake that `what`, a part of a promise, has raised `error`."""
    return PromiseMistake(
        f"{what} cannot be checked: {mistake_in_file(error) or describe_error(error)}"
    )


class Breach(NamedTuple):
    """How a rule is broken, and the `error` that tells by which of its asserts."""

    words: str
    error: AssertionError


def violation(
    definition: Definition, rule: PromiseRule, moment: CallView, call: Call[Any] | None
) -> str:
    """Return how `call` breaks `rule`, or ``""`` if it does not. Raises PromiseMistake."""
    found = breach_of(definition, rule, moment, call)
    return found.words if found else ""


def breach_of(
    definition: Definition, rule: PromiseRule, moment: CallView, call: Call[Any] | None
) -> Breach | None:
    """Return the same as a `Breach`, or None."""
    given = [] if call is None else [call.result, *(call.args if rule.takes_args else ())]
    try:
        returned = rule.method(definition.at(moment), *map(copied, given))
    except AssertionError as error:
        return Breach(" ".join(str(error).split()) or _failed_assert(error), error)
    except Exception as error:
        raise mistake_of(f"the rule {rule.name}", error) from error
    if returned is not None:
        code = rule.method.__code__
        raise PromiseMistake(
            f"{code.co_filename}:{code.co_firstlineno}: the rule {rule.name} returned "
            f"{brief(returned)}; a rule must use assert, and return nothing"
        )
    return None


def _failed_assert(error: AssertionError) -> str:
    """Return the line of an assert without a message, and the values of its variables."""
    location = traceback.extract_tb(error.__traceback__)[-1]
    frame, _ = [*traceback.walk_tb(error.__traceback__)][-1]
    names = dict.fromkeys(re.findall(r"(?<![.\w])\w+", location.line or ""))
    values = [
        f"{name} = {brief(frame.f_locals[name])}"
        for name in names
        if name in frame.f_locals and name != "self"
    ]
    where = f", where {', '.join(values)}" if values else ""
    return f"{PurePath(location.filename).name}:{location.lineno}: {location.line}{where}"


class WaitState(Enum):
    """Where the wait for a rule that does not hold stands."""

    GOES_ON = auto()
    OVERDUE = auto()
    STILL_CHANGING = auto()


class Unmet(NamedTuple):
    """An eventual rule that an answer does not meet."""

    rule: PromiseRule
    words: str
    error: AssertionError
    wait: WaitState
    waited_ns: int


class Polling:
    """Follows the answers after the faults.

    A worker may need long for its backlog. So a rule without a limit of its own is overdue only
    when no answer has changed for `wait_limit_ns`.
    """

    def __init__(self, definition: Definition, wait_limit_ns: int) -> None:
        self._definition = definition
        self._wait_limit_ns = wait_limit_ns
        self._answers: dict[Any, Any] = {}
        self._began_ns: int | None = None
        self._changed_ns = 0
        self._is_overdue = False

    def restart(self) -> None:
        """Count the time anew from the next answer, because something was written."""
        self._began_ns = None

    def unmet(self, process: int, call: Call[Any], moment: CallView, time_ns: int) -> list[Unmet]:
        """Take the next answer, and return the rules that it fails. Raises PromiseMistake."""
        rules = self._definition.rules_of(call.name, eventual=True)
        if not rules:
            return []
        if self._began_ns is None:
            self._began_ns = self._changed_ns = time_ns
        asked = (process, call.name, frozen(call.args))
        answer = without_order(call.result)
        # To get on to a further key is progress too. After one rule is overdue, nothing is.
        if not self._is_overdue and (asked not in self._answers or self._answers[asked] != answer):
            self._changed_ns = time_ns
        self._answers[asked] = answer
        waited_ns = time_ns - self._began_ns
        unmet = [
            Unmet(rule, *found, self._wait(rule, waited_ns, time_ns - self._changed_ns), waited_ns)
            for rule in rules
            if (found := breach_of(self._definition, rule, moment, call))
        ]
        self._is_overdue |= any(pending.wait is WaitState.OVERDUE for pending in unmet)
        return unmet

    def _wait(self, rule: PromiseRule, waited_ns: int, unchanged_ns: int) -> WaitState:
        if rule.within_s is not None:
            return (
                WaitState.OVERDUE if waited_ns >= rule.within_s * SECOND_NS else WaitState.GOES_ON
            )
        if unchanged_ns >= self._wait_limit_ns:
            return WaitState.OVERDUE
        is_late = waited_ns >= BACKLOG_FACTOR * self._wait_limit_ns
        return WaitState.STILL_CHANGING if is_late else WaitState.GOES_ON


def without_order(answer: Any) -> Any:
    """Return what counts as a change: the same rows in another order are no progress."""
    return sorted(map(repr, answer)) if isinstance(answer, list) else answer


def longest_wait_ns(definition: Definition, wait_limit_ns: int) -> int:
    """Return a time after which no wait of a `Polling` goes on."""
    limits_ns = [
        BACKLOG_FACTOR * wait_limit_ns
        if rule.within_s is None
        else round(rule.within_s * SECOND_NS)
        for rule in definition.rules
        if rule.is_eventual
    ]
    return max(limits_ns, default=0)
