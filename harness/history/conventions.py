"""Where key, arguments and result stand in the value of an operation.

A convention maps each f of a workload to its `Roles`, which are paths into the invoked and the
completed value. In histories of many keys values are ``[key, value]`` (Jepsen's independent):
`independent` makes a convention for these. The conventions themselves stand with the models that
use them, in `harness.check.models`.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

import msgspec

Path = tuple[int | str, ...]
"""Indexes and keys that lead to a part of a value; ``()`` is the whole value."""


class Roles(msgspec.Struct, frozen=True, kw_only=True):
    """Paths of one f; None if it has no such part."""

    key: Path | None = None
    argument: Path | None = None
    second: Path | None = None
    """The second argument: the new value of a compare-and-set."""
    result: Path | None = None
    """Leads into the completed value; the others lead into the invoked one."""
    completion_counts: bool = False
    """Whether a completion can say what was written, see `harness.history.written`."""


Convention = Mapping[str, Roles]


def independent(convention: Convention) -> Convention:
    """Return the same convention for values ``[key, value]``."""

    def behind_key(path: Path | None) -> Path | None:
        return None if path is None else (1, *path)

    return {
        f: Roles(
            key=(0,),
            argument=behind_key(roles.argument),
            second=behind_key(roles.second),
            result=behind_key(roles.result),
            completion_counts=roles.completion_counts,
        )
        for f, roles in convention.items()
    }


def parts(values: list[Any], path: Path) -> list[Any]:
    """Return the part of each value at `path`. Raises LookupError or TypeError if one has none."""
    for step in path:
        if any(issubclass(kind, str) for kind in set(map(type, values))):
            raise TypeError("a string has no parts")
        values = [value[step] for value in values]
    return values
