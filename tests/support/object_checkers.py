"""The checkers of whole objects by model, and the comparison of what one says with what is true."""

from __future__ import annotations

from object_histories import drawn
from object_oracles import ORACLES

from reprise.harness.checkers.causal.consistency import CausalConsistency
from reprise.harness.checkers.causal.guarantees import SessionGuarantees
from reprise.harness.checkers.causal.versions import SessionVersions
from reprise.harness.checkers.checker import Run
from reprise.harness.checkers.objects.bank import Bank
from reprise.harness.checkers.objects.counter_bounds import CounterBounds
from reprise.harness.checkers.objects.fenced_lock import FencedLock
from reprise.harness.checkers.objects.long_fork import LongFork
from reprise.harness.checkers.objects.monotonic import Monotonic
from reprise.harness.checkers.objects.set_full import SetFull
from reprise.harness.checkers.objects.subkey_order import SubkeyOrder
from reprise.harness.checkers.objects.total_queue import TotalQueue
from reprise.harness.checkers.objects.unique_ids import UniqueIds
from reprise.harness.checkers.objects.write_precedence import WritePrecedence
from reprise.harness.checkers.partitioned_log.checker import LogOrder
from reprise.harness.history.paired import paired

CHECKERS = {
    "total-queue": TotalQueue(),
    "unique-ids": UniqueIds(),
    "counter-bounds": CounterBounds(),
    "set-full": SetFull(),
    "bank": Bank(),
    "causal-reverse": WritePrecedence(),
    "sequential": SubkeyOrder(),
    "long-fork": LongFork(),
    "monotonic": Monotonic(),
    "fenced-lock": FencedLock(),
    "causal": CausalConsistency(keyed=True),
    "causal-convergence": CausalConsistency("convergence", keyed=True),
    "causal-memory": CausalConsistency("memory", keyed=True),
    "session-guarantees": SessionGuarantees(keyed=True),
    "session-versions": SessionVersions(keyed=True),
    "kafka": LogOrder(),
}

OPERATIONS_MAX = {"kafka": 12, "session-guarantees": 9}
"""Where the usual seven are too few to go wrong."""


def check(model, history):
    """The verdict of a model's checker."""
    run = Run(nodes=(), history=history, trace=(), options={}, final_state={})
    return CHECKERS[model].check(run)


def said(model, verdict):
    """Of a verdict what the oracle of its model says: counts of elements or of anomalies,
    or valid.
    """
    if model == "set-full":
        names = ("stable", "lost", "stale", "never_read", "duplicated", "unexpected")
        return {name: verdict.facts[f"elements_{name}"] for name in names}
    if model == "kafka":
        anomalies = verdict.facts["log_anomalies"]
        return {name: 1 if name.startswith("G1c") else count for name, count in anomalies.items()}
    return verdict.valid


def disagreement(rng, model):
    """Draw a history; the verdict's valid, and in words what is wrong with it: nothing where
    checker and oracle agree.
    """
    history = drawn(rng, model, rng.randint(1, OPERATIONS_MAX.get(model, 7)))
    verdict = check(model, history)
    found, truth = said(model, verdict), ORACLES[model](paired(history))
    if found == truth:
        return verdict.valid, ""
    events = [
        f"{operation.process} {operation.type} {operation.f} {operation.value}"
        for operation in history
    ]
    return verdict.valid, "\n".join([f"{model}: {found}, and true is {truth}", *events])
