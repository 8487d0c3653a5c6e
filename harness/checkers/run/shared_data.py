"""Checks that workloads which run at once on one cluster (a *joint* run) do not share data by
mistake: one reads a value that only another wrote.

That happens if a client's ``elements`` lists a table that its ``write`` fills too. The checker of
the reader then fails although the system is right. Nothing less than such a value shows it: a
system may also have a bug that needs both workloads.
"""

import re
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final

from reprise.harness.checkers.checker import Run, Verdict
from reprise.harness.checkers.traits import Traits
from reprise.harness.history.joint import plain_name, workload_of
from reprise.harness.history.operation import Operation

DISTURBED: Final = "workloads_disturbed"
"""The fact with the workloads whose findings shared data can explain."""
READ_BY_OTHERS: Final = "workloads_read_by_others"
"""The fact with the workloads whose values another has read, and so may have removed."""

_COMPUTED: Final = ("bank", "counter", "lock")
"""Their reads return sums and tokens, in which the value of another workload cannot be seen."""
_QUOTED: Final = re.compile(r"\b[a-z]+\d+\b|\b\d{7,}\b")
"""A key or an element in an error. A smaller number may as well be a port or an offset."""


class SharedData:
    """Reports the facts `DISTURBED` and `READ_BY_OTHERS`; it judges nothing."""

    name = "shared data"
    traits = Traits(promise="none", judges_part=True)

    def check(self, run: Run) -> Verdict:
        """See `Checker`."""
        disturbed: set[str] = set()
        writers: set[str] = set()
        for reader, writer in _foreign_reads(run.history):
            writers.add(writer)
            disturbed.add(reader)
            # To be read does a workload no harm, unless a dequeue takes its value away.
            if reader == "queue" or writer in _COMPUTED:
                disturbed.add(writer)
        facts = {DISTURBED: sorted(disturbed), READ_BY_OTHERS: sorted(writers)}
        return Verdict(valid=True, facts=facts)


def _foreign_reads(history: Sequence[Operation]) -> Iterator[tuple[str, str]]:
    """Yield the reader and the writer of each value that its reader had not written by then."""
    writers: defaultdict[str, set[str]] = defaultdict(set)
    count = 0
    for operation in history:
        workload, f = workload_of(operation.f), plain_name(operation.f)
        if operation.type == "invoke" and workload:
            written = [*_texts(_written(workload, f, operation.value))]
            if (workload, f) == ("counter", "add"):
                count += operation.value
                written.append(str(count))
            elif (workload, f) == ("set", "add"):
                written.append(f"e{operation.value}")  # its key, where the client has only keys
            for value in written:
                writers[value].add(workload)
        elif workload:
            seen = _texts(_read(workload, operation.value)) if operation.type == "ok" else ()
            for value in (*seen, *_QUOTED.findall(operation.error)):
                # Zero is what lost data reads as, whoever else has written it.
                if value != "0" and workload not in writers[value]:
                    yield from ((workload, writer) for writer in sorted(writers[value]))


def _written(workload: str, f: str, value: Any) -> Any:
    """Return an invocation's value without what it only repeats from an earlier answer."""
    if f == "cas":
        key, (_old, new) = value
        return [key, new]
    if workload == "lock":
        return value[1] if f == "write" else None
    return None if f == "watch" else value


def _read(workload: str, value: Any) -> Any:
    """Return a completion's value without the numbers that the system has made itself."""
    if workload == "watch":
        return [event[1:] for event in value["events"]] if isinstance(value, Mapping) else None
    if workload == "repeat":
        return value if isinstance(value, list) else None
    if workload == "bank":
        return None if "amount" in value else [*value]
    return None if workload == "lock" else value


def _texts(value: Any) -> Iterator[str]:
    """Yield the keys and numbers in `value` as texts, since a store may return either form."""
    if isinstance(value, Mapping):
        value = [*value.values()]
    if isinstance(value, list | tuple):
        for item in value:
            yield from _texts(item)
    elif value is not None:
        yield str(value)
