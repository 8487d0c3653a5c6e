"""Checks that a request which is sent again with the same id changes nothing.

Operations: ``add`` and ``repeat`` are *copies* of the request that adds an element, and succeed
with the store's answer; ``read`` lists each element once for every time that it was added.

* *twice*: a read has an element more than once;
* *other-answer*: two copies of a request got different answers;
* *lost*: a final read lacks an acknowledged element;
* *invented*: a read has an element of which no copy was sent, or only copies that were refused.

A store may keep only the newest request of each session. So once a later request of the session is
under way, the answer to a copy says nothing. A store may also refuse any copy, as after the end of
its session; that says nothing about the other copies.
"""

from bisect import bisect_right
from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from typing import Any, Final

from reprise.cluster.trace import Started
from reprise.harness.checkers.checker import Run, Verdict
from reprise.harness.checkers.evidence import concluded, finding
from reprise.harness.checkers.run.read_back import end_of_faults
from reprise.harness.checkers.trace_views import rare_events
from reprise.harness.checkers.traits import Tick, Traits
from reprise.harness.history.paired import NEVER, Paired, paired, shown
from reprise.harness.history.request_ids import ANSWER, REPEAT, id_of
from reprise.harness.history.shown import brief

_COPIES_SHOWN: Final = 4
_Findings = Iterator[dict[str, Any]]


class _Requests:
    """The copies of each request by its element, in the order in which they were sent."""

    def __init__(self, operations: Sequence[Paired]) -> None:
        self.copies: dict[int, list[Paired]] = {}
        """Without those that were refused."""
        sessions: defaultdict[int, list[int]] = defaultdict(list)
        for call in operations:
            if call.f in ("add", REPEAT) and call.possible:
                self.copies.setdefault(call.argument, []).append(call)
        for element in self.copies:
            sessions[id_of(element)[0]].append(element)
        self.answered: dict[int, list[Paired]] = {}
        """The copies whose answer counts, the first answer first."""
        for element, copies in self.copies.items():
            later = (other for other in sessions[id_of(element)[0]] if other > element)
            until = min((self.copies[other][0].called for other in later), default=NEVER)
            if in_time := [copy for copy in copies if copy.returned < until]:
                self.answered[element] = sorted(in_time, key=lambda copy: copy.returned)


class RepeatedRequests:
    """See the module. Reads may be stale, but for the last of each client after the faults."""

    name = REPEAT
    traits = Traits(
        judges_part=True,
        ticks=(
            Tick(
                "repeated requests changed nothing",
                "{repeats_tested:repeat} of requests that had taken effect, "
                "{repeats_after_restarts} of them after a restart",
                caveat="{repeats_of_unknown} more of requests that may have",
                counter="repeats_tested",
            ),
        ),
    )

    def check(self, run: Run) -> Verdict:
        """See `Checker`; the facts of its tick."""
        operations = paired(run.history)
        requests = _Requests(operations)
        reads = [call for call in operations if call.f == "read" and call.ok]
        last_reads = [] if run.is_cut_off else _last_reads(operations, end_of_faults(run.history))
        evidence = [
            *_wrong_elements(requests, reads),
            *_other_answers(requests),
            *_lost(requests, last_reads),
        ]
        facts = _counts(requests, reads, run)
        idle = ""
        if not facts["repeats_tested"]:
            idle = _why_untested(run)
        elif not last_reads:
            idle = "no final read shows which requests have taken effect"
        return concluded(self.name, facts, evidence, idle=idle)


def _found(rule: str, element: int, what: str, *operations: Paired) -> dict[str, Any]:
    session, number = id_of(element)
    what = f"request {number} of session {session}, which adds {element}, {what}"
    return finding(REPEAT, rule, what, followed=[element], **shown(*operations))


def _wrong_elements(requests: _Requests, reads: Sequence[Paired]) -> _Findings:
    """Yield a finding for the first read that has an element too often."""
    reported: set[int] = set()
    for read in reads:
        for element, times in Counter(read.result).items():
            copies = requests.copies.get(element, [])
            is_sent = bool(copies) and copies[0].called < read.returned
            if (is_sent and times == 1) or element in reported:
                continue
            reported.add(element)
            if is_sent:
                before = [copy for copy in copies if copy.called < read.returned]
                what = f"took effect {times} times"
                yield _found("twice", element, what, *before[:_COPIES_SHOWN], read)
            else:
                what = f"{element} was read, but its request was refused or never sent"
                yield finding(REPEAT, "invented", what, followed=[element], **shown(read))


def _other_answers(requests: _Requests) -> _Findings:
    for element, (first, *others) in requests.answered.items():
        for other in others:
            if other.result[ANSWER] != first.result[ANSWER]:
                answers = (brief(copy.result[ANSWER]) for copy in (first, other))
                what = f"got the answer {' and then '.join(answers)}"
                yield _found("other-answer", element, what, first, other)
                break


def _last_reads(operations: Sequence[Paired], healed: int) -> list[Paired]:
    """Return the last read of each client before the final repeats, and its last one after them.

    Those before count too, because a repeat brings back a request that was lost with its id.
    """
    last: dict[tuple[int, bool], Paired] = {}
    has_repeated = False
    for call in operations:
        if call.called > healed:
            has_repeated |= call.f == REPEAT
            if call.f == "read":
                last[call.process, has_repeated] = call
    return [read for read in last.values() if read.ok]


def _lost(requests: _Requests, last_reads: Sequence[Paired]) -> _Findings:
    left = {element: answered[0] for element, answered in requests.answered.items()}
    for read in last_reads:
        for element in sorted(left.keys() - {*read.result}):
            if left[element].returned < read.called:
                what = "was acknowledged, but is lost"
                yield _found("lost", element, what, left.pop(element), read)


def _counts(requests: _Requests, reads: Sequence[Paired], run: Run) -> dict[str, int]:
    """Count the repeats that were answered, and followed by a read.

    One has tested the store only if its request had taken effect: if an answer or a read had shown
    that. After an unknown outcome it may be the first copy that arrives.
    """
    known = {element: answered[0] for element, answered in requests.answered.items()}
    unseen = {*requests.copies}
    for read in sorted(reads, key=lambda read: read.returned):
        for element in unseen.intersection(read.result):
            known[element] = min(known.get(element, read), read, key=lambda call: call.returned)
            unseen.remove(element)
    starts_ns = [event.at_ns for event in rare_events(run.trace) if isinstance(event, Started)]
    last_read = max((read.called for read in reads), default=-1)
    counts = dict.fromkeys(("repeats_tested", "repeats_after_restarts", "repeats_of_unknown"), 0)
    for element, (first, *repeats) in requests.copies.items():
        for repeat in (copy for copy in repeats if copy.returned < last_read):
            if (proof := known.get(element)) and proof.returned < repeat.called:
                counts["repeats_tested"] += 1
                since = bisect_right(starts_ns, proof.returned_ns)
                counts["repeats_after_restarts"] += since < bisect_right(
                    starts_ns, repeat.called_ns
                )
            else:
                counts["repeats_of_unknown"] += not first.ok
    return counts


def _why_untested(run: Run) -> str:
    what = "no repeat of a request that had taken effect was answered and followed by a read"
    errors = [event.error for event in run.history if (event.f, event.type) == (REPEAT, "fail")]
    if errors:
        what += f"; add_once must return its first answer again; the last error: {errors[-1]}"
    return what
