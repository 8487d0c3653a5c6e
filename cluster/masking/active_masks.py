"""The process-wide registry of the current run's *masks*, which replace passwords and other secrets
with stars. Code that stores or shows the output of a program passes it through `masked`.

The masks belong to the process, because that happens in many threads, in functions that know no
run.
"""

from __future__ import annotations

import re
import zlib
from collections.abc import Hashable, Iterator
from contextlib import contextmanager, suppress

from reprise.cluster.masking.mask import Mask, Secrets

_DEFLATED = re.compile(rb"\x78[\x01\x5e\x9c\xda]")
"""The header of zlib, which may follow a short one of the program."""
_HEADER_BYTES, _INFLATED_BYTES = 16, 1 << 13

_masks: dict[Hashable, Mask] = {}


def put_in_force(owner: Hashable, mask: Mask) -> None:
    """Apply `mask` from now on, in place of an earlier one of this `owner`."""
    _masks[owner] = mask


def lift(owner: Hashable) -> None:
    """Stop applying the mask of `owner`, if it has one."""
    _masks.pop(owner, None)


@contextmanager
def in_force(secrets: Secrets) -> Iterator[None]:
    """Apply the mask of `secrets` during the block."""
    owner = object()
    if any(secrets):
        put_in_force(owner, secrets.mask())
    try:
        yield
    finally:
        lift(owner)


def masks_in_force() -> list[Mask]:
    """Return the masks that apply now. Another thread may add or lift one at any time."""
    return [*_masks.values()]


def masked(text: str) -> str:
    """Return `text` without secrets. Call this before shortening it: half a secret is not found."""
    for mask in masks_in_force():
        text = mask.text(text)
    return text


def cut_to(text: str, length: int) -> str:
    """Return `text`, or its masked beginning if it has more than `length` characters."""
    return text if len(text) <= length else masked(text)[:length]


def masked_head(data: bytes, size: int) -> bytes:
    """Return the first `size` bytes of `data` without secrets, even one that they cut in two."""
    for mask in masks_in_force():
        data = mask.data(bytes(data[: size + mask.reach_bytes]))
    return bytes(data[:size])


def masked_sample(data: bytes, size: int) -> bytes:
    """Like `masked_head`, for bytes that a page will unpack: with a secret, they come unpacked."""
    if _masks and (header := _DEFLATED.search(data, 0, _HEADER_BYTES)):
        with suppress(zlib.error):
            plain = zlib.decompressobj().decompress(data[header.start() :], _INFLATED_BYTES)
            if (hidden := masked_head(plain, len(plain))) != plain:
                return hidden[: min(size, len(data))]
    return masked_head(data, size)


def mask_error(error: BaseException) -> None:
    """Mask the texts of `error`, and of the errors that its traceback shows. Its class stays."""
    errors = [error] if _masks else []
    for raised in errors:
        for name in ("args", "strerror", "filename", *vars(raised)):
            if isinstance(value := getattr(raised, name, None), str | list | tuple):
                with suppress(AttributeError):  # a frozen class
                    setattr(raised, name, _masked_value(value))
        members = raised.exceptions if isinstance(raised, BaseExceptionGroup) else ()
        linked = (raised.__cause__, raised.__context__, *members)
        errors += [other for other in linked if other is not None and other not in errors]


def _masked_value(value: object) -> object:
    if type(value) is list or type(value) is tuple:
        return type(value)(map(_masked_value, value))
    return masked(value) if isinstance(value, str) else value
