"""Checks that the version numbers reported by a store do not contradict each other.

A client may add the number of the version that was read or written as a fourth item of a
micro-operation: ``["r", "x", 7, 12]``. Numbers rise along the versions of one key; gaps are
allowed, and each key has its own numbers. If one number stands for two values of a key, or one
value has two numbers, the client did not report correctly and the history cannot be checked. (If
the order of the numbers contradicts what transactions did, that is an anomaly of the store.) The
number of a write that its own transaction overwrote is ignored, as that value never became a
version.
"""

import msgspec
import numpy as np
import numpy.typing as npt

_Integers = npt.NDArray[np.int64]


class Reported(msgspec.Struct, frozen=True, kw_only=True):
    """Columns of the micro-operations of committed transactions that have a number, in order."""

    position: _Integers
    transaction: _Integers
    key: _Integers
    value: _Integers
    version: _Integers
    writes: npt.NDArray[np.bool_]


def contradiction(reported: Reported) -> tuple[int, int] | None:
    """Return the positions of two micro-operations that contradict each other, or None."""
    chosen = _became_versions(reported)
    position, key = reported.position[chosen], reported.key[chosen]
    value, version = reported.value[chosen], reported.version[chosen]
    found = []
    for same, other in ((version, value), (value, version)):
        order = np.lexsort((position, same, key))
        first, second = order[:-1], order[1:]
        wrong = (
            (key[first] == key[second])
            & (same[first] == same[second])
            & (other[first] != other[second])
        )
        pairs = zip(position[first[wrong]].tolist(), position[second[wrong]].tolist(), strict=True)
        found += [(min(pair), max(pair)) for pair in pairs]
    return min(found, key=lambda pair: pair[1], default=None)


def _became_versions(reported: Reported) -> _Integers:
    """Return the rows whose value is a version of its key.

    These are reads before any write of the same transaction, its last write, and the reads after
    that.
    """
    last: dict[tuple[int, int], int] = {}
    written: list[tuple[int, int] | None] = []
    columns = (reported.transaction, reported.key, reported.writes)
    for number, (row, key, writes) in enumerate(zip(*(c.tolist() for c in columns), strict=True)):
        written.append((row, key) if writes or (row, key) in last else None)
        if writes:
            last[row, key] = number
    kept = [n for n, pair in enumerate(written) if pair is None or last[pair] <= n]
    return np.array(kept, np.int64)
