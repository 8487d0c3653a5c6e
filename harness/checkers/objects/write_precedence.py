"""Checks that a read that contains a write also contains all writes that preceded it.

As in Jepsen's causal-reverse and CockroachDB's comments. Operations: ``write`` x, each value once,
on any shard; ``read`` -> all values. A read that contains a write must contain every write that had
ended ok before that one was invoked, as strict serializability orders them. A read that contains a
value that was not written, whose write failed, or that was written only later is a violation too.

Of the writes in a read only the one invoked last matters: what ended before any of them was
invoked, ended before that one was. So the time is proportional to the size of the reads.
"""

from bisect import bisect_left
from typing import Any

from reprise.harness.checkers.checker import Run, Verdict
from reprise.harness.checkers.evidence import concluded, finding
from reprise.harness.checkers.traits import Traits
from reprise.harness.history.paired import Paired, paired, shown
from reprise.harness.history.values import frozen, frozen_all, thawed

SHOWN_MAX = 8
"""Missing writes named in one finding."""


class WritePrecedence:
    """Checks the order of writes that reads show; see the module."""

    name = "write-precedence"
    traits = Traits()

    def check(self, run: Run) -> Verdict:
        """Return the verdict.

        Facts: ``precedence_writes``, ``precedence_reads``, ``precedence_reads_wrong``.
        """
        operations = paired(run.history)
        possible = [write for write in operations if write.f == "write" and write.possible]
        writes = {frozen(write.argument): write for write in possible}
        ended = sorted((w for w in writes.values() if w.ok), key=lambda write: write.returned)
        returns = [write.returned for write in ended]
        keys = [frozen(write.argument) for write in ended]
        called = {key: write.called for key, write in writes.items()}
        reads = [read for read in operations if read.f == "read" and read.ok]
        evidence, wrong, compared = [], 0, 0
        for read in reads:
            contained = set(frozen_all(read.result or []))
            known = contained if contained <= writes.keys() else contained & writes.keys()
            latest = max(map(called.__getitem__, known), default=-1)
            unexpected = []
            if known is not contained or latest > read.returned:
                unexpected = sorted(
                    (k for k in contained if k not in writes or called[k] > read.returned), key=repr
                )
            before = bisect_left(returns, latest)
            compared += bool(before)
            missing = []
            if not contained.issuperset(keys[:before]):
                missing = [
                    write
                    for write, key in zip(ended[:before], keys, strict=False)
                    if key not in contained
                ]
            wrong += bool(missing or unexpected)
            if unexpected:
                evidence.append(self._unexpected(read, unexpected))
            if missing:
                last = next(writes[key] for key in known if called[key] == latest)
                evidence.append(self._missing(read, last, missing))
        facts = {
            "precedence_writes": len(ended),
            "precedence_reads": len(reads),
            "precedence_reads_wrong": wrong,
        }
        idle = "" if compared else "no read contains a write that another one preceded"
        return concluded(self.name, facts, evidence, idle=idle)

    def _missing(self, read: Paired, last: Paired, missing: list[Paired]) -> dict[str, Any]:
        values = [write.argument for write in missing]
        listed = ", ".join(map(repr, values[:SHOWN_MAX]))
        more = f" and {len(values) - SHOWN_MAX} more" if len(values) > SHOWN_MAX else ""
        what = f"a read contains {last.argument!r}, but not {listed}{more}, written before it"
        return finding(self.name, "missing", what, missing=values, **shown(missing[0], last, read))

    def _unexpected(self, read: Paired, keys: list[Any]) -> dict[str, Any]:
        values = [thawed(key) for key in keys]
        listed = ", ".join(map(repr, values[:SHOWN_MAX]))
        what = f"a read contains {listed}, which had not been written"
        return finding(self.name, "unexpected", what, unexpected=values, **shown(read))
