"""Checks reads at a timestamp against the versions in the committed log.

* A read at timestamp t returns the newest version of each key that is not later than t, at every
  node and however often it is repeated; nothing if that version is a tombstone or has expired.
* A read without a given timestamp sees every write that was acknowledged before it was invoked, and
  is not older than an earlier read.
* Commit timestamps increase along the log and are not above the leased ceiling.

Operations: ``write`` [[[key, value] ...], ttl_ms]; ``read`` and ``read-past``, completed with
[timestamp, [[key, value] ...]]. The verdict is unknown if the trace lacks a committed entry.
"""

from collections import Counter
from collections.abc import Mapping
from typing import Any

from reprise.cluster.trace import Applied
from reprise.harness.checkers.checker import Run, Verdict
from reprise.harness.checkers.evidence import concluded, finding
from reprise.harness.checkers.reference.mvcc.version_model import VersionModel
from reprise.harness.checkers.reference.raft.committed_log import GroupLog, committed_logs
from reprise.harness.checkers.traits import Tick, Traits
from reprise.harness.history.operation import NEMESIS, Operation

_FACTS = (
    "deleted_values_read",
    "expired_values_read",
    "reads_at_past_timestamps",
    "reads_at_timestamps",
)


class TimestampReads:
    """Checks the reads of group 0; see the module."""

    name = "timestamp reads"
    traits = Traits(
        ticks=(
            Tick(
                "reads saw the version of their timestamp",
                "{reads_at_timestamps:read}",
                counter="reads_at_timestamps",
            ),
        )
    )
    needs_trace = True

    def check(self, run: Run) -> Verdict:
        """See `Checker`; facts ``reads_at_timestamps``, ``reads_at_past_timestamps``,
        ``deleted_values_read``, ``expired_values_read`` (keys without a value for this reason).
        """
        log = committed_logs(run.trace).get(0) or GroupLog()
        model = VersionModel(log)
        judged = _History(self.name, model, _wrongly_stamped(run, model))
        judged.read(run)
        facts = {name: judged.facts[name] for name in _FACTS}
        unknown = ""
        if not all(log.data(index) is not None for index in range(1, log.commit + 1)):
            unknown = "the trace lacks committed entries, so their versions are not known"
        elif not facts["reads_at_timestamps"]:
            unknown = "no read succeeded"
        return concluded(self.name, facts, judged.evidence, idle=unknown)


def _wrongly_stamped(run: Run, model: VersionModel) -> dict[int, Applied]:
    """Return the first application of each entry with a wrong timestamp."""
    wrong = {error.index for error in model.errors}
    found: dict[int, Applied] = {}
    for event in run.trace if wrong else ():
        if isinstance(event, Applied) and event.group == 0 and event.index in wrong:
            found.setdefault(event.index, event)
    return found


class _History:
    """Compares a history with the model."""

    def __init__(self, checker: str, model: VersionModel, stamped: Mapping[int, Applied]) -> None:
        self.facts: Counter[str] = Counter()
        self.evidence = [
            finding(
                checker,
                "timestamps-increase",
                error.what,
                stamped.get(error.index),
                index=error.index,
            )
            for error in model.errors
        ]
        self._checker = checker
        self._model = model
        self._requests: Counter[int] = Counter()
        """Process -> numbered requests made so far."""
        self._seen = 0
        """The latest timestamp that an operation has acknowledged or returned."""

    def read(self, run: Run) -> None:
        """Check every operation that succeeded, in the order of their ends."""
        needed: dict[int, int] = {}
        for operation in run.history:
            process = operation.process
            if process == NEMESIS:
                continue
            if operation.type == "invoke":
                needed[process] = self._seen
                self._requests[process] += operation.f == "write"
            elif operation.type != "ok":
                continue
            elif operation.f == "write":
                number = (f"p{process}", self._requests[process])
                self._seen = max(self._seen, self._model.timestamps.get(number, 0))
            else:
                self._check_read(operation, needed[process])

    def _check_read(self, operation: Operation, needed: int) -> None:
        timestamp, values = operation.value
        self.facts["reads_at_timestamps"] += 1
        if operation.f == "read-past":
            self.facts["reads_at_past_timestamps"] += 1
        else:
            self._seen = max(self._seen, timestamp)
            if timestamp < needed:
                what = (
                    f"{operation.node} read at {timestamp}, "
                    "which misses what was acknowledged or read "
                    f"before, up to {needed}"
                )
                self._violation("linearizability", what, operation)
        for key, value in values:
            self._check_value(operation, key, value, timestamp)

    def _check_value(self, operation: Operation, key: str, value: Any, timestamp: int) -> None:
        version = self._model.at(key, timestamp)
        expected = None if version is None else version.value_at(timestamp)
        if value != expected:
            source = "nothing" if version is None else f"entry {version.index}"
            what = (
                f"{operation.node} read {_shown(value)} from {key} at {timestamp}; "
                f"{source} committed up to "
                f"then says {_shown(expected)}"
            )
            self._violation("reads-match-versions", what, operation)
        elif version is not None and value is None:
            deleted = version.value is None
            self.facts["deleted_values_read" if deleted else "expired_values_read"] += 1

    def _violation(self, invariant: str, what: str, operation: Operation) -> None:
        self.evidence.append(
            finding(
                self._checker,
                invariant,
                what,
                node=operation.node,
                time_ns=operation.time_ns,
                operations=[operation.index],
            )
        )


def _shown(value: Any) -> str:
    return "no value" if value is None else repr(value)
