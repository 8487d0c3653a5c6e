"""Files of records: each line has a checksum and a JSON value."""

# Importing pathlib would add to the system calls of every start.
# ruff: noqa: PTH104, PTH110, PTH123

import json
import os
import zlib
from typing import Any


def line_of(record: Any) -> bytes:
    """Return the line that stands for a record."""
    text = json.dumps(record).encode()
    return b"%08x %s\n" % (zlib.crc32(text), text)


def append_records(descriptor: int, records: list[Any]) -> None:
    """Write records to an open file, without a sync."""
    data = b"".join(map(line_of, records))
    while data:
        written = os.write(descriptor, data)
        data = data[written:]


class Folder:
    """The data folder of a node, which becomes the current directory."""

    def __init__(self, path: str) -> None:
        os.chdir(path)
        self.descriptor = os.open(".", os.O_RDONLY)
        self.open_files: dict[str, int] = {}

    def read(self, name: str) -> list[Any]:
        """Return the records of a file, up to the first that a crash has torn."""
        if not os.path.exists(name):
            return []
        with open(name, "rb") as file:
            lines = file.read().split(b"\n")[:-1]
        records = []
        for line in lines:
            checksum, text = line[:8], line[9:]
            if checksum != b"%08x" % zlib.crc32(text):
                break
            records.append(json.loads(text))
        return records

    def replace(self, name: str, records: list[Any]) -> None:
        """Replace a file durably."""
        os.close(self._replaced(name, records))

    def begin(self, name: str, records: list[Any]) -> None:
        """Replace a file durably, and keep it open for `append`."""
        descriptor = self._replaced(name, records)
        if name in self.open_files:
            os.close(self.open_files[name])
        self.open_files[name] = descriptor

    def append(self, name: str, records: list[Any]) -> None:
        append_records(self.open_files[name], records)

    def sync(self, name: str) -> None:
        os.fsync(self.open_files[name])

    def _replaced(self, name: str, records: list[Any]) -> int:
        descriptor = os.open(f"{name}.new", os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o644)
        append_records(descriptor, records)
        os.fsync(descriptor)
        os.rename(f"{name}.new", name)
        os.fsync(self.descriptor)
        return descriptor
