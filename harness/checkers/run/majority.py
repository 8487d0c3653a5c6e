"""Checks that a cluster takes writes while faults keep only a minority out.

A cluster that takes none although all its nodes are healthy is a matter for ``availability``.
"""

from bisect import bisect_left
from collections.abc import Callable, Collection, Iterator, Sequence
from math import inf
from operator import attrgetter
from typing import Any, Final, NamedTuple

from reprise.harness.checkers.checker import Run, Verdict
from reprise.harness.checkers.evidence import concluded, finding, obstructed
from reprise.harness.checkers.run.healthy_majority import MajoritySpan, majority_spans
from reprise.harness.checkers.trace_views import rare_events
from reprise.harness.checkers.traits import Tick, Traits
from reprise.harness.history.operation import Operation
from reprise.harness.history.writes import (
    is_acknowledged_write,
    is_unserved_write,
    may_be_unserved_write,
    may_have_written,
)

_SERVED: Final = "a majority served"
_SECOND_NS: Final = 1_000_000_000
_REMARKABLE_NS: Final = 10 * _SECOND_NS
"""Without the promise a pass reports an outage of this length, which few elections have."""
_IDLE_NS: Final = 20 * _SECOND_NS
"""A load that has tried no write for so long has stopped offering them."""
_PROMISED: Final = Tick(
    _SERVED,
    "{restarts_without_minority:restart} with a minority down",
    counter="restarts_without_minority",
)
_NOT_PROMISED: Final = Tick(
    _SERVED,
    "{outages_of_majorities}",
    is_optional=True,
    doubts=("{outages_of_majorities:*}",),
    counter="outages_of_majorities",
)
_STATE_THE_LIMIT: Final = "set recovery_timeout_s to the time that this may take"
_OWN_OPERATIONS: Final = (
    "if the system is right to refuse these operations, add one that it must take"
)


class _Outage(NamedTuple):
    """No write has succeeded since `begin_ns`, and at least `duration_ns` later each node of the
    majority has failed one. It `has_ended` if a write succeeded before the faults changed.
    """

    span: MajoritySpan
    begin_ns: int
    duration_ns: int
    error: str
    has_ended: bool

    @property
    def words(self) -> str:
        return (
            f"no write succeeded for {self.duration_ns / _SECOND_NS:.0f} s, although "
            f"{', '.join(self.span.nodes)} ran without a fault"
        )


