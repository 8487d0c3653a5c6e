"""Two checkers which make sure that each kind of client operation was really tested.

Checkers of data see only what has succeeded, so an operation that always fails would go unnoticed.
`AnswerCounts` counts the definite answers of each kind that the workload declares; a search demands
one over all its seeds. `WorksAgain` demands that a kind of write which had worked gets an answer in
the *ending*, the final operations after all faults are healed.
"""

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any, Final, NamedTuple

from reprise.harness.checkers.checker import Run, Verdict
from reprise.harness.checkers.evidence import finding, obstructed, untested
from reprise.harness.checkers.run.missing_reads import missing_for_a_while
from reprise.harness.checkers.run.operation_kinds import OperationKind, is_answer
from reprise.harness.checkers.run.read_back import all_can_serve, end_of_faults
from reprise.harness.checkers.traits import Traits
from reprise.harness.history.operation import NEMESIS, WRITE_AGAIN, Operation
from reprise.harness.history.promise_calls import ARGS, RESULT, is_call, is_read
from reprise.harness.history.shown import brief
from reprise.harness.history.values import frozen

ANSWERED: Final = "_kinds_answered"
UNANSWERED: Final = "_kinds_unanswered"
"""The ends of the names of two facts, by kind: its answers, and the reasons why it has none."""
USED_UP: Final = "_kinds_used_up"
"""The same for the undeclared refusal that a write has got since before the first fault."""
FURTHER_KINDS: Final = "kinds"
"""The field of ``write-again`` with each further kind that it tried, and its last error or ""."""
SEARCH_LONGER: Final = "search longer"
"""How a reason ends to which a search adds the budget."""

_SECOND_NS: Final = 1_000_000_000
_ADVICE: Final = (
    'if that refusal is right, declare its words, as in operation(..., refusals=["sold out"])'
)


class _Account:
    """The events of one kind of operation."""

    def __init__(self, kind: OperationKind) -> None:
        self.kind = kind
        self.under_load: list[Operation] = []
        self.final: list[Operation] = []

    @property
    def answers(self) -> list[Operation]:
        return [*filter(is_answer, (*self.under_load, *self.final))]

    @property
    def successes(self) -> list[Operation]:
        return [answer for answer in self.answers if answer.type == "ok"]

    @property
    def lasting_refusal(self) -> str:
        """The message of its final answer, if that is a refusal which nobody has declared."""
        answers = [*filter(is_answer, self.final)] if self.kind.is_users else []
        if not answers or any(answer.type == "ok" for answer in answers):
            return ""
        message = answers[-1].error.partition(": ")[2]
        return "" if any(declared in message for declared in self.kind.refusals) else message

    def stopped_for_ns(self, ending: Sequence[Operation]) -> int:
        """Return for how long the ending has tried in vain what had worked; else -1."""
        has_worked = any(map(is_answer, self.under_load))
        if not has_worked or not self.final or any(map(is_answer, self.final)):
            return -1
        return self.tried_for_ns(ending)

    def tried_for_ns(self, ending: Sequence[Operation]) -> int:
        # The writes of a promise take turns, within one time limit.
        tried = [
            operation
            for operation in ending
            if is_call(operation.value) and not is_read(operation.value)
        ]
        tried = tried or self.final
        return tried[-1].time_ns - tried[0].time_ns

    def stopped_values(self) -> Iterator[tuple[int, Operation]]:
        """Yield the position and the last failure of each listed value that has worked under load,
        and got no answer in the ending.

        A node that answers this write for no value, such as a follower, says nothing about one.
        """
        serving = {operation.node for operation in self.final if is_answer(operation)}
        ended = [
            operation
            for operation in self.final
            if operation.type != "invoke" and operation.node in serving
        ]
        for position in self.kind.listed:
            worked = _by_argument(
                (operation for operation in self.under_load if operation.type == "ok"), position
            )
            answered = _by_argument(filter(is_answer, self.final), position)
            failed = _by_argument(ended, position)
            for value, last in failed.items():
                if value in worked and value not in answered:
                    yield position, last


