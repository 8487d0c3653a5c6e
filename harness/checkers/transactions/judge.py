"""Checks a history of transactions against consistency models and returns a `Verdict`.

A history is valid if no anomaly was found that a claimed model forbids. Other anomalies are
evidence too, and the facts say which models they rule out (``not``: the weakest ones, ``also_not``:
stronger ones). At most `anomalies.NAMED_MAX` anomalies of each name are kept and counted.

The verdict is unknown if no transaction depends on another, if a value was written twice (its
versions cannot be distinguished), or if the search for a version order reached its limit. If the
history does not determine the version order, a model holds exactly if some order satisfies it.
"""

from collections import Counter
from collections.abc import Callable, Sequence
from functools import partial
from typing import Any

import msgspec

from reprise.harness.checkers.checker import Run, Verdict
from reprise.harness.checkers.evidence import EVIDENCE_MAX, finding
from reprise.harness.checkers.traits import Tick, Traits
from reprise.harness.checkers.transactions import (
    list_append,
    rw_register,
    weak_lists,
    weak_registers,
)
from reprise.harness.checkers.transactions.anomalies import (
    Anomaly,
    Inferred,
    describe_micro_operation,
    evidence,
    no_order_anomaly,
)
from reprise.harness.checkers.transactions.cycle_candidates import (
    CycleCandidates,
    find_cycle_candidates,
)
from reprise.harness.checkers.transactions.cycles import find_cycles
from reprise.harness.checkers.transactions.history import OK, Transactions, load
from reprise.harness.checkers.transactions.lattice import (
    DEFAULT_MODEL,
    ENDINGS,
    canonical_model,
    forbidden_by,
    implied_by,
    ruled_out,
)
from reprise.harness.checkers.transactions.list_versions import order_of, reads_of
from reprise.harness.checkers.transactions.named_anomalies import (
    add_special_names,
    find_special_cycles,
    merge_cycles,
)
from reprise.harness.checkers.transactions.picture import picture_fields
from reprise.harness.checkers.transactions.rw_register import KeyOrder
from reprise.harness.checkers.transactions.version_choices import Choices, of_lists, of_registers
from reprise.harness.checkers.transactions.version_search import (
    EDGES_MAX,
    WRITERS_MAX,
    OrderSearchResult,
    search,
)
from reprise.harness.checkers.transactions.version_witness import witness
from reprise.harness.checkers.transactions.versions import Writes

_NAME = "isolation"
WITNESS_FROM = 2_000
"""Transactions from which on a serial order is searched; below, loading the compiler
takes longer.
"""

_READABLE_MAX = 12
"""Longest cycle that is easy to read; longer ones come last in the evidence."""

_DRAWN_MAX = 10
"""Findings with a picture."""

_NEEDS_ORDER = frozenset(
    name + ending
    for name in ("prefix-cycle", "G-single", "G-nonadjacent", "G2-item")
    for ending in ENDINGS
)
"""Models that forbid none of these do not depend on the version order (see `weak_registers`)."""

_UNDECIDED = {
    "out of budget": (
        "{tried}, and none satisfies {model}, but others may. {best}; --budget allows more time"
    ),
    "too many writers": "{tried}, and none satisfies {model}. {best}; some of them wrote keys "
    f"with more than {WRITERS_MAX} writers, whose order is not searched",
    "no solver": "{tried}, and it does not satisfy {model}. {best}; "
    "the search for others needs python-sat: "
    "pip install 'reprise-harness[isolation]'",
}


class FoundAnomalies(msgspec.Struct, frozen=True):
    """The anomalies of a history, facts about the search, and the version orders that are left
    open.
    """

    anomalies: list[Anomaly]
    facts: dict[str, Any]
    choices: Callable[[], Choices]


def find_anomalies(
    transactions: Transactions, writes: Writes, endings: tuple[str, ...], key_order: KeyOrder
) -> FoundAnomalies:
    """Return all anomalies; `endings` are the orders that count besides data dependencies."""
    lists = transactions.kind == "list-append"
    analysis = (_of_lists if lists else _of_registers)(transactions, writes, endings, key_order)
    suspected, inferred, weak = analysis.suspected, analysis.inferred, analysis.weak
    found = find_cycles(suspected, transactions, endings)
    cycles = add_special_names(found.cycles, transactions)
    anomalies = [*inferred.anomalies, *(merge_cycles(cycles, weak) if lists else [*weak, *cycles])]
    seen = [name for anomaly in anomalies for name in (anomaly.name, *anomaly.also)]
    special = find_special_cycles(suspected, transactions, endings, seen)
    facts = {
        "transactions_judged": int((transactions.status == OK).sum()),
        "dependencies": len(inferred.graph.edges.source),
        "suspects": len(suspected.nodes),
        "search_complete": found.complete and special.complete,
        "causality_judged": analysis.causality,
        "open_keys": 0,
        "orders_tried": 0,
        **({"explained_by_an_order": True} if analysis.explained else {}),
    }
    return FoundAnomalies([*anomalies, *special.cycles], facts, analysis.choices)


