"""Masks the *records* of a run: its findings, its history and its trace. That happens when the
checkers have seen them, on their way to the store.

A record mixes what programs have said with the names that Reprise gives to nodes, faults and
counts. A secret such as ``backup`` or ``node-2`` may be one of these names too, and stars there
would garble the record. So such a secret is masked only in quotes, and where a password is
expected.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, Final, TypeVar

import msgspec

from reprise.cluster.masking.active_masks import masks_in_force
from reprise.cluster.masking.mask import Mask

_QUOTES: Final = frozenset({"body", "details", "error", "line", "message", "what"})
"""The fields that quote a program. Any other text does so after its first colon."""
_COLON: Final = ": "

Record = TypeVar("Record")


def masked_record(record: Record) -> Record:
    """Return `record`, plain data or structs, without the secrets of the run under way."""
    for mask in masks_in_force():
        record = _masked(record, mask, is_quote=False)
    return record


def _masked(value: Any, mask: Mask, *, is_quote: bool) -> Any:
    def masked(part: Any, field: object = None) -> Any:
        return _masked(part, mask, is_quote=is_quote or field in _QUOTES)

    if isinstance(value, str):
        return mask.text(value) if is_quote else _masked_text(value, mask)
    if not isinstance(value, list | tuple | dict | msgspec.Struct) or _is_free(value, mask):
        return value
    if isinstance(value, msgspec.Struct):
        fields = msgspec.structs.asdict(value)
        changed = {name: masked(part, name) for name, part in fields.items()}
        return value if changed == fields else msgspec.structs.replace(value, **changed)
    if isinstance(value, dict):
        return {masked(key): masked(part, key) for key, part in value.items()}
    return _like(value, [*map(masked, value)])


def _masked_text(text: str, mask: Mask) -> str:
    own, colon, quote = mask.outside_quotes.text(text).partition(_COLON)
    return own + colon + mask.text(quote)


def _is_free(value: object, mask: Mask) -> bool:
    """Look at all of `value` at once: a run has millions of parts, and hardly any has a secret."""
    try:
        data = msgspec.json.encode(value)
    except (TypeError, ValueError, OverflowError):  # it is no plain data
        return False
    # An escape may hide a secret that was escaped before.
    return b"\\" not in data and not mask.spans(data)


def _like(original: Sequence[Any], items: list[Any]) -> Sequence[Any]:
    if items == [*original]:
        return original
    return items if isinstance(original, list) else tuple(items)
