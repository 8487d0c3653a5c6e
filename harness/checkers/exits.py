"""What the trace says about nodes that end by themselves: with which message, and whether that is
why they are down.
"""

from collections.abc import Collection, Sequence
from typing import Final

from cluster.telling_line import is_error, without_particulars
from cluster.trace import Event, ExitExcused, Started, Stopped

_BY_ITSELF: Final = ("error", "halt")
_SIGNALLED: Final = 128
"""Shells and Docker add this to the number of the signal that has ended a program."""
_SIGNALS: Final = {4: "SIGILL", 6: "SIGABRT", 7: "SIGBUS", 8: "SIGFPE", 9: "SIGKILL", 11: "SIGSEGV"}


def signal_of(ending: Stopped) -> str:
    """Return the name of the fatal signal that has ended a process; ``""`` if none has."""
    code = ending.exit_code
    return _SIGNALS.get(-code if code < 0 else code - _SIGNALLED, "")


def excused_exits(trace: Sequence[Event]) -> set[tuple[str, int]]:
    """Return node and incarnation of the processes that ended while a needed node was away."""
    return {(one.node, one.incarnation) for one in trace if isinstance(one, ExitExcused)}


def message_of(ending: Stopped, nodes: Collection[str]) -> str:
    """Return the message in the signature of an exit."""
    signal = signal_of(ending)
    if signal and not is_error(ending.message):
        # It had no time to say why. What it happened to log last differs from seed to seed.
        return f"ended by {signal}"
    # As processes, but not in simulation, nodes of the reference cluster begin with their names.
    line = ending.message.removeprefix(f"{ending.node}: ")
    return without_particulars(line, nodes) or "ended without a message"


def exit_that_keeps_down(trace: Sequence[Event], node: str, time_ns: int) -> Stopped | None:
    """Return the exit that explains why `node` does not serve at `time_ns`, if there is one.

    One exit before a start that hangs explains nothing: these are two bugs.
    """
    own = [one for one in trace if isinstance(one, Started | Stopped) and one.node == node]
    current = max((one.incarnation for one in own if one.at_ns <= time_ns), default=0)
    exits = {
        one.incarnation: one for one in own if isinstance(one, Stopped) and one.cause in _BY_ITSELF
    }
    if current in exits:
        return exits[current]
    # A fault or the end of the run may have killed this start before it failed like the last two.
    return exits.get(current - 1) if current - 2 in exits else None
