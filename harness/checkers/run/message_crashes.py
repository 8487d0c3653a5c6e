"""Add to each finding (a violation that a checker reports) the last network message at which the
nemesis had crashed a node before it.

A job that such a crash has lost or repeated shows much later, so the faults near the finding do not
explain it. The note is for readers of the JSON; headlines leave it out (`where_it_showed`).
"""

from collections.abc import Sequence
from typing import Any, Final

import msgspec

from reprise.harness.checkers.checker import Verdict
from reprise.harness.checkers.run.circumstances import CIRCUMSTANCES
from reprise.harness.history.operation import NEMESIS, Operation

AT_MESSAGES: Final = "at_messages"
"""The key in the completion of an episode that has the time and a description of each such crash.
"""


def with_message_crashes(verdict: Verdict, history: Sequence[Operation]) -> Verdict:
    """Return the verdict of any checker, with the earlier crashes at messages in its violations."""
    if verdict.valid is not False:
        return verdict
    faults = [
        operation.value
        for operation in history
        if operation.process == NEMESIS and type(operation.value) is dict
    ]
    crashes = [crash for fault in faults for crash in fault.get(AT_MESSAGES, ())]

    def with_crashes(found: dict[str, Any]) -> dict[str, Any]:
        found_ns = found.get("time_ns", -1)
        earlier = [note for at_ns, note in crashes if found_ns in (None, -1) or at_ns <= found_ns]
        if not earlier:
            return found
        note = f"before this, {earlier[-1]}"
        if len(earlier) > 1:
            note += f" (the last of {len(earlier)} such crashes; shrink shows which one matters)"
        return {**found, CIRCUMSTANCES: "; ".join(filter(None, [found.get(CIRCUMSTANCES), note]))}

    return msgspec.structs.replace(verdict, evidence=[*map(with_crashes, verdict.evidence)])