def _by_argument(calls: Iterable[Operation], position: int) -> dict[Any, Operation]:
    return {frozen(call.value[ARGS][position]): call for call in calls if is_call(call.value)}


def _accounts(kinds: Sequence[OperationKind], history: Sequence[Operation]) -> dict[str, _Account]:
    accounts = {kind.name: _Account(kind) for kind in kinds}
    end = end_of_faults(history)
    # A promise has no ``write-again``, but in a joint run it sees that of the other workloads.
    is_users = any(kind.is_users for kind in kinds)
    ending = history[end:] if is_users else _with_further_kinds(history[end:])
    for operation in history[:end]:
        if operation.f in accounts and operation.process != NEMESIS:
            accounts[operation.f].under_load.append(operation)
    for operation in ending:
        if operation.f in accounts and operation.process != NEMESIS:
            accounts[operation.f].final.append(operation)
    return accounts


def _with_further_kinds(ending: Sequence[Operation]) -> Iterator[Operation]:
    """Yield the events of an ending, and those of the calls inside ``write-again``."""
    began_ns = 0
    for operation in ending:
        if operation.f != WRITE_AGAIN:
            yield operation
        elif operation.type == "invoke":
            began_ns = operation.time_ns
        elif operation.type == "ok":
            for f, error in operation.value.get(FURTHER_KINDS, {}).items():
                yield Operation(f=f, time_ns=began_ns)
                yield Operation(
                    f=f, time_ns=operation.time_ns, type="fail" if error else "ok", error=error
                )


class AnswerCounts:
    """Counts the answers of each kind; returns unknown if acknowledged data was missing."""

    name = "accounts"
    traits = Traits(promise="none")

    def __init__(self, workload: str, kinds: Sequence[OperationKind]) -> None:
        self._prefix, self._kinds = re.sub(r"\W", "_", workload), kinds

    def check(self, run: Run) -> Verdict:
        """See `Checker`; for the facts see `ANSWERED`."""
        accounts = _accounts(self._kinds, run.history)
        counts = {f: len(account.answers) for f, account in accounts.items()}
        facts: dict[str, Any] = {self._prefix + ANSWERED: counts}
        if reasons := {f: {_why_unanswered(f, accounts): 1} for f in counts if not counts[f]}:
            facts[self._prefix + UNANSWERED] = reasons
        refusals = {f: account.lasting_refusal for f, account in accounts.items()}
        if used_up := {f: {message: 1} for f, message in refusals.items() if message}:
            facts[self._prefix + USED_UP] = used_up
        if what := missing_for_a_while(self._kinds, run):
            return obstructed(self.name, facts, what)
        return Verdict(valid=True, facts=facts)


def _why_unanswered(f: str, accounts: Mapping[str, _Account]) -> str:
    own = accounts[f]
    if errors := [
        operation.error for operation in (*own.under_load, *own.final) if operation.error
    ]:
        return f"`{f}` never got an answer; its last error: {errors[-1]}"
    for other in (*own.kind.needs_result_of, *own.kind.needs_argument_of):
        if not accounts[other].successes:
            return f"`{f}` needs a call of `{other}`, which never succeeded"
    for other in own.kind.needs_result_of:
        if all(success.value[RESULT] is None for success in accounts[other].successes):
            return f"`{f}` needs the result of `{other}`, which returns nothing"
    return f"`{f}` was never called; {SEARCH_LONGER}"


class Unanswered(NamedTuple):
    """A kind of operation that no run has tested. `workload` begins with its store, if any."""

    workload: str
    kind: str
    reason: str


def unanswered_kinds(facts_of_runs: Iterable[Mapping[str, Any]]) -> list[Unanswered]:
    """Return the kinds that one of these runs or searches declares, and none has an answer for."""
    answered: set[tuple[str, str]] = set()
    reasons: dict[tuple[str, str], str] = {}
    for name, table in (fact for facts in facts_of_runs for fact in facts.items()):
        for kind, entry in table.items() if isinstance(table, Mapping) else ():
            if name.endswith(ANSWERED) and entry:
                answered.add((name.removesuffix(ANSWERED), kind))
            elif name.endswith(UNANSWERED) and isinstance(entry, Mapping) and entry:
                reasons[name.removesuffix(UNANSWERED), kind] = max(entry, key=entry.__getitem__)
    return [Unanswered(*key, reason) for key, reason in reasons.items() if key not in answered]


