"""A small store with a missing fsync, for ``reprise explore --run`` (docs/crash-states.md).

    db.py init FOLDER | load FOLDER | verify FOLDER OUTPUT

Records are appended to one file, whose header says where the last committed one ends.
"""

import os
import sys
from pathlib import Path

HEADER_BYTES = 4096


class Store:
    """The file ``db`` in `folder`."""

    def __init__(self, folder: str) -> None:
        self.file = os.open(Path(folder, "db"), os.O_RDWR)
        self.end = int.from_bytes(os.pread(self.file, 8, 0), "big")
        assert os.fstat(self.file).st_size >= self.end, "the file is shorter than its header says"

    def records(self) -> list[str]:
        """Return the committed records."""
        return os.pread(self.file, self.end - HEADER_BYTES, HEADER_BYTES).decode().split()

    def commit(self, record: str) -> None:
        """Add a record, durably."""
        self.end += os.pwrite(self.file, f"{record}\n".encode(), self.end)
        # os.fsync(self.file) is missing here.
        os.pwrite(self.file, self.end.to_bytes(8, "big"), 0)
        os.fsync(self.file)


def init(folder: str) -> None:
    """Make an empty store."""
    Path(folder, "db").write_bytes(HEADER_BYTES.to_bytes(8, "big").ljust(HEADER_BYTES, b"\0"))


def load(folder: str) -> None:
    """Commit ten records, and print each when it is durable."""
    store = Store(folder)
    first = len(store.records())
    for number in range(first, first + 10):
        store.commit(f"record-{number}")
        print(f"record-{number}")


def verify(folder: str, output: str) -> None:
    """Fail unless the store opens, and has every record that was printed."""
    lost = set(Path(output).read_text().split()) - set(Store(folder).records())
    assert not lost, f"acknowledged records are lost: {sorted(lost)}"


if __name__ == "__main__":
    command, *arguments = sys.argv[1:]
    {"init": init, "load": load, "verify": verify}[command](*arguments)
