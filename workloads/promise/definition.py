"""Collect and validate what a user's subclass of `Promise`, a user-defined workload, declares.

The resulting `Definition` has its operations (*actions*) and the rules about their answers. The
load, the final reads and the checker of the workload are all built from it.
"""

from __future__ import annotations

import re
from collections.abc import MutableMapping, MutableSequence, MutableSet
from dataclasses import dataclass
from typing import Any, Final

from reprise.harness.history.operation import BESIDE_THE_LOAD
from reprise.workloads.promise.calls import CallView
from reprise.workloads.promise.parts import (
    RULES,
    Action,
    Earlier,
    PromiseRule,
    operation,
    read,
    takes,
)

_RESERVED: Final = ("acknowledged", "close", "key", "model", "name", "possible", "workload")


@dataclass(frozen=True)
class Definition:
    """What the subclass `kind` of `Promise` declares, with what it inherits."""

    kind: Any
    name: str
    actions: dict[str, Action[Any]]
    rules: tuple[PromiseRule, ...]

    @property
    def reads(self) -> list[Action[Any]]:
        """The operations that change nothing."""
        return [action for action in self.actions.values() if action.reads]

    @property
    def writes(self) -> list[Action[Any]]:
        """All other operations."""
        return [action for action in self.actions.values() if not action.reads]

    def rules_of(self, name: str, *, eventual: bool) -> list[PromiseRule]:
        """Return the rules of one kind about the answers of an operation."""
        about = [rule for rule in self.rules if rule.action and rule.action.name == name]
        return [rule for rule in about if rule.is_eventual == eventual]

    def at(self, moment: CallView) -> Any:
        """Return the ``self`` of a rule. Each is new, since an answer may be judged repeatedly."""
        promise = self.kind()
        promise._moment = moment  # noqa: SLF001 - hidden from the user's subclass, not from us
        return promise


def define(kind: Any) -> Definition:
    """Return the definition of a subclass of `Promise`. Raises TypeError for a mistake in it."""
    members = {
        name: member for base in reversed(kind.__mro__) for name, member in vars(base).items()
    }
    actions = {name: member for name, member in members.items() if isinstance(member, Action)}
    methods = filter(callable, members.values())
    rules = tuple(rule for method in methods for rule in getattr(method, RULES, ()))
    for name, member in members.items():
        if member is operation or member is read:
            raise TypeError(f"the declaration of {name} lacks its brackets")
        if isinstance(member, staticmethod | classmethod) and hasattr(member.__func__, RULES):
            raise TypeError(f"the rule {name} must be a plain method")
    for name, action in actions.items():
        if name in (*_RESERVED, *BESIDE_THE_LOAD):
            raise TypeError(f"Reprise uses the name {name} itself; give the operation another")
        if name != action.name:
            raise TypeError(f"{name} and {action.name} each need a declaration of their own")
    sources = [source for action in actions.values() for source in action.sources]
    used = [part.action for part in (*rules, *sources) if isinstance(part, PromiseRule | Earlier)]
    if any(action is not None and action.name not in actions for action in used):
        raise TypeError("a rule or an argument names an operation that this class does not have")
    if kind.model is not None:
        _check_model(kind.model, actions)
    name = kind.name or re.sub(r"(?<=[a-z0-9])(?=[A-Z])", "-", kind.__name__).lower()
    return Definition(kind, name, actions, rules)


def _check_model(model: object, actions: dict[str, Action[Any]]) -> None:
    if not isinstance(model, type) or not takes(model, 0):
        raise TypeError("model must be a class that needs no arguments")
    instance = model()
    for name in dir(model):
        shared = getattr(model, name, None)
        is_mutable = isinstance(shared, MutableSequence | MutableSet | MutableMapping)
        if is_mutable and not (name.isupper() or name.startswith("__")):
            raise TypeError(
                f"all copies of the model would share {model.__name__}.{name}; "
                "set it in __init__, or name a constant in capitals"
            )
    for name, action in actions.items():
        method = getattr(instance, name, None)
        if not callable(method) or not takes(method, len(action.sources)):
            raise TypeError(
                f"the model {model.__name__} needs a method {name} with as many arguments as the "
                f"operation has: {len(action.sources)}"
            )
