"""What a write wrote if its completion has another value than its invocation.

In Knossos the completion counts: a store may add a version to the value, or choose the value. But
some clients complete a write with an acknowledgement, such as ``true`` or the number of changed
rows. What the reads of the history saw tells the two apart.
"""

from collections.abc import Mapping, Sequence
from typing import Any, TypeVar

from reprise.harness.history.conventions import Roles, parts
from reprise.harness.history.values import frozen

Name = TypeVar("Name")


def written_part(value: Any, roles: Roles) -> Any:
    """Return the part of the `value` of a completion that would be written; None if it has none."""
    paths = [path for path in (roles.argument, roles.second) if path is not None]
    try:
        return [parts([value], path)[0] for path in paths][-1]
    except (LookupError, TypeError):
        return None


def counting_completions(
    completions: Mapping[Name, Any],
    *,
    invoked: Sequence[Any],
    seen: Sequence[Any],
    as_knossos: bool,
) -> list[Name]:
    """Return the names of the `completions` whose values were written instead of `invoked` ones.

    They must have the type of a value that was `seen`. Unless the history is read `as_knossos`
    reads it, some read must also have seen a value that only a completion has.
    """
    seen = [*seen, *(item for value in seen if isinstance(value, list) for item in value)]
    if not as_knossos:
        unexplained = {*map(frozen, seen)} - {*map(frozen, invoked)}
        if unexplained.isdisjoint(map(frozen, completions.values())):
            return []
    types = {*map(type, seen)}
    return [name for name, value in completions.items() if type(value) in types]
