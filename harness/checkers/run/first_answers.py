"""Checks that each kind of client operation got an answer before the first random fault.

If one did not, the run makes no fault (`nemesis.first_answers`), and the verdict is unknown, with
advice about timeouts or the client. That clients are not served later on says nothing about
recovery then.
"""

from collections.abc import Iterator, Sequence
from math import ceil
from typing import Final

from reprise.harness.checkers.checker import Run, Verdict
from reprise.harness.checkers.evidence import obstructed, untested
from reprise.harness.checkers.run.operation_kinds import is_answer
from reprise.harness.checkers.run.recovery import AWAIT_SERVICE, TIMEOUT
from reprise.harness.checkers.traits import Traits
from reprise.harness.history.operation import Operation
from reprise.harness.history.promise_calls import is_call

UNANSWERED: Final = "unanswered"
"""The field of ``await-service`` that lists the operations without an answer."""
IS_EARLY: Final = "is_early"
"""Its field for a load that has ended before the recovery timeout."""

_SECOND_NS: Final = 1_000_000_000


class FirstAnswers:
    """Returns unknown if an operation got no answer, with the option that helps.

    A call may take `timeout_s`. `advice` is about a client that reaches nothing.
    """

    name = "first answers"
    traits = Traits(promise="none", judges_part=True, scope="the run", explains_unknown=True)

    def __init__(self, timeout_s: float, advice: str = "") -> None:
        self._timeout_s, self._advice = timeout_s, advice

    def check(self, run: Run) -> Verdict:
        """See `Checker`."""
        wait = [operation for operation in run.history if operation.f == AWAIT_SERVICE][:2]
        if len(wait) < 2 or UNANSWERED not in (wait[1].value or ()):
            return Verdict(valid=True)
        began, ended = wait
        f, *others = ended.value[UNANSWERED]
        too = f" (nor did {', '.join(f'`{name}`' for name in others)})" if others else ""
        what = (
            f"before any fault, `{f}` got no answer for "
            f"{(ended.time_ns - began.time_ns) / _SECOND_NS:.0f} s{too}, so no fault was made: "
            f"{self._why([*_calls(run.history, f)], ended.time_ns)}"
        )
        answered = {operation.f for operation in run.history if is_answer(operation)}
        if ended.value.get(IS_EARLY) and answered >= {f, *others}:
            return untested(self.name, {}, f"{what}; or give a longer --time-limit")
        return obstructed(self.name, {}, what)

    def _why(self, calls: Sequence[tuple[float, Operation]], until_ns: int) -> str:
        failed = [call for call in calls if call[1].time_ns <= until_ns and call[1].error]
        failed = failed or [call for call in calls if call[1].error]
        if not failed:
            took_s = max((took_s for took_s, _ in calls), default=0)
            return f"its answers took up to {took_s:.1f} s; raise recovery_timeout_s"
        # The reader of a node in a cluster gives up sooner than other clients.
        slow = [s for s, call in failed if s >= self._timeout_s or call.error.startswith(TIMEOUT)]
        if 2 * len(slow) >= len(failed):
            # Final operations may take longer, and so tell how slow the system is.
            took_s = max((took_s for took_s, call in calls if call.type == "ok"), default=0)
            measured = f", and a later one took {took_s:.1f} s" if took_s > self._timeout_s else ""
            return (
                f"{len(slow):,} calls took longer than {min(slow):.1f} s{measured}; "
                f"try -o timeout_s={ceil(3 * max(took_s, self._timeout_s))}, or a lower --rate"
            )
        last = failed[-1][1]
        advice = "check the client, or raise recovery_timeout_s if the system serves that late"
        if is_call(last.value) and last.type == "fail":
            advice += "; declare a refusal that is right, as in operation(..., refusals=[...])"
        return f"{len(failed):,} calls failed, the last with {last.error}; {advice}{self._advice}"


def _calls(history: Sequence[Operation], f: str) -> Iterator[tuple[float, Operation]]:
    """Yield the seconds and the completion of each call of `f`."""
    began_ns: dict[int, int] = {}
    for operation in history:
        if operation.f == f and operation.type == "invoke":
            began_ns[operation.process] = operation.time_ns
        elif operation.f == f:
            yield (operation.time_ns - began_ns[operation.process]) / _SECOND_NS, operation
