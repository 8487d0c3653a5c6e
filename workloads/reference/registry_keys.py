"""The generator that creates and rotates the encryption keys (*data keys*) of the reference cluster
in the workload ``registry``, which tests the epochs that nodes register under such keys.

The cluster gets its first two keys during the load, one for each *purpose* (stored values, log
entries), and one of them is rotated. After the load the same purpose is rotated once more. So the
run ends with keys of all three *ages*: the other purpose still has its *first* key, the last
rotation has made a *newer* one, and two are *retired*.

Options: `data_key` is the age of the key under which the run tries to lower an epoch, `rotated` the
purpose, and `cutovers` says whether nothing (0), values (1) or also log entries (2) are encrypted.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Annotated, Any, Final, Literal

import msgspec

from reprise.harness.checkers.reference.registry.key_model import KEY_AGES
from reprise.harness.generator import (
    PENDING,
    SECOND_NS,
    Answer,
    Context,
    Generator,
    clients,
    nemesis,
    once,
    phases,
    sleep,
)
from reprise.harness.history.operation import Operation
from reprise.workloads.reference.key_changes import CUTOVERS, FIRST_KEYS
from reprise.workloads.reference.registry_steps import after_acknowledged, retried

DATA_KEY: Final = "data_key"
NO_KEYS: Final = "none"
IN_TURN: Final = "in-turn"
"""The value of `DATA_KEY` with which the seed decides, see `workloads.reference.registry.turn`."""

PURPOSES: Final = ("storage", "raft")

KEY_OPTIONS: Final[dict[str, Any]] = {
    DATA_KEY: Literal[(NO_KEYS, *KEY_AGES, IN_TURN)],
    "rotated": Literal[PURPOSES],
    "cutovers": Annotated[int, msgspec.Meta(ge=0, le=len(CUTOVERS))],
}

_IN_LOAD: Final = 3
LAST_KEY: Final = 4
"""The keys of the two rotations."""

_OWN_REGISTRATIONS_NS: Final = SECOND_NS // 2
"""Nodes that encrypt register under a new key within a few heartbeats. Among the entries of the
aimed kill, theirs would make a snapshot fall due.
"""

_CHANGE_EVERY: Final = 8
"""One in so many operations of the load changes the keys, until that is done."""


def has_data_keys(options: Mapping[str, Any]) -> bool:
    """Return whether a run with these options has data keys, or may have with some seeds."""
    return bool(options.get(DATA_KEY, NO_KEYS) != NO_KEYS)


def allows_keys(options: Mapping[str, Any]) -> bool:
    """Return whether the other options fit a cluster with data keys.

    Two poisons halt only nodes without keys, and listed operations may register for a node.
    """
    return options.get("poison") not in ("kek", "malformed") and "operations" not in options


class KeyPlan(msgspec.Struct, frozen=True):
    """The options of one run with data keys."""

    age: str
    rotated: str
    cutovers: int

    @property
    def by_age(self) -> dict[str, tuple[int, ...]]:
        """The keys of each age after the last rotation. The run's own age comes first."""
        first_keys = dict(zip(PURPOSES, FIRST_KEYS, strict=True))
        retired = (first_keys.pop(self.rotated), _IN_LOAD)
        keys = dict(zip(KEY_AGES, [(*first_keys.values(),), (LAST_KEY,), retired], strict=True))
        return {self.age: keys[self.age], **keys}

    def among(self, load: Generator) -> Generator:
        """Return `load` with all changes of the keys but the last rotation."""
        return _AmongLoad((*self._changes(),), load)

    def completed(self, then: Generator) -> Generator:
        """Make the changes that the load has not come to, and the last rotation."""
        if self.cutovers:
            then = phases(nemesis(sleep(_OWN_REGISTRATIONS_NS)), then)
        then = after_acknowledged(self._rotation(LAST_KEY), then)
        for change in reversed(self._changes()):
            if change["f"] in CUTOVERS:  # it needs every member, and a damaged one may be lost
                then = phases(clients(retried(change)), then)
            else:
                then = after_acknowledged(change, then)
        return then

    def _changes(self) -> list[dict[str, Any]]:
        cutovers = [{"f": f} for f in CUTOVERS[: self.cutovers]]
        bootstrap = {"f": "bootstrap", "value": list(FIRST_KEYS)}
        return [bootstrap, *cutovers[:1], self._rotation(_IN_LOAD), *cutovers[1:]]

    def _rotation(self, key_id: int) -> dict[str, Any]:
        return {"f": "rotate", "value": [self.rotated, key_id]}


def key_plan(options: Mapping[str, Any]) -> KeyPlan | None:
    """Return the plan of a run whose options are drawn; None if it has no data keys."""
    if not has_data_keys(options):
        return None
    # The log can be encrypted only where it is the only one.
    most = len(CUTOVERS) if options.get("groups", 1) == 1 else 1
    return KeyPlan(options[DATA_KEY], options["rotated"], min(options["cutovers"], most))


class _AmongLoad(msgspec.Struct, frozen=True):
    """Tries the first of `changes` now and then, until it succeeds. No client is set aside for
    that, since a run may have only one.
    """

    changes: tuple[dict[str, Any], ...]
    load: Generator

    def operation(self, context: Context) -> Answer:
        is_change = self.changes and not context.random.below(_CHANGE_EVERY)
        answer = (once(self.changes[0]) if is_change else self.load).operation(context)
        if answer is None or answer is PENDING:
            return answer
        item, rest = answer
        return item, self if is_change else _AmongLoad(self.changes, rest)

    def update(self, context: Context, event: Operation) -> Generator:
        is_done = bool(self.changes) and (event.f, event.type) == (self.changes[0]["f"], "ok")
        changes = self.changes[1:] if is_done else self.changes
        return _AmongLoad(changes, self.load.update(context, event))
