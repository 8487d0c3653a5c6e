"""Encodes MongoDB's documents as BSON and decodes them, for the built-in client of MongoDB. It uses
the package `bson` of pymongo.
"""

from typing import Any

import bson
from bson.binary import UuidRepresentation
from bson.codec_options import CodecOptions, DatetimeConversion, TypeDecoder, TypeRegistry
from bson.errors import InvalidBSON
from bson.int64 import Int64

_OF_64_BITS = ("getMore", "txnNumber")
"""The fields of commands for which the server takes no shorter number."""


class _PlainInteger(TypeDecoder):
    """A history holds only the types of JSON."""

    bson_type = Int64

    def transform_bson(self, value: Int64) -> int:
        return int(value)


_OPTIONS: CodecOptions[dict[str, Any]] = CodecOptions(
    uuid_representation=UuidRepresentation.STANDARD,
    datetime_conversion=DatetimeConversion.DATETIME_AUTO,
    type_registry=TypeRegistry([_PlainInteger()]),
)


def encode(command: dict[str, Any]) -> bytes:
    """Return a command in BSON."""
    wide = {field: Int64(command[field]) for field in _OF_64_BITS if field in command}
    return bson.encode(command | wide, codec_options=_OPTIONS)


def decode(content: bytes) -> dict[str, Any]:
    """Return the document in `content`. Raises ValueError."""
    try:
        return bson.decode(content, _OPTIONS)
    except InvalidBSON as error:
        raise ValueError(str(error)) from error