def used_up_kinds(facts_of_runs: Iterable[Mapping[str, Any]]) -> list[Unanswered]:
    """Return the writes that were refused for good before any fault. That may be right, as for an
    empty stock; only the user can tell.
    """
    refusals = {
        (name.removesuffix(USED_UP), kind): next(iter(counts))
        for facts in facts_of_runs
        for name, table in facts.items()
        if name.endswith(USED_UP)
        for kind, counts in table.items()
    }
    return [Unanswered(*key, message) for key, message in refusals.items()]


class WorksAgain:
    """Reports each kind of write that has worked, and fails for `limit_ns` after the faults.

    `harness.checkers.run.read_back` asks more of reads: each must work, with all its arguments.
    """

    name = "writes"
    traits = Traits(promise="progress")

    def __init__(self, kinds: Sequence[OperationKind], limit_ns: int) -> None:
        self._kinds, self._limit_ns = [kind for kind in kinds if kind.is_tried_again], limit_ns

    def check(self, run: Run) -> Verdict:
        """See `Checker`."""
        accounts = _accounts(self._kinds, run.history)
        if not any(account.final for account in accounts.values()) or not all_can_serve(run):
            return Verdict(valid=True)
        ending = run.history[end_of_faults(run.history) :]
        stopped = [*self._stopped(accounts, ending)]
        if stopped and not any(operation.type == "ok" for operation in ending):
            return untested(self.name, {}, stopped[0][1]["what"])  # `Recovery` reports it
        evidence, doubts = [], []
        for last, found in stopped:
            if last.type == "fail" and accounts[last.f].kind.is_users:
                doubts.append(f"{found['what']}; {_ADVICE}")
            else:
                evidence.append(found)
        if not stopped:
            doubts += self._doubts_about_values(accounts, ending)
        if doubts and not evidence:
            return obstructed(self.name, {}, doubts[0])
        for found in evidence if doubts else ():
            found.update(unchecked=doubts[0], blocks_pass=True)
        return Verdict(valid=not evidence, evidence=evidence)

    def _doubts_about_values(
        self, accounts: Mapping[str, _Account], ending: Sequence[Operation]
    ) -> Iterator[str]:
        """Only the user can tell whether one value is used up or stuck."""
        for f, account in accounts.items():
            for position, last in account.stopped_values():
                if account.tried_for_ns(ending) >= self._limit_ns:
                    advice = f"; {_ADVICE}" if last.type == "fail" else ""
                    yield (
                        f"`{f}` had worked with {brief(last.value[ARGS][position])} as "
                        f"argument {position + 1}, but failed with it to the end of the run; "
                        f"the last error: {last.error}{advice}"
                    )

    def _stopped(
        self, accounts: Mapping[str, _Account], ending: Sequence[Operation]
    ) -> Iterator[tuple[Operation, dict[str, Any]]]:
        """Yield the last failure and a finding. If no write of a promise works, that is one."""
        ended = [
            operation
            for operation in ending
            if is_call(operation.value) and operation.type != "invoke"
        ]
        writes = [
            operation
            for operation in ended
            if operation.f in accounts and not is_read(operation.value)
        ]
        if writes and not any(map(is_answer, writes)):
            last = writes[-1]
            what = (
                f"no node took a write for {(last.time_ns - writes[0].time_ns) / _SECOND_NS:.0f} s "
                f"after the last fault; the last error of {last.f}: {last.error}"
            )
            yield last, finding(self.name, "takes-writes", what, time_ns=last.time_ns)
            return
        for f, account in accounts.items():
            if (stopped_ns := account.stopped_for_ns(ending)) >= self._limit_ns:
                last = account.final[-1]
                what = (
                    f"`{f}` had worked, but failed for {stopped_ns / _SECOND_NS:.0f} s after the "
                    f"last fault, while other operations succeeded; the last error: {last.error}"
                )
                yield last, finding(self.name, "works-again", what, message=f, time_ns=last.time_ns)
