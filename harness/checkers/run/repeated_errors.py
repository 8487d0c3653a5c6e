"""When a checker finds that a system no longer serves, add to its finding the backtrace that a node
has logged again and again.

A program that catches an error goes on, so the error alone is no finding. But it often tells why no
client was served.
"""

from collections.abc import Sequence
from typing import Any

import msgspec

from reprise.cluster.trace import Backtrace, Event
from reprise.harness.checkers.checker import Verdict
from reprise.harness.checkers.traits import Traits
from reprise.harness.log_gist import gist


def with_repeated_error(verdict: Verdict, traits: Traits, trace: Sequence[Event]) -> Verdict:
    """Return the verdict of any checker. A finding about a node quotes only that node."""
    if verdict.valid is not False or traits.promise not in ("progress", "recovery"):
        return verdict
    repeated = [event for event in trace if isinstance(event, Backtrace) and event.repeats]

    def with_error(found: dict[str, Any]) -> dict[str, Any]:
        own = [event for event in repeated if found.get("node") in (None, "", event.node)]
        most = max(own, key=lambda event: event.repeats, default=None)
        if most is None or gist(most.error) in found["what"]:
            return found
        location = f" in {most.place}" if most.place else ""
        note = f"{most.node} logged at least {most.repeats:,} times: {gist(most.error)}{location}"
        first_line, newline, rest = found["what"].partition("\n")
        return {**found, "what": f"{first_line}; {note}{newline}{rest}"}

    return msgspec.structs.replace(verdict, evidence=[*map(with_error, verdict.evidence)])
