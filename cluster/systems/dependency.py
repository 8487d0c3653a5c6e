"""A database that ships, as a service of an application: ``services = {"db": "postgresql"}``."""

from __future__ import annotations

import inspect
from collections.abc import Callable
from difflib import get_close_matches
from functools import cache
from typing import Any, ClassVar, Final

from cluster.systems.catalogue import SHIPPED
from cluster.systems.shipped import Shipped
from cluster.systems.system import Service

_DATABASES: Final = {one.name: one for one in SHIPPED if one.name not in ("maelstrom", "pysyncobj")}
_NOT_TAKEN: Final = ("client", "faults", "options", "value_bytes", "slow")
"""Only the application talks to a dependency, and it has the faults of the run."""


class Dependency(Service):
    """A service that is not under test. Its methods are those of `database` with safe options."""

    shipped: ClassVar[type[Shipped]]

    def __init__(self) -> None:
        self.database = self.shipped(**self.shipped.options_as_dependency)
        self.database.is_dependency = True


def may_name_database(value: object) -> bool:
    """Return whether `value` is the name of a database that ships, perhaps misspelt."""
    if not isinstance(value, str):
        return False
    return value in _DATABASES or bool(get_close_matches(value.lower(), _DATABASES, cutoff=0.75))


@cache
def dependency(name: str) -> type[Dependency]:
    """Return the service for the database with this name. Raises ValueError."""
    if name not in _DATABASES:
        raise ValueError(f"services: no database {name!r} ships; allowed: {', '.join(_DATABASES)}")
    shipped = _DATABASES[name].load()
    fields = {"shipped": shipped}
    for field, usual in vars(Service).items():
        # It matters which methods a service has, so those that the database lacks stay inherited.
        if field.startswith("_") or field in _NOT_TAKEN or getattr(shipped, field) is usual:
            continue
        own = getattr(shipped, field)
        fields[field] = _forwarded(own) if inspect.isfunction(own) else own
    return type(shipped.__name__, (Dependency,), fields)


def _forwarded(method: Callable[..., Any]) -> property:
    return property(lambda service: method.__get__(service.database))
