"""The pauses between the attempts of a request that has to succeed. Pure."""

from collections.abc import Iterator

from reprise.harness.generator import SECOND_NS

_FIRST_NS, _LONGEST_NS = SECOND_NS // 200, SECOND_NS // 2


def growing_pauses() -> Iterator[int]:
    """Yield them without end. The first are short, so that even a short limit has many attempts:
    a correct node may refuse a few in a row by chance.
    """
    pause_ns = _FIRST_NS
    while True:
        yield pause_ns
        pause_ns = min(2 * pause_ns, _LONGEST_NS)
