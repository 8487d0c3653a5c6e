"""Statistics of client operations: counts by f and type, and latencies.

As in Jepsen, the verdict is valid if every kind of client operation succeeded at least once,
otherwise unknown: a workload in which all writes failed has tested nothing.
"""

from typing import Any

from harness.checkers.checker import Run, Verdict
from harness.checkers.evidence import untested
from harness.history.operation import NEMESIS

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

    def __init__(self, may_fail: tuple[str, ...] = ()) -> None:
        """Create the checker. None of the operations in `may_fail` needs to succeed."""
        self._may_fail = may_fail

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
        if counts and not never:
            return Verdict(valid=True, facts=facts)
        what = "no client operation was invoked"
        if never:
            first_error = next(
                (f"; the first error: {errors[f]}" for f in never if f in errors), ""
            )
            what = f"never succeeded: {', '.join(never)}{first_error}"
        return untested(self.name, facts, what)


def _row(counts: dict[str, int], latencies: list[int]) -> dict[str, Any]:
    total = sum(counts.values())
    row: dict[str, Any] = dict(counts)
    row["ok_fraction"] = round(counts["ok"] / total, 4) if total else 0.0
    if latencies:
        row["latency_ns"] = quantiles(latencies)
    return row
