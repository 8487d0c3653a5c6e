"""`Record`: typed attributes for what is stored and printed as a JSON object."""

from __future__ import annotations

import inspect
from collections.abc import Callable, Mapping
from copy import copy
from typing import Any, Self, dataclass_transform


@dataclass_transform(kw_only_default=True, frozen_default=True)
class Record(dict[str, Any]):
    """A dict whose keys a subclass declares as typed, read-only attributes.

    It holds the keys that it was given, in their order, so the file of any release is written back
    as it was read. An attribute whose key is missing or null has its default.

    `upgrades` has a function for each attribute that was once stored in another form. It gets the
    dict, and returns the attribute in today's form.
    """

    def __init_subclass__(cls, upgrades: Mapping[str, Callable[[Any], Any]] = {}) -> None:
        for name in inspect.get_annotations(cls):
            setattr(cls, name, _attribute(name, vars(cls).get(name, ...)))
        for name, upgrade in upgrades.items():
            setattr(cls, name, property(upgrade))

    @classmethod
    def of(cls, fields: Mapping[str, Any]) -> Self:
        return fields if isinstance(fields, cls) else cls(fields)

    def replace(self, **changes: Any) -> Self:
        """Return a copy with `changes`; new keys come last."""
        return self.of({**self, **changes})


def _attribute(name: str, default: Any) -> property:
    def read(record: Record) -> Any:
        if default is ...:
            return record[name]
        return copy(default) if record.get(name) is None else record[name]

    return property(read)
