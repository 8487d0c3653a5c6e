"""Encoding of the write-ahead log, and the distinction between a torn tail and damage.

A *position* counts the bytes of all segments; the header of a segment has its first position. All
integers are little-endian.

    segment: header, frame, frame ...
    header:  "REPRWAL1", sequence u64, base position u64, CRC-32C u32 of everything before
    frame:   "wfrm", payload length u32, CRC-32C u32, horizon u64, payload
    payload: records, each: kind u8, length u32, bytes

The CRC covers the horizon, the payload and the position of the frame, so a copy of a frame at
another position, for example inside a record, is not valid.

The *horizon* is the position up to which everything was fsynced when the frame was written. It
distinguishes a torn tail from damage: if a later valid frame has a horizon above the position of an
invalid frame, the invalid one was durable, and the device has lost acknowledged data. Without such
a later frame, the invalid frame and everything after it count as never acknowledged. This cannot
detect damage in the frames of the last fsync before another frame is written. Logs without horizons
(RocksDB, SQLite) silently drop acknowledged records after any flipped byte.
"""

import struct
from collections.abc import Sequence

from crc32c import crc32c

Record = tuple[int, bytes]
"""Kind (0..255) and bytes; the log does not interpret them."""

_MAGIC = b"REPRWAL1"
_HEADER = struct.Struct("<8sQQ")
_SUM = struct.Struct("<I")
SEGMENT_HEADER_BYTES = _HEADER.size + _SUM.size

_MARKER = b"wfrm"
_FRAME = struct.Struct("<4sIIQ")
FRAME_HEADER_BYTES = _FRAME.size
_WHERE = struct.Struct("<QQ")
_RECORD = struct.Struct("<BI")


def encode_segment_header(sequence: int, base: int) -> bytes:
    """Return the header of segment `sequence`, which starts at position `base`."""
    head = _HEADER.pack(_MAGIC, sequence, base)
    return head + _SUM.pack(crc32c(head))


def decode_segment_header(data: bytes) -> tuple[int, int] | None:
    """Return (sequence, base), or None if `data` does not start with a valid header."""
    if len(data) < SEGMENT_HEADER_BYTES:
        return None
    magic, sequence, base = _HEADER.unpack_from(data)
    if magic != _MAGIC or _SUM.unpack_from(data, _HEADER.size)[0] != crc32c(data[: _HEADER.size]):
        return None
    return sequence, base


def encode_frame(records: Sequence[Record], position: int, horizon: int) -> bytes:
    """Return a frame with `records`, to be written at `position`."""
    pack = _RECORD.pack
    parts = [b""]
    for kind, data in records:
        parts.append(pack(kind, len(data)))
        parts.append(data)
    payload = b"".join(parts)
    checksum = crc32c(payload, crc32c(_WHERE.pack(position, horizon)))
    return _FRAME.pack(_MARKER, len(payload), checksum, horizon) + payload


def read_frames(data: bytes, base: int) -> tuple[list[Record], int]:
    """Return the records of all frames before the first invalid one, and the offset of their end.

    `data` is the whole segment with a valid header, `base` its position. The offset is
    ``len(data)`` if all frames are valid.
    """
    records: list[Record] = []
    unpack, head = _RECORD.unpack_from, _RECORD.size
    offset = SEGMENT_HEADER_BYTES
    while (end := _frame_end(data, offset, base)) is not None:
        offset += FRAME_HEADER_BYTES
        while offset < end:
            kind, length = unpack(data, offset)
            start = offset + head
            offset = start + length
            records.append((kind, data[start:offset]))
    return records, offset


def find_later_durable_frame(data: bytes, base: int, offset: int) -> int | None:
    """Return the offset of a later frame that proves that the invalid one at `offset` was durable.

    Return None if there is no such frame: then the bytes from `offset` on are a torn tail.
    """
    at = data.find(_MARKER, offset + 1)
    while at >= 0:
        if _frame_end(data, at, base) is not None:
            horizon: int = _FRAME.unpack_from(data, at)[3]
            if horizon > base + offset:
                return at
        at = data.find(_MARKER, at + 1)
    return None


def _frame_end(data: bytes, offset: int, base: int) -> int | None:
    """Return the end of the frame at `offset`, or None if there is no valid frame."""
    start = offset + FRAME_HEADER_BYTES
    if start > len(data):
        return None
    marker, length, checksum, horizon = _FRAME.unpack_from(data, offset)
    end: int = start + length
    if marker != _MARKER or end > len(data):
        return None
    if checksum != crc32c(data[start:end], crc32c(_WHERE.pack(base + offset, horizon))):
        return None
    return end
