"""`FindingSummary`: a small digest of one finding (a violation that a checker has reported).

A search keeps these for each failed run in place of its whole results. They are enough to group the
runs by bug (*cause*), and to tell a cause from what merely follows from it.
"""

import msgspec

from reprise.harness.checkers.finding import Finding
from reprise.harness.checkers.finding_order import after_meaning, finding_kinds, is_cause, summary
from reprise.harness.checkers.signature import Cause, cause_in
from reprise.harness.checkers.stored_traits import stored_traits
from reprise.harness.checkers.traits import PromiseKind
from reprise.harness.run_result import RunResult


class FindingSummary(msgspec.Struct, frozen=True, omit_defaults=True):
    """The first finding with one signature in a run."""

    signature: Cause
    follows: str = ""
    """The stored signature of the cause that it follows from; empty if it is a cause."""
    places: frozenset[str] = frozenset()
    """In the reference cluster: its step, its log entry and its row, as far as it has them."""
    is_latent: bool = False
    """See `Finding.is_latent`."""
    is_accepted: bool = False
    what: str = ""
    """The finding in one sentence."""
    promise: PromiseKind = "data"
    """The kind of promise that it breaks."""
    meaning: str = ""
    guarantee: str = ""
    """See `Finding` for these two."""

    @property
    def origin(self) -> str:
        """What is equal for a cause and all its consequences in one run."""
        return self.follows or self.signature.stored


def finding_summaries(run: RunResult) -> tuple[FindingSummary, ...]:
    """Return the causes of a run, then those that are accepted or follow from another."""
    failed = {name: checker for name, checker in run.checkers.items() if checker.valid is False}
    return tuple(
        FindingSummary(
            signature=cause_in(found).signature,
            follows=found.follows,
            places=frozenset() if run.system else _places(found),
            is_latent=found.is_latent,
            is_accepted=found.is_accepted,
            what=after_meaning(summary(found), found.meaning),
            promise=stored_traits(found.checker, failed[found.checker]).promise,
            meaning=found.meaning,
            guarantee=found.guarantee,
        )
        for found in (kind.first for kind in finding_kinds(failed))
        if is_cause(found) or found.is_accepted or (found.follows and run.valid is False)
    )


def _places(found: Finding) -> frozenset[str]:
    names = [
        f"step {found.time_ns} of {found.node}" if found.event else "",
        f"entry {found.index} of {found.group}" if found.index is not None else "",
        f"row {found.row} of {found.group}" if found.row else "",
    ]
    return frozenset(filter(None, names))