class _Analysis(msgspec.Struct, frozen=True):
    """Results of the steps that differ between lists and registers."""

    inferred: Inferred
    suspected: CycleCandidates
    weak: list[Anomaly]
    causality: bool
    choices: Callable[[], Choices]
    explained: bool = False
    """Whether a serial order explains the whole history, so that weaker models need no check."""


def _of_lists(
    transactions: Transactions, writes: Writes, endings: tuple[str, ...], _: KeyOrder
) -> _Analysis:
    order = order_of(transactions, writes)
    reads = reads_of(transactions, order)
    inferred = list_append.infer(transactions, writes, order, reads)
    suspected = find_cycle_candidates(inferred.graph, transactions)
    rows = suspected.nodes[suspected.nodes < len(transactions.process)]
    sessions = "-process" in endings
    weak, causality = weak_lists.find_weak(transactions, order, reads, rows, sessions=sessions)
    return _Analysis(
        inferred, suspected, weak, causality, partial(of_lists, transactions, order, reads)
    )


def _of_registers(
    transactions: Transactions, writes: Writes, endings: tuple[str, ...], key_order: KeyOrder
) -> _Analysis:
    versions = rw_register.versions_of(transactions, writes)
    inferred, pairs = rw_register.infer(transactions, versions, key_order)
    suspected = find_cycle_candidates(inferred.graph, transactions)
    sessions = "-process" in endings
    suspicious = inferred.anomalies or len(suspected.nodes)
    search_witness = not suspicious and len(transactions.process) >= WITNESS_FROM
    position = witness(transactions, versions) if search_witness else None
    weak, causality = (
        ([], True)
        if position is not None
        else weak_registers.find_weak(transactions, versions, sessions=sessions)
    )
    choices = partial(of_registers, transactions, versions, pairs, inferred.graph, position)
    return _Analysis(inferred, suspected, weak, causality, choices, explained=position is not None)


def judge(
    transactions: Transactions,
    models: Sequence[str] = (DEFAULT_MODEL,),
    key_order: KeyOrder = "unknown",
    edges_max: int = EDGES_MAX,
    *,
    also_forbidden: frozenset[str] = frozenset(),
) -> Verdict:
    """Check whether all `models` hold, and no anomaly of `also_forbidden` occurs.

    `key_order` is the order that the store claims for each single register (see `rw_register`),
    `edges_max` the budget of the search for a version order (see `version_search`). Raise
    `UserMistake` for unknown models.
    """
    forbidden = forbidden_by(models) | also_forbidden
    writes = Writes(transactions)
    if len(writes.repeated):
        again = int(writes.repeated[0])
        what = (
            f"{describe_micro_operation(transactions, again)}, and so did an earlier write: "
            "versions cannot be told apart"
        )
        return Verdict(valid="unknown", evidence=[finding(_NAME, "ambiguous-writes", what)])
    endings = _endings(forbidden)
    outcome = find_anomalies(transactions, writes, endings, key_order)
    anomalies = [*outcome.anomalies]
    facts = outcome.facts
    doubts = _reasons_for_unknown(facts, forbidden)
    violated = any(_is_forbidden(anomaly, forbidden) for anomaly in anomalies)
    if not violated and _is_open(transactions, anomalies, forbidden, key_order):
        without_order, further = _search_orders(transactions, outcome, models, edges_max)
        anomalies += without_order
        doubts = [*further, *doubts]
    counts = Counter(name for anomaly in anomalies for name in (anomaly.name, *anomaly.also))
    excluded = ruled_out(counts)
    facts |= {
        "models": [canonical_model(model) for model in models],
        "anomalies": dict(counts),
        "anomalies_implied": list(implied_by(counts)),
        "not": list(excluded.weakest),
        "also_not": list(excluded.also),
    }
    by_importance = sorted(
        anomalies, key=lambda anomaly: (not _is_forbidden(anomaly, forbidden), _severity(anomaly))
    )
    shown = [
        evidence(_NAME, anomaly, transactions)
        | (picture_fields(anomaly, transactions) if number < _DRAWN_MAX else {})
        for number, anomaly in enumerate(by_importance[:EVIDENCE_MAX])
    ]
    if by_importance and _is_forbidden(by_importance[0], forbidden):
        return Verdict(valid=False, facts=facts, evidence=shown)
    shown += [finding(_NAME, *doubt) for doubt in doubts]
    return Verdict(valid="unknown" if doubts else True, facts=facts, evidence=shown)


