"""What the lines of a large file look like, for `scanning` and the compiled `scanner`."""

from collections.abc import Sequence

import msgspec

INDEX, TIME, PROCESS, TYPE, F, VALUE, ERROR, NODE, SKIPPED = range(9)
"""The fields of an operation; the scanner ignores the last."""


class NotScannable(Exception):
    """The file does not meet the conditions for scanning; the format's ordinary reader must read
    it.
    """


class LineShape(msgspec.Struct, frozen=True):
    """The order and notation of the fields of an operation, the same on every line.

    `keys` holds the keys as they are written, `fields` what each of them means, and `optional`
    which may be missing. `before_name` and `behind_name` enclose the values of type and f.
    """

    keys: Sequence[bytes]
    fields: Sequence[int]
    optional: Sequence[bool]
    before_name: bytes
    behind_name: bytes
