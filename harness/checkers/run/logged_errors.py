"""Reports lines of a program's log that tell of an error, such as a panic.

Which lines these are is decided by the patterns of the system under test. Errors of a node whose
disk was broken on purpose are expected, until it starts with a healed disk. So is the error with
which a node ends while another that it needs is away.
"""

from collections.abc import Collection, Iterator, Sequence
from typing import Any

from reprise.cluster.backtraces import LoggedCrash
from reprise.cluster.error_line import follows_from, is_error
from reprise.cluster.trace import Backtrace, Event, Logged, Stopped
from reprise.harness.checkers.checker import Run, Verdict
from reprise.harness.checkers.evidence import capped, finding
from reprise.harness.checkers.exits import ExitSigner, excused_exits, message_of
from reprise.harness.checkers.run.rejoin import broken_at
from reprise.harness.checkers.run.survived_errors import SURVIVED_TRACEBACKS, survived_tracebacks
from reprise.harness.checkers.signature import error_and_location, signed_fields
from reprise.harness.checkers.traits import Traits
from reprise.harness.log_gist import gist

_Fields = dict[str, Any]
_Process = tuple[str, int]


class LoggedErrors:
    """Checks the lines that the world found in the logs."""

    name = "log"
    traits = Traits(promise="nodes", judges_part=True, scope="the run")

    def check(self, run: Run) -> Verdict:
        """See `Checker`; facts ``logged_errors``, ``logged_errors_expected``, and
        `SURVIVED_TRACEBACKS` if there are any.
        """
        lines = [*_with_crashes(run.trace)]
        unforced = [
            (event, signed_fields(event.error or event.line, crash, run.nodes))
            for event, crash in lines
            if event.node not in broken_at(run.trace, event.at_ns)
        ]
        found = [*self._findings(unforced, run)] if unforced else []
        facts: dict[str, Any] = {
            "logged_errors": len(found),
            "logged_errors_expected": len(lines) - len(found),
        }
        if survived := survived_tracebacks(run):
            facts[SURVIVED_TRACEBACKS] = survived
        return Verdict(valid=not found, facts=facts, evidence=capped(found))

    def _findings(self, lines: Sequence[tuple[Logged, _Fields]], run: Run) -> Iterator[_Fields]:
        signer = ExitSigner(run.trace, run.nodes)
        endings = {
            (event.node, event.incarnation): event
            for event in run.trace
            if isinstance(event, Stopped) and event.cause == "error"
        }
        fatal_errors = {process: signer.fields(ending) for process, ending in endings.items()}
        excused = excused_exits(run.trace)
        dying: dict[_Process, _Fields] = {}
        previous: dict[_Process, _Fields] = {}
        for event, own in _completed(lines, endings):
            process, text = (event.node, event.incarnation), logged_message(event)
            earlier = previous.get(process)
            follows = earlier and follows_from(own["message"], earlier["message"])
            signed = previous[process] = earlier if earlier and follows else own
            # From its fatal error on, all that a process logs is about that error.
            fatal = fatal_errors.get(process)
            if fatal and _tells_of(signed, fatal, endings[process], run.nodes):
                dying[process] = fatal
            if process in dying and process in excused:
                continue
            signed = dying.get(process, signed)
            what = f"{event.node} logged: {text}"
            whole = {} if text == event.line else {"logged": event.line}
            yield finding(self.name, "no-unexpected-failure", what, event, **signed, **whole)


def logged_message(event: Logged) -> str:
    """Return the gist of a line. The event has only a part of a long one, beside its `error`."""
    is_whole_line = event.line.removeprefix("...") in event.error
    return gist(event.error if is_whole_line else event.line)


def _with_crashes(trace: Sequence[Event]) -> Iterator[tuple[Logged, LoggedCrash | None]]:
    waiting: dict[_Process, LoggedCrash] = {}
    for event in trace:
        if isinstance(event, Backtrace) and not (event.is_fatal or event.repeats or event.in_all):
            waiting[event.node, event.incarnation] = LoggedCrash(event.error, event.place)
        elif isinstance(event, Logged):
            yield event, waiting.pop((event.node, event.incarnation), None)


def _completed(
    lines: Sequence[tuple[Logged, _Fields]], exited: Collection[_Process]
) -> Iterator[tuple[Logged, _Fields]]:
    """A kill may come between a line and its backtrace. The last line of a process that has not
    `exited` by itself then gets the place that the same line has elsewhere in the run.
    """
    whole = {own["message"]: own for _, own in lines if "signed_place" in own}
    last = {(event.node, event.incarnation): event for event, _ in lines}
    for event, own in lines:
        process = (event.node, event.incarnation)
        is_cut = event is last[process] and process not in exited and "signed_place" not in own
        yield event, whole.get(own["message"], own) if is_cut else own


def _tells_of(line: _Fields, fatal: _Fields, ending: Stopped, nodes: Collection[str]) -> bool:
    """A logger and the runtime often both print an error, with more or fewer words around it."""
    (error, location), (fatal_error, fatal_location) = (
        error_and_location(line),
        error_and_location(fatal),
    )
    is_alike = location == fatal_location and (error in fatal_error or fatal_error in error)
    if location and not (is_alike if fatal_location else is_error(ending.message)):
        return False
    # `fatal` may also name an error that was caught earlier, which is a finding of its own.
    last_line = message_of(ending, nodes)
    return line["message"] in last_line or last_line in line["message"]
