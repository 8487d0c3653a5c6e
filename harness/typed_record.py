"""`TypedRecord`: typed attributes for what is stored and printed as a JSON object."""

from __future__ import annotations

import inspect
from collections.abc import Mapping
from copy import copy
from typing import Any, Self, dataclass_transform


@dataclass_transform(kw_only_default=True, frozen_default=True)
class TypedRecord(dict[str, Any]):
    """A dict whose keys a subclass declares as typed, read-only attributes.

    It holds the keys that it was given, in their order. An attribute whose key is missing or null
    has its default.
    """

    def __init_subclass__(cls) -> None:
        for name in inspect.get_annotations(cls):
            setattr(cls, name, _attribute(name, vars(cls).get(name, ...)))

    @classmethod
    def of(cls, fields: Mapping[str, Any]) -> Self:
        return fields if isinstance(fields, cls) else cls(fields)

    def replace(self, **changes: Any) -> Self:
        """Return a copy with `changes`; new keys come last."""
        return self.of({**self, **changes})


def _attribute(name: str, default: Any) -> property:
    def read(record: TypedRecord) -> Any:
        if default is ...:
            return record[name]
        return copy(default) if record.get(name) is None else record[name]

    return property(read)
