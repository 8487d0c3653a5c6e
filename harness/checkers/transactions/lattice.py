"""The anomalies that an anomaly implies, and the consistency models that it rules out.

Edit the tables here to relate a new anomaly to others; the models are in `models`. All dependencies
are between items (there are no predicate reads), so a G-single is also a G-single-item and a
G2-item.

docs/checkers.md defines the common anomalies. These are the rarer anomalies:

* ``internal``: a transaction contradicts itself.
* ``future-read``: a transaction reads what it writes later.
* ``dirty-update``: a committed write builds on an aborted write.
* ``lost-update``, ``G-cursor``, ``write-skew``, ``G-monotonic``, ``G-update``: special cycles that
  weaker models forbid; see `named_anomalies`.
* ``incompatible-order``, ``duplicate-elements``, ``cyclic-versions``: the versions of a key fit no
  order.
* ``monotonic-atomic-view-cycle``, ``read-atomic-cycle``, ``causal-cycle``: a transaction saw
  another transaction, but missed one of its writes.
* ``prefix-cycle``: a cycle in which each read-write dependency follows a write-read or process
  dependency.
* ``no-order-for-MODEL``: every order of versions has a cycle that MODEL forbids.
"""

from collections.abc import Iterable, Mapping

import msgspec

from reprise.harness.checkers.transactions.models import ALIASES, INSTEAD
from reprise.harness.checkers.transactions.models import MODELS as _TABLE
from reprise.harness.errors import UserMistake

DEFAULT_MODEL = "strict-serializable"

_WEAKER: Mapping[str, tuple[str, ...]] = {model.name: model.weaker for model in _TABLE}
_FORBIDS: Mapping[str, tuple[str, ...]] = {
    model.name: (*model.forbids, f"no-order-for-{model.name}") for model in _TABLE
}
"""Model -> anomalies; `version_search` reports ``no-order-for-...`` if no version order fits."""

ENDINGS = ("", "-process", "-realtime")
"""The order that a cycle needs besides its data dependencies: each includes those before it."""

_CYCLES: Mapping[str, tuple[str, ...]] = {
    "G0": ("G1c",),  # Adya
    "G1c": ("GSIa",),  # no order of start times fits a cycle of dependencies
    "GSIa": (),
    "read-atomic-cycle": ("causal-cycle",),  # Biswas & Enea: more is visible
    "causal-cycle": ("prefix-cycle", "G-single"),  # at least a G-single in every version order
    "prefix-cycle": ("G-nonadjacent",),  # Cerone, Gotsman & Yang: each rw follows a wr
    "G-single-item": ("G-single", "G-nonadjacent-item"),
    "G-single": ("G-single-item", "GSIb", "G-nonadjacent"),  # Adya; all dependencies are of items
    "GSIb": (),
    "G-nonadjacent-item": ("G-nonadjacent", "G2-item"),
    "G-nonadjacent": ("G-nonadjacent-item", "G2"),
    "G2-item": ("G2",),  # Adya
    "G2": (),
}
"""Class of cycle -> more general classes; the same holds with ``-process`` and ``-realtime``."""

_IS_ALSO: Mapping[str, tuple[str, ...]] = {
    "dirty-update": ("G1a",),  # Elle
    "future-read": ("G1c",),  # Elle: a transaction that depends on itself
    "incompatible-order": ("G1a",),  # Elle: one of the versions cannot have been committed
    "phantom": ("G1a",),  # no committed transaction wrote the value
    "lost-update": ("G-cursor",),  # Berenson et al.: one of the two writes follows the other
    "G-cursor": ("G-single",),  # Adya: all edges are of one key
    "G-monotonic": ("G-single",),  # Adya: the read of the rw comes after the read of the wr
    "G-update": ("G2",),  # Adya
    "write-skew": ("G2-item",),  # Berenson et al.
    "monotonic-atomic-view-cycle": ("read-atomic-cycle",),  # Biswas & Enea
    **{
        name + ending: (*(other + ending for other in general), *more)
        for name, general in _CYCLES.items()
        for ending, more in zip(
            ENDINGS, ((name + "-process",), (name + "-realtime",), ()), strict=True
        )
    },
}
"""Anomaly -> more general anomalies that it is an instance of."""

MODELS = tuple(_WEAKER)
"""The canonical names of all models, weaker models first."""

ANOMALIES = tuple(
    dict.fromkeys([*(name for names in _FORBIDS.values() for name in names), *_IS_ALSO])
)
"""All anomalies that a model forbids or that imply a forbidden one."""

GROUPS: Mapping[str, tuple[str, ...]] = {"G1": ("G1a", "G1b", "G1c")}
"""Adya's names for groups of anomalies."""


class RuledOut(msgspec.Struct, frozen=True):
    """The models that anomalies rule out: the weakest of them, and all stronger ones."""

    weakest: tuple[str, ...]
    also: tuple[str, ...]


def _closure(names: Iterable[str], implied: Mapping[str, tuple[str, ...]]) -> set[str]:
    """Return `names` and everything that follows from them."""
    reached: set[str] = set()
    waiting = list(names)
    while waiting:
        name = waiting.pop()
        if name not in reached:
            reached.add(name)
            waiting += implied.get(name, ())
    return reached


def canonical_model(model: str) -> str:
    """Return the canonical name of `model`; raise `UserMistake` for an unknown one."""
    name = ALIASES.get(model, model)
    if name in INSTEAD:
        raise UserMistake(f"the consistency model {model} cannot be checked here; {INSTEAD[name]}")
    if name not in _WEAKER:
        known = ", ".join([*MODELS, *sorted(ALIASES)])
        raise UserMistake(f"there is no consistency model {model!r}; known models: {known}")
    return name


def anomalies_by_name(anomalies: Iterable[str]) -> tuple[str, ...]:
    """Return the anomalies with these names, groups expanded; raise `UserMistake` if unknown."""
    found: list[str] = []
    for name in anomalies:
        if name not in GROUPS and name not in ANOMALIES:
            known = [a for a in (*GROUPS, *ANOMALIES) if not a.startswith("no-order-for-")]
            raise UserMistake(f"there is no anomaly {name!r}; known anomalies: {', '.join(known)}")
        found += GROUPS.get(name, (name,))
    return tuple(found)


def forbidden_by(models: Iterable[str]) -> frozenset[str]:
    """Return the anomalies that rule out at least one of `models`."""
    held = _closure(map(canonical_model, models), _WEAKER)
    return instances_of(name for model in held for name in _FORBIDS.get(model, ()))


def instances_of(anomalies: Iterable[str]) -> frozenset[str]:
    """Return `anomalies` and all that are special cases of them."""
    named = set(anomalies)
    return frozenset(name for name in ANOMALIES if _closure([name], _IS_ALSO) & named)


def implied_by(anomalies: Iterable[str]) -> tuple[str, ...]:
    """Return the more general anomalies that `anomalies` imply, sorted, without themselves."""
    seen = set(anomalies)
    return tuple(sorted(_closure(seen, _IS_ALSO) - seen))


def ruled_out(anomalies: Iterable[str]) -> RuledOut:
    """Return the models that cannot hold if `anomalies` were found."""
    seen = _closure(anomalies, _IS_ALSO)
    excluded = [
        model
        for model in MODELS
        if any(seen & set(_FORBIDS.get(name, ())) for name in _closure([model], _WEAKER))
    ]
    weakest = tuple(
        model for model in excluded if not (_closure(_WEAKER[model], _WEAKER) & set(excluded))
    )
    return RuledOut(weakest, tuple(model for model in excluded if model not in weakest))
