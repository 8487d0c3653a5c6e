"""Helpers for checkers that report a node which has exited by itself, as by a panic or a refused
start.

They read from the trace with which message, signal and backtrace a process ended, and whether that
exit is why its node is down. To *sign* an exit is to reduce it to what stays equal between runs, so
that one bug is reported once.
"""

from collections.abc import Collection, Sequence
from typing import Any, Final

from reprise.cluster.backtraces import LoggedCrash
from reprise.cluster.error_line import CAUGHT, is_error
from reprise.cluster.trace import Backtrace, Event, ExitExcused, Started, Stopped
from reprise.harness.checkers.signature import signed_fields
from reprise.harness.log_gist import gist

_BY_ITSELF: Final = ("error", "halt")
_SIGNALLED: Final = 128
"""Shells and Docker add this to the number of the signal that has ended a program."""
_SIGNALS: Final = {4: "SIGILL", 6: "SIGABRT", 7: "SIGBUS", 8: "SIGFPE", 9: "SIGKILL", 11: "SIGSEGV"}
CRASH_SIGNALS: Final = ("SIGILL", "SIGBUS", "SIGFPE", "SIGSEGV")
"""No program ends so on purpose. SIGABRT is how an uncaught exception ends one in C++."""


def signal_of(ending: Stopped) -> str:
    """Return the name of the fatal signal that has ended a process; ``""`` if none has."""
    code = ending.exit_code
    return _SIGNALS.get(-code if code < 0 else code - _SIGNALLED, "")


def excused_exits(trace: Sequence[Event]) -> set[tuple[str, int]]:
    """Return node and incarnation of the processes that ended while a needed node was away."""
    return {(event.node, event.incarnation) for event in trace if isinstance(event, ExitExcused)}


class ExitSigner:
    """Knows the backtraces with which the processes of a run have ended."""

    def __init__(self, trace: Sequence[Event], nodes: Collection[str]) -> None:
        self._nodes = nodes
        self._crashes = {
            (event.node, event.incarnation): LoggedCrash(event.error, event.place)
            for event in trace
            if isinstance(event, Backtrace) and event.is_fatal
        }

    def words(self, ending: Stopped) -> str:
        """Return the error line of this exit, and the root of its error if that is another."""
        crash = self._crashes.get((ending.node, ending.incarnation))
        message = gist(ending.message)
        if caught := _caught_in(crash):
            return message + gist(caught)
        if not crash or crash.error.rpartition(": ")[2] in ending.message:
            return message
        return f"{message} (caused by {gist(crash.error)})"

    def fields(self, ending: Stopped) -> dict[str, Any]:
        """Return the fields that sign a finding about this exit."""
        signal, crash = signal_of(ending), self._crashes.get((ending.node, ending.incarnation))
        if signal and not is_error(ending.message):
            # It had no time to say why. What it happened to log last differs from seed to seed.
            how = f"ended by {signal}"
            if crash and (caught := _caught_in(crash)):
                return signed_fields(how, LoggedCrash(how + caught, crash.place), self._nodes)
            return {"message": how}
        # As processes, but not in simulation, nodes of the reference cluster say their names first.
        line = ending.message.removeprefix(f"{ending.node}: ")
        fields = signed_fields(line, crash, self._nodes)
        return fields if fields["message"] else {"message": "ended without a message"}


def _caught_in(crash: LoggedCrash | None) -> str:
    """Return what `crash` says about an error before the last line, if anything."""
    return "".join(crash.error.partition(CAUGHT)[1:]) if crash else ""


def message_of(ending: Stopped, nodes: Collection[str]) -> str:
    """Return the message in the rough signature of an exit."""
    return str(ExitSigner((), nodes).fields(ending)["message"])


def exit_that_keeps_down(trace: Sequence[Event], node: str, time_ns: int) -> Stopped | None:
    """Return the exit that explains why `node` does not serve at `time_ns`, if there is one.

    One exit before a start that hangs explains nothing: these are two bugs.
    """
    own = [event for event in trace if isinstance(event, Started | Stopped) and event.node == node]
    current = max((event.incarnation for event in own if event.at_ns <= time_ns), default=0)
    exits = {
        event.incarnation: event
        for event in own
        if isinstance(event, Stopped) and event.cause in _BY_ITSELF
    }
    if current in exits:
        return exits[current]
    # A fault or the end of the run may have killed this start before it failed like the last two.
    return exits.get(current - 1) if current - 2 in exits else None
