"""For ``reprise check``: judge the transactions in a history file by the consistency models that
the user has named, such as snapshot isolation. `harness.checkers.transactions` finds the anomalies,
in the manner of Elle.
"""

from __future__ import annotations

from collections.abc import Collection
from typing import TYPE_CHECKING, Final

import numpy as np
from msgspec.structs import replace

from reprise.harness.checkers.checker import Verdict
from reprise.harness.checkers.transactions.history import FAIL, UNKNOWN, WRITE, Transactions
from reprise.harness.checkers.transactions.history import load as load_transactions
from reprise.harness.checkers.transactions.judge import judge as judge_transactions
from reprise.harness.checkers.transactions.lattice import (
    DEFAULT_MODEL,
    MODELS,
    anomalies_by_name,
    canonical_model,
    forbidden_by,
    instances_of,
)
from reprise.harness.checkers.transactions.version_search import EDGES_MAX
from reprise.harness.errors import UserMistake
from reprise.harness.history.journal import without_collector

if TYPE_CHECKING:
    from reprise.harness.check.request import CheckRequest


BUDGET_S: Final = 60.0
"""The budget of time for which the search for version orders may try `EDGES_MAX` edges."""

UNTIMED_MODEL: Final = "serializable"
"""The default consistency model for formats without times; see `_in_sessions`."""


def isolation(request: CheckRequest, kind: str) -> Verdict:
    """Return whether transactions of a `kind` satisfy the consistency models of the request."""
    timed = request.format.timed
    models = request.consistency_models or (DEFAULT_MODEL if timed else UNTIMED_MODEL,)
    wanted = anomalies_by_name(request.anomalies)
    if request.anomalies_only:
        models, forbidden = (), instances_of(wanted)
    else:
        models = models if timed else tuple(map(_in_sessions, models))
        forbidden = forbidden_by(models)
    if not timed and any(name.endswith("-realtime") for name in forbidden):
        raise UserMistake(
            f"{', '.join(models or wanted)} depends on real time, "
            f"which the format {request.format_name} does not record"
        )
    unseen = [name for name in wanted if not _is_searched(name, forbidden)]
    if unseen:
        raise UserMistake(
            f"{', '.join(models)} does not include the order that {', '.join(unseen)} needs: "
            "name a model of sessions or real time"
        )
    with without_collector():
        with request.refusing():
            transactions = load_transactions(request.transactions)
        has_accesses = ((transactions.f == WRITE) | (transactions.value > UNKNOWN)).any()
        if transactions.kind != kind and (has_accesses or len(transactions.elements)):
            raise UserMistake(
                f"{request.path} has transactions of the model {transactions.kind}, not of {kind}"
            )
        verdict = judge_transactions(
            transactions,
            models,
            edges_max=max(1, int(EDGES_MAX * request.budget_s / BUDGET_S)),
            also_forbidden=forbidden,
        )
    if any_order(transactions, forbidden):
        verdict = request.idle(verdict)
    found = {*verdict.facts.get("anomalies", {}), *verdict.facts.get("anomalies_implied", ())}
    return verdict if found.isdisjoint(wanted) else replace(verdict, valid=False)


def _in_sessions(model: str) -> str:
    """Return the form of `model` with session order, as in Plume, AWDIT, dbcop and PolySI."""
    stronger = f"strong-session-{canonical_model(model)}"
    return stronger if stronger in MODELS else model


def _is_searched(anomaly: str, forbidden: frozenset[str]) -> bool:
    """Whether cycles through sessions or real time are searched, if `anomaly` needs them."""
    return all(
        not anomaly.endswith(ending) or any(name.endswith(ending) for name in forbidden)
        for ending in ("-process", "-realtime")
    )


def any_order(transactions: Transactions, forbidden: Collection[str]) -> bool:
    """Whether an order that `forbidden` anomalies depend on holds between two transactions.

    As in Elle, a history is unknown if its graph is empty: no transaction depends on another, and
    nothing else orders them.
    """
    rows = np.flatnonzero(transactions.status != FAIL)
    if any(name.endswith("-realtime") for name in forbidden):
        called_at, returned = transactions.called[rows], transactions.returned[rows]
        return bool(len(rows)) and int(returned.min()) < int(called_at.max())
    if any(name.endswith("-process") for name in forbidden):
        return len(np.unique(transactions.process[rows])) < len(rows)
    return False
