"""Runs one of the built-in databases beside the user's application, as a service that the
application needs: ``services = {"db": "postgresql"}``. The database itself is not under test,
so its Raft events are not checked.

Options and a size may follow its name: ``"etcd nodes=1 snapshot_count=100"``.
"""

from __future__ import annotations

import inspect
import re
from collections.abc import Callable, Mapping
from difflib import get_close_matches
from functools import cache
from typing import Any, ClassVar, Final

from reprise.cluster.systems.catalogue import SHIPPED
from reprise.cluster.systems.shipped import Shipped
from reprise.cluster.systems.system import Service

_DATABASES: Final = {
    shipped.name: shipped for shipped in SHIPPED if shipped.name not in ("maelstrom", "pysyncobj")
}
_NOT_TAKEN: Final = ("client", "faults", "options", "value_bytes", "slow")
"""Only the application talks to a dependency, and it has the faults of the run."""


class Dependency(Service):
    """A service that is not under test. Its methods are those of `database` with safe options."""

    shipped: ClassVar[type[Shipped]]
    chosen: ClassVar[Mapping[str, Any]] = {}
    """The options that the user has set."""

    def __init__(self) -> None:
        self.database = self.shipped(**{**self.shipped.options_as_dependency, **self.chosen})
        self.database.is_dependency = True


def may_name_database(value: object) -> bool:
    """Return whether `value` is the name of a database that ships, perhaps misspelt."""
    if not isinstance(value, str):
        return False
    name, _ = _split(value)
    return name in _DATABASES or bool(get_close_matches(name.lower(), _DATABASES, cutoff=0.75))


@cache
def dependency(name: str) -> type[Dependency]:
    """Return the service for the database with this name and its settings. Raises ValueError."""
    name, settings = _split(name)
    if name not in _DATABASES:
        raise ValueError(f"services: no database {name!r} ships; allowed: {', '.join(_DATABASES)}")
    shipped = _DATABASES[name].load()
    chosen = {key: _value(name, shipped, key, text) for key, text in settings.items()}
    size = chosen.pop("nodes", shipped.nodes)
    fields: dict[str, Any] = {"shipped": shipped, "chosen": chosen}
    for field, usual in vars(Service).items():
        # It matters which methods a service has, so those that the database lacks stay inherited.
        if field.startswith("_") or field in _NOT_TAKEN or getattr(shipped, field) is usual:
            continue
        own = getattr(shipped, field)
        fields[field] = _forwarded(own) if inspect.isfunction(own) else own
    return type(shipped.__name__, (Dependency,), fields | {"nodes": size})


def _split(text: str) -> tuple[str, dict[str, str]]:
    """A value may have spaces, as ``isolation=read committed`` has."""
    name, *rest = re.split(r"\s+(\w+)=", text.strip())
    return name, dict(zip(rest[::2], rest[1::2], strict=True))


def _value(name: str, shipped: type[Shipped], key: str, text: str) -> Any:
    known = {**shipped.options, "nodes": (*shipped.sizes,) or (1, shipped.nodes)}
    if key not in known:
        raise ValueError(f"services: {name} has no option {key!r}; allowed: {', '.join(known)}")
    if isinstance(known[key], tuple):
        allowed = {str(choice): choice for choice in known[key]}
        if text not in allowed:
            raise ValueError(
                f"services: {key} of {name} is {text!r}; allowed: {', '.join(allowed)}"
            )
        return allowed[text]
    if isinstance(known[key], int) and not text.isdecimal():
        raise ValueError(f"services: {key} of {name} is {text!r}; it must be a whole number")
    return type(known[key])(text)


def _forwarded(method: Callable[..., Any]) -> property:
    return property(lambda service: method.__get__(service.database))