def _endings(forbidden: frozenset[str]) -> tuple[str, ...]:
    """Return the orders besides data dependencies that forbidden anomalies refer to."""
    return tuple(
        ending
        for ending in ENDINGS
        if not ending or any(name.endswith(ending) for name in forbidden)
    )


def _is_forbidden(anomaly: Anomaly, forbidden: frozenset[str]) -> bool:
    return not forbidden.isdisjoint((anomaly.name, *anomaly.also))


def _is_open(
    transactions: Transactions,
    anomalies: list[Anomaly],
    forbidden: frozenset[str],
    key_order: KeyOrder,
) -> bool:
    """Whether the verdict can depend on the version order.

    For lists only unread appends have no known order, and it matters only if there is an allowed
    cycle: without any cycle all models hold. For registers it matters unless the store claims an
    order of single keys, which then decides.
    """
    if transactions.kind == "rw-register":
        return key_order == "unknown"
    return any(anomaly.steps for anomaly in anomalies) and "G-single" in forbidden


def _search_orders(
    transactions: Transactions, outcome: FoundAnomalies, models: Sequence[str], edges_max: int
) -> tuple[list[Anomaly], list[tuple[str, str]]]:
    """Search a version order for each model that needs one; return anomalies and doubts."""
    anomalies: list[Anomaly] = []
    doubts = []
    choices = outcome.choices()
    outcome.facts["open_keys"] = len(choices.first)
    for model in map(canonical_model, models):
        forbidden = forbidden_by([model])
        if not choices.first or _NEEDS_ORDER.isdisjoint(forbidden):
            continue
        found = search(transactions, choices, forbidden, _endings(forbidden), edges_max)
        outcome.facts["orders_tried"] += found.rounds
        if found.outcome == "none":
            anomalies.append(no_order_anomaly(model, found.cycles, transactions))
        elif found.outcome != "found":
            doubts.append(("version-order", _undecided_message(found, model, transactions)))
    return anomalies, doubts


def _undecided_message(found: OrderSearchResult, model: str, transactions: Transactions) -> str:
    """Return why the search for a version order ended without a result."""
    tried = f"Tried {found.rounds:,} version {'order' if found.rounds == 1 else 'orders'}"
    count = len(transactions.process)
    best = f"With the best, {found.doubtful:,} of {count:,} transactions may be on a cycle"
    return _UNDECIDED[found.outcome].format(tried=tried, model=model, best=best)


def _reasons_for_unknown(facts: dict[str, Any], forbidden: frozenset[str]) -> list[tuple[str, str]]:
    """Return why a history without violations is unknown: names and sentences."""
    doubts = []
    if not facts["causality_judged"] and "causal-cycle" in forbidden:
        what = "causality was not checked: too many transactions"
        doubts.append(("search", what))
    if not facts["dependencies"]:
        what = "no transaction depends on another"
        doubts.append(("stimulus", what))
    return doubts


def _severity(anomaly: Anomaly) -> tuple[bool, int, int]:
    """Sort key of evidence: readable cycles first, then by models ruled out, then by length."""
    excluded = ruled_out([anomaly.name, *anomaly.also])
    length = len(anomaly.steps)
    return length > _READABLE_MAX, -len(excluded.weakest) - len(excluded.also), length


class Isolation:
    """Checks the isolation of a run's transactions; see the module."""

    name = _NAME
    traits = Traits(
        judges_part=True,
        ticks=(
            Tick(
                "transactions were {isolation_models}",
                "{isolation_transactions_judged:transaction}",
                counter="isolation_transactions_judged",
            ),
        ),
    )

    def __init__(
        self, models: Sequence[str] = (DEFAULT_MODEL,), key_order: KeyOrder = "unknown"
    ) -> None:
        self._models = tuple(map(canonical_model, models))
        self._key_order = key_order

    def check(self, run: Run) -> Verdict:
        """Return the verdict; the facts are those of `judge`, prefixed with ``isolation_``."""
        verdict = judge(load(run.history), self._models, self._key_order)
        facts = {f"{_NAME}_{name}": value for name, value in verdict.facts.items()}
        return msgspec.structs.replace(verdict, facts=facts)
