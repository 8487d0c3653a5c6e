"""The `Probe` through which a node reports trace events, durability claims and crash points.

The lowest module of `cluster`: every layer of a node is handed a `Probe` and needs nothing else to
report. It holds the protocol, an implementation that does nothing, and the exception of a simulated
crash.

A *crash point* is a named line of node code (such as ``reg.after_set``; the list is
`cluster.reference.node.crash_points`). Passing one costs one call. An armed crash point fires:

* `kill`  – the process is gone; written data stays in the page cache;
* `power` – data that was not fsynced is lost too;
* `stall` – the node stops for a while and then continues.

In simulation `kill` and `power` raise `SimulatedCrash`, which unwinds to the scheduler; in a real
process the probe ends the process and never returns. Code between a crash point and the scheduler
must therefore not catch `BaseException`, and `finally` blocks must not write.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Protocol

if TYPE_CHECKING:
    from reprise.cluster.trace import Event


class SimulatedCrash(BaseException):
    """A simulated node died at a crash point. `kind` is ``"kill"`` or ``"power"``.

    Derives from BaseException because no code of a node may handle it; only the simulated world
    does.
    """

    def __init__(self, point: str, kind: str) -> None:
        super().__init__(f"{kind} at {point}")
        self.point = point
        self.kind = kind


class Probe(Protocol):
    """Receives crash points, trace events and durability claims of one raft group of one node."""

    tracing: bool
    """False when nothing reads the trace: then callers need not build events."""

    def reach(self, point: str) -> None:
        """Report that execution passes `point`. May not return (kill, power) or return late
        (stall).
        """

    def armed(self, point: str) -> bool:
        """Return whether the *next* `reach(point)` would fire, so that the log can write half a
        record first.
        """

    def claim(self, durable_id: str, path: str) -> None:
        """Claim that everything written below `path` so far is on stable storage.

        `durable_id` says what was written (`harness.checkers.invariant_names.DURABLE_WRITES`). The
        disk's ledger decides whether the claim is true; a false one violates
        ``durable-means-fsynced``.
        """

    def emit(self, event: Event) -> None:
        """Append `event` to the trace. Only called when `tracing` is true."""


class SilentProbe:
    """A probe that does nothing, for unit tests and benchmarks."""

    tracing = False

    def reach(self, point: str) -> None:
        """Never fire."""

    def armed(self, point: str) -> bool:
        return False

    def claim(self, durable_id: str, path: str) -> None:
        """Ignore the claim."""

    def emit(self, event: Event) -> None:
        """Drop the event."""
