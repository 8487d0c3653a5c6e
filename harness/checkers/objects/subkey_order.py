"""Checks that subkeys appear in the order in which their process wrote them.

One process writes the subkeys of a key one after the other; a reader reads them in reverse order.
Sequential consistency keeps the writer's order, so a reader that finds a later subkey must find all
earlier ones (CockroachDB's and elle-cli's sequential).

Operations: ``write`` k (or ``add``; the client derives the subkeys), ``read`` k, completed with [k,
[v ...]], newest subkey first, None for a missing one. None after a value is a violation.
"""

from itertools import pairwise
from typing import Any

from reprise.harness.checkers.checker import Run, Verdict
from reprise.harness.checkers.evidence import EVIDENCE_MAX, concluded, finding
from reprise.harness.checkers.traits import Traits
from reprise.harness.history.paired import Paired, paired, shown


def _has_gap(seen: list[Any]) -> bool:
    """Whether None follows a value."""
    return any(before is not None and after is None for before, after in pairwise(seen))


class SubkeyOrder:
    """Checks the order of subkeys; see the module."""

    name = "sequential"
    traits = Traits()

    def check(self, run: Run) -> Verdict:
        """Return the verdict.

        Facts: ``subkeys_all``, ``subkeys_some``, ``subkeys_none``, ``subkeys_bad``: number of reads
        by what they found.
        """
        reads = [each for each in paired(run.history) if each.f == "read" and each.ok]
        bad = [read for read in reads if _has_gap(read.result[1])]
        every = [read for read in reads if None not in read.result[1]]
        nothing = [read for read in reads if set(map(type, read.result[1])) <= {type(None)}]
        facts = {
            "subkeys_all": len(every),
            "subkeys_some": len(reads) - len(every) - len(nothing),
            "subkeys_none": len(nothing),
            "subkeys_bad": len(bad),
        }
        evidence = [self._bad(read) for read in bad[:EVIDENCE_MAX]]
        idle = "no read found a subkey" if len(reads) == len(nothing) else ""
        return concluded(self.name, facts, evidence, idle=idle)

    def _bad(self, read: Paired) -> dict[str, Any]:
        key, seen = read.result
        what = f"a read of {key!r} found a later subkey but not an earlier one: {seen!r}"
        return finding(self.name, "order", what, key=key, **shown(read))
