"""Causal consistency and session guarantees, which relate operations on all keys."""

from functools import partial

from reprise.harness.check.models.record import across_keys
from reprise.harness.check.operations import INTEGER, WHOLE, OperationSpec
from reprise.harness.checkers.causal.consistency import CausalConsistency
from reprise.harness.checkers.causal.guarantees import GUARANTEES, SessionGuarantees
from reprise.harness.checkers.causal.versions import SessionVersions

_READ = OperationSpec(result=WHOLE)

CONVENTIONS = {
    "causal": {"write": OperationSpec(argument=WHOLE), "read": _READ, "read-init": _READ},
    "versions": dict.fromkeys(("write", "read"), OperationSpec(result=WHOLE, completed=INTEGER)),
}

MODELS = {
    "causal": across_keys("causal", "causal consistency", CausalConsistency),
    "causal-convergence": across_keys(
        "causal", "causal convergence", partial(CausalConsistency, "convergence")
    ),
    "causal-memory": across_keys("causal", "causal memory", partial(CausalConsistency, "memory")),
    "session-guarantees": across_keys("causal", "all four session guarantees", SessionGuarantees),
    **{
        str(name): across_keys("causal", name, partial(SessionGuarantees, [name]))
        for name in GUARANTEES
    },
    "monotonic-writes": across_keys(
        "causal",
        "monotonic writes, as seen by readers with monotonic reads",
        partial(SessionGuarantees, ["monotonic-reads", "monotonic-writes"]),
    ),
    "session-versions": across_keys(
        "versions", "session guarantees of known versions", SessionVersions
    ),
}
