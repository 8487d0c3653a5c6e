"""How a rule of Raft reports its violation, and how a finding quotes the events that show it."""

import reprlib
from typing import Final, Protocol

import msgspec

from reprise.cluster.trace import Event, Reported

_COMMON_FIELDS: Final = ("at_ns", "node", "incarnation", "group")
_SECOND_NS: Final = 1_000_000_000


class Report(Protocol):
    """Takes a violation."""

    def __call__(
        self, rule: str, what: str, event: Event, other: Event | None = None, **fields: object
    ) -> None:
        """`event` breaks the `rule` by itself, or contradicts the `other` event. `what` says how,
        and `fields` are further fields of the finding.
        """


def with_quotes(what: str, *events: Event | None) -> str:
    """Return `what`, and below it a line for each event, the earliest first."""
    quoted = [event for event in reversed(events) if event is not None]
    quoted.sort(key=lambda event: event.at_ns)
    lines = [
        f"{event.node} at {event.at_ns / _SECOND_NS:.3f} s: {_text(event)}" for event in quoted
    ]
    return "\n".join([what, *lines])


def _text(event: Event) -> str:
    if isinstance(event, Reported):
        return msgspec.json.encode(event.body).decode()
    fields = (
        f"{name}={reprlib.repr(value)}"
        for name, value in msgspec.structs.asdict(event).items()
        if name not in _COMMON_FIELDS and value not in ("", b"", (), 0, -1)
    )
    return " ".join([str(event.__struct_config__.tag), *fields])
