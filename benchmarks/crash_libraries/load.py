"""One load and one check for every library of `engines`.

Transactions of 20, 700 and 9,000 bytes change one to three of twelve keys, with a checkpoint after
every fourth. Each also stores their count, so a second run goes on where recovery has left off.
"""

from collections.abc import Callable
from pathlib import Path
from typing import Protocol

KEYS = [f"k{number}" for number in range(12)]


class Store(Protocol):
    """What `engines` makes of a library."""

    def get(self, key: str) -> str | None:
        """Return the value of `key`."""

    def put(self, pairs: dict[str, str]) -> None:
        """Store all `pairs` as one durable transaction."""

    def checkpoint(self) -> None:
        """Do the library's maintenance."""


def transaction(number: int) -> dict[str, str]:
    """Return what a transaction writes."""
    value = str(number).ljust((20, 700, 9000)[number % 3], "x")
    keys = [KEYS[(number * 5 + step * 7) % 12] for step in range(1 + number % 3)]
    return {**dict.fromkeys(keys, value), "count": str(number + 1)}


class Load:
    """The steps for `reprise.explore`, on the store that `opened` returns for a folder."""

    def __init__(self, opened: Callable[[str], Store], transactions: int = 24) -> None:
        self._opened, self._transactions = opened, transactions

    def prepare(self, data: Path) -> None:
        """Create the store."""
        self._opened(str(data))

    def run(self, data: Path) -> None:
        """Commit the transactions; stop at the first error."""
        store = self._opened(str(data))
        first = int(store.get("count") or 0)
        for number in range(first, first + self._transactions):
            print("begin", number)
            store.put(transaction(number))
            print("done", number)
            if number % 4 == 3:
                store.checkpoint()

    def check(self, data: Path, output: str) -> None:
        """Fail unless the store holds the first transactions, the acknowledged ones among them."""
        counted = {"begin": 0, "done": 0}
        for word, number in map(str.split, output.splitlines()):
            counted[word] = max(counted[word], int(number) + 1)
        store = self._left_open = self._opened(str(data))  # closing it would only cost time
        found = {key: value for key in ("count", *KEYS) if (value := store.get(key))}
        count = int(found.get("count", 0))
        assert count >= counted["done"], "acknowledged transactions are lost"
        assert count <= counted["begin"], "it has a transaction that never began"
        expected: dict[str, str] = {}
        for number in range(count):
            expected |= transaction(number)
        assert found == expected, "the content matches no prefix of the transactions"
