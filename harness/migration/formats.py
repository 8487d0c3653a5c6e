"""The number of a stored file's format, and the refusal of one that is too new. Pure."""

from collections.abc import Callable, Mapping
from typing import Any, TypeVar

import msgspec

from reprise.harness.errors import UserMistake
from reprise.harness.version import FORMAT, VERSION

Json = dict[str, Any]
Decoded = TypeVar("Decoded")


class NewerFormat(UserMistake):
    """A newer release has stored a file. It is not damaged, and must not be replaced."""


def format_of(stored: Mapping[str, Any]) -> int:
    """Return the format of a file's content; without a number it is 1.

    The results of ``reprise check`` have it as ``stored_format``, since their ``format`` names that
    of the history.
    """
    numbers = (stored.get("stored_format"), stored.get("format"))
    return next((number for number in numbers if isinstance(number, int)), 1)


def refuse_newer(stored: Mapping[str, Any], source: object) -> None:
    """Raise NewerFormat, which names `source`, if a file's content is of a newer release."""
    number = format_of(stored)
    if number > FORMAT:
        raise NewerFormat(
            f"{source} was stored by a newer release, in format {number}; "
            f"upgrade Reprise to open it ({VERSION} reads up to format {FORMAT})"
        )


def in_todays_form(stored: Json, source: object, migrate: Callable[[Json], Json]) -> Json:
    """Return a file's content, after `migrate` if it has format 1.

    Raise NewerFormat, which names `source`. Content that format 1 never had is damaged, and raises
    msgspec.ValidationError, as it would when it is decoded.
    """
    refuse_newer(stored, source)
    if format_of(stored) > 1:
        return stored
    try:
        return migrate(stored)
    except (AttributeError, LookupError, TypeError, ValueError) as error:
        raise msgspec.ValidationError(
            f"a field is missing or has the wrong type: {error}"
        ) from None


def decode_stored(
    content: bytes, kind: type[Decoded], source: object, migrate: Callable[[Json], Json]
) -> Decoded:
    """Decode a JSON file of any format as `kind`. Raise NewerFormat and msgspec.MsgspecError."""
    stored = in_todays_form(msgspec.json.decode(content, type=Json), source, migrate)
    decoded: Decoded = msgspec.convert(stored, kind, str_keys=True)
    return decoded