class MajorityServes:
    """Reports a time in which a healthy majority took no write.

    `limit_ns` is the recovery timeout, and `timeout_ns` that of a client. A limit that
    `is_stated` by the system holds as it is; a slow machine may need more than the default.
    """

    name = "majority"

    def __init__(
        self,
        nodes: Collection[str],
        limit_ns: int,
        timeout_ns: int,
        *,
        is_promised: bool,
        is_stated: bool = False,
    ) -> None:
        self._nodes, self._is_promised, self._is_stated = nodes, is_promised, is_stated
        self._limit_ns = limit_ns if is_promised else min(limit_ns, _REMARKABLE_NS)
        self._call_ns = 2 * timeout_ns + _SECOND_NS
        """A client connects and asks within this time, unless the nemesis holds its write."""
        ticks = (_PROMISED if is_promised else _NOT_PROMISED,)
        self.traits = Traits(
            promise="progress", judges_part=True, scope="the run", is_main=True, ticks=ticks
        )

    def check(self, run: Run) -> Verdict:
        """See `Checker`; the facts of its tick."""
        spans = [*majority_spans(rare_events(run.trace), self._nodes)]
        outages: list[_Outage] = []
        restarts = 0
        for span in spans:
            writes = [*_writes_in(span, run.history, _is_write)]
            restarts += span.follows_restart and any(write.type == "ok" for _, write in writes)
            outages += self._outages(span, writes)
        facts: dict[str, Any] = {"restarts_without_minority": restarts}
        longest = max(outages, key=attrgetter("duration_ns"), default=None)
        if longest:
            facts["outages_of_majorities"] = {longest.words: len(outages)}
        if not self._is_promised:
            return Verdict(valid=True, facts=facts)
        if proven := [outage for outage in outages if self._is_proven(outage, run)]:
            return concluded(self.name, facts, [*map(self._finding, proven)], idle="")
        if longest:
            return obstructed(self.name, facts, f"{longest.words}; {_STATE_THE_LIMIT}")
        for span in spans:
            for outage in self._outages(span, [*_writes_in(span, run.history, _may_be_write)]):
                what = f"{outage.words}; {_OWN_OPERATIONS}. The last error: {outage.error}"
                return obstructed(self.name, facts, what)
        return Verdict(valid=True, facts=facts)

    def _is_proven(self, outage: _Outage, run: Run) -> bool:
        may_yet_end = run.is_cut_off and outage.span.end_ns == inf
        return self._is_stated or not (outage.has_ended or may_yet_end)

    def _outages(
        self, span: MajoritySpan, writes: Sequence[tuple[int, Operation]]
    ) -> Iterator[_Outage]:
        failed: list[Operation] = []
        served_ns = max((write.time_ns for _, write in writes if write.type == "ok"), default=-1)
        for invoked_ns, write in writes:
            was_held = write.time_ns - invoked_ns > self._call_ns
            was_idle = bool(failed) and invoked_ns - failed[-1].time_ns > _IDLE_NS
            if write.type == "ok" or was_held or was_idle:
                yield from self._if_long(span, failed, has_ended=served_ns >= write.time_ns)
                failed = []
            if write.type != "ok":
                failed.append(write)
        yield from self._if_long(span, failed, has_ended=False)

    def _if_long(
        self, span: MajoritySpan, failed: Sequence[Operation], *, has_ended: bool
    ) -> Iterator[_Outage]:
        """Each node must have been asked, since followers may refuse clients."""
        last_ns = {write.node: write.time_ns for write in failed}
        if len(last_ns) == len(span.nodes):
            duration_ns = min(last_ns.values()) - failed[0].time_ns
            if duration_ns >= self._limit_ns:
                yield _Outage(span, failed[0].time_ns, duration_ns, failed[-1].error, has_ended)

    def _finding(self, outage: _Outage) -> dict[str, Any]:
        when = "after a restart " if outage.span.follows_restart else ""
        return finding(
            self.name,
            "majority-serves",
            f"{when}{outage.words}; the last error: {outage.error}",
            time_ns=outage.begin_ns + outage.duration_ns,
            message=f"no write {when}while a minority is out",
        )


def _events_in(span: MajoritySpan, history: Sequence[Operation]) -> Sequence[Operation]:
    first, end = (
        bisect_left(history, time_ns, key=attrgetter("time_ns"))
        for time_ns in (span.begin_ns, span.end_ns)
    )
    return history[first:end]


def _is_write(event: Operation) -> bool:
    return is_acknowledged_write(event) or is_unserved_write(event)


def _may_be_write(event: Operation) -> bool:
    return may_have_written(event) or may_be_unserved_write(event)


def _writes_in(
    span: MajoritySpan, history: Sequence[Operation], is_write: Callable[[Operation], bool]
) -> Iterator[tuple[int, Operation]]:
    """Yield when each write of a span began, and its completion at a node of the majority. A
    success counts at an ailing node too: that may still lead, while followers refuse clients.
    """
    invoked_ns: dict[int, int] = {}
    for event in _events_in(span, history):
        if event.type == "invoke":
            invoked_ns[event.process] = event.time_ns
        elif event.process in invoked_ns:
            began_ns = invoked_ns.pop(event.process)
            counts = event.node in span.nodes or (event.node in span.ailing and event.type == "ok")
            if counts and is_write(event):
                yield began_ns, event
