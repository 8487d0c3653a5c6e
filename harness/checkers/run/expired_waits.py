"""Find the waits in the history of a passing run that lasted until their timeout. Pure.

An example is a final read that a node refused for the whole recovery timeout. Such a wait has
proved nothing, and it costs the same time in every further run of a search. So it is named, and the
user can shorten or avoid it.
"""

from collections.abc import Iterator, Sequence
from typing import Final

from reprise.harness.checkers.run.availability import CATCH_UP
from reprise.harness.checkers.run.cut_off import AWAITED
from reprise.harness.history.joint import plain_name
from reprise.harness.history.operation import NEMESIS, Operation

WAITED_OUT: Final = "waited_out"
"""The fact that counts them, by their descriptions."""
_SECOND_NS: Final = 1_000_000_000


def expired_waits(history: Sequence[Operation], limit_ns: int, final_ns: int) -> list[str]:
    """Return a description of each wait of the recovery timeout `limit_ns`, and for each last
    operation that has failed after its whole timeout `final_ns`.
    """
    return [*dict.fromkeys(_waits(history, limit_ns, final_ns))]


def _waits(history: Sequence[Operation], limit_ns: int, final_ns: int) -> Iterator[str]:
    recovery = f"the recovery timeout of {limit_ns / _SECOND_NS:.0f} s"
    began_ns: dict[int, int] = {}
    failing_since_ns: dict[tuple[str, str], int] = {}
    is_ending = False
    for event in history:
        is_ending = event.f == CATCH_UP or (is_ending and event.process != NEMESIS)
        # The nemesis has the same type for the beginning and the end of a fault.
        if (since_ns := began_ns.pop(event.process, None)) is None:
            began_ns[event.process] = event.time_ns
        elif event.f in AWAITED:
            if event.time_ns - since_ns >= limit_ns:
                yield f"{recovery} for {AWAITED[event.f]}"
        elif not is_ending or event.type == "ok":
            failing_since_ns.pop((event.node, event.f), None)
        else:
            name = plain_name(event.f)
            what = f"{name} at a node that only answered {event.error_code or 'errors'}"
            if event.time_ns - since_ns >= final_ns:
                yield f"final_timeout_s ({final_ns / _SECOND_NS:.0f} s) for {name}"
            elif (
                event.time_ns - failing_since_ns.setdefault((event.node, event.f), since_ns)
                >= limit_ns
            ):
                yield f"{recovery} for {what}"
