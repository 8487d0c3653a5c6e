"""Statistics of client operations: counts by f and type, and latencies.

As in Jepsen, the verdict is valid if every kind of client operation succeeded at least once,
otherwise unknown: a workload in which all writes failed has tested nothing.
"""

from collections.abc import Sequence
from itertools import takewhile
from typing import Any

from reprise.harness.checkers.checker import Run, Verdict
from reprise.harness.checkers.evidence import obstructed, untested
from reprise.harness.checkers.run.availability import CATCH_UP
from reprise.harness.checkers.run.recovery import AWAIT_SERVICE
from reprise.harness.checkers.run.rejoin import broken_at
from reprise.harness.checkers.traits import Traits
from reprise.harness.history.operation import NEMESIS, Operation

NEVER_SUCCEEDED = "never_succeeded"
"""The field of the finding that lists these kinds of operation."""
_QUANTILES = (0.5, 0.95, 0.99, 1.0)


def quantile(ordered: list[int], fraction: float) -> int:
    """Return the smallest value that a `fraction` of `ordered` (ascending, not empty) does not
    exceed.
    """
    position = max(0, -int(-fraction * len(ordered) // 1) - 1)
    return ordered[position]


def quantiles(times_ns: list[int]) -> dict[str, int]:
    """Return the reported quantiles of `times_ns` by name; empty if there are no times."""
    ordered = sorted(times_ns)
    return {f"{fraction:g}": quantile(ordered, fraction) for fraction in _QUANTILES if ordered}


class Stats:
    """Counts operations; returns unknown if a kind of operation never succeeded."""

    name = "stats"
    traits = Traits(promise="none", judges_part=True, scope="the run")

    def __init__(
        self,
        may_fail: tuple[str, ...] = (),
        limit_ns: int | None = None,
        *,
        only_counts: bool = False,
        advice: str = "",
    ) -> None:
        """Create the checker. None of the operations in `may_fail` needs to succeed.

        `limit_ns` is the recovery timeout of a system. What fails for so long without a fault does
        not lack time. It `only_counts` where other checkers judge the parts of the history.
        """
        self._may_fail, self.limit_ns = may_fail, limit_ns
        self._only_counts, self._advice = only_counts, advice

    def advising(self, advice: str) -> "Stats":
        """Return a checker that ends its finding with `advice` if nothing at all has succeeded."""
        return Stats(self._may_fail, self.limit_ns, only_counts=self._only_counts, advice=advice)

    def check(self, run: Run) -> Verdict:
        """See `Checker`; fact ``operations``: f -> counts by type, fraction of ok, latency
        quantiles of ok operations in ns.
        """
        counts: dict[str, dict[str, int]] = {}
        latencies: dict[str, list[int]] = {}
        invoked: dict[int, int] = {}
        errors: dict[str, str] = {}
        for operation in run.history:
            process = operation.process
            if process == NEMESIS:
                continue
            if operation.type == "invoke":
                invoked[process] = operation.time_ns
                counts.setdefault(operation.f, {"ok": 0, "fail": 0, "info": 0})
                continue
            counts[operation.f][operation.type] += 1
            invoked_ns = invoked.pop(process)
            if operation.error:  # the first one comes before any fault
                errors.setdefault(operation.f, operation.error)
            if operation.type == "ok":
                latencies.setdefault(operation.f, []).append(operation.time_ns - invoked_ns)
        facts = {
            "operations": {f: _row(row, latencies.get(f, [])) for f, row in sorted(counts.items())}
        }
        never = [
            f for f, row in sorted(counts.items()) if not row["ok"] and f not in self._may_fail
        ]
        if self._only_counts or (counts and not never):
            return Verdict(valid=True, facts=facts)
        what = "no client operation was invoked"
        if never:
            first_error = next(
                (f"; the first error: {errors[f]}" for f in never if f in errors), ""
            )
            what = f"never succeeded: {', '.join(never)}{first_error}"
            what += "" if latencies else self._advice
        is_refused = self.limit_ns is not None and _failing_ns(run, never) >= self.limit_ns
        conclude = obstructed if is_refused else untested
        verdict = conclude(self.name, facts, what)
        verdict.evidence[0][NEVER_SUCCEEDED] = never
        return verdict


def _failing_ns(run: Run, never: Sequence[str]) -> int:
    """Return for how long the operations `never` were tried before the faults, or after them."""

    def is_calm(event: Operation) -> bool:
        return event.process != NEMESIS or event.f in (AWAIT_SERVICE, CATCH_UP)

    after = [] if broken_at(run.trace) else takewhile(is_calm, reversed(run.history))
    tried = [
        [operation.time_ns for operation in calm if operation.f in never]
        for calm in (takewhile(is_calm, run.history), after)
    ]
    return max((max(times) - min(times) for times in tried if times), default=0)


def _row(counts: dict[str, int], latencies: list[int]) -> dict[str, Any]:
    total = sum(counts.values())
    row: dict[str, Any] = dict(counts)
    row["ok_fraction"] = round(counts["ok"] / total, 4) if total else 0.0
    if latencies:
        row["latency_ns"] = quantiles(latencies)
    return row
