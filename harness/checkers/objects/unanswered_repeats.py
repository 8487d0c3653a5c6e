"""Checks that the final repeats of the workload ``repeat`` get an answer. A client that never gets
one cannot learn whether its request took effect.

After all faults are healed, a run sends a repeat again until the recovery timeout is over
(`workloads.ending`). A refusal is an answer, since the session may have expired. A follower may
drop all writes, so it counts only if no other node has answered either.
"""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from typing import Any

from reprise.harness.checkers.checker import Run, Verdict
from reprise.harness.checkers.evidence import concluded, finding
from reprise.harness.checkers.run.read_back import all_can_serve, end_of_faults
from reprise.harness.checkers.traits import Traits
from reprise.harness.history.operation import WRITE_AGAIN, Operation
from reprise.harness.history.request_ids import ELEMENT, REPEAT, id_of, is_answer


class UnansweredRepeats:
    """Reports a final repeat that stays without an answer for `limit_ns`."""

    name = "final-repeats"
    traits = Traits(promise="progress", scope="each workload")

    def __init__(self, limit_ns: int) -> None:
        self._limit_ns = limit_ns

    def check(self, run: Run) -> Verdict:
        """See `Checker`."""
        ending = run.history[end_of_faults(run.history) :]
        ended = [operation for operation in ending if operation.type != "invoke"]
        unanswered = [*self._unanswered(ended)]
        if unanswered and not all_can_serve(run):
            idle = f"{_text(unanswered[0])} got no answer, but a node that is away may own it"
            return concluded(self.name, {}, [], idle=idle)
        return concluded(self.name, {}, [*map(self._finding, unanswered)], idle="")

    def _unanswered(self, ended: Sequence[Operation]) -> Iterator[Operation]:
        """Yield the last copy of each request that a node should have answered."""
        writers = {
            operation.value.get("node") if operation.f == WRITE_AGAIN else operation.node
            for operation in ended
            if operation.f in (REPEAT, WRITE_AGAIN) and operation.type == "ok"
        }
        requests: defaultdict[int, list[Operation]] = defaultdict(list)
        for copy in (operation for operation in ended if operation.f == REPEAT):
            requests[copy.value[ELEMENT] if copy.type == "ok" else copy.value].append(copy)
        for copies in requests.values():
            at_writers = [copy for copy in copies if copy.node in writers] or copies
            waited_ns = at_writers[-1].time_ns - at_writers[0].time_ns
            if waited_ns >= self._limit_ns and not any(map(is_answer, at_writers)):
                yield at_writers[-1]

    def _finding(self, last: Operation) -> dict[str, Any]:
        what = (
            f"{_text(last)} got no answer at {last.node} for {self._limit_ns / 1e9:.0f} s after "
            f"the last fault, although reads succeeded; the last error: {last.error}"
        )
        return finding(self.name, "repeats-are-answered", what, time_ns=last.time_ns)


def _text(copy: Operation) -> str:
    session, number = id_of(copy.value)
    return f"the repeat of request {number} of session {session}"
