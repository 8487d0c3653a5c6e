"""A tiny server that ``reprise doctor`` tests, to see whether this machine can run a system under
faults. It stores a set of numbers, each as an empty file.
"""

import os
import socket
import sys
from contextlib import suppress
from pathlib import Path

_REQUEST_BYTES_MAX = 100


def _serve(address: str, port: int) -> None:
    """Add the number that a connection sends, if any, and answer with all numbers."""
    # The start scripts of many databases do this.
    if os.system("echo text >original && cp -p original copy"):  # noqa: S605
        sys.exit("error: cp -p fails on the disk of a node")
    folder = Path("numbers")
    folder.mkdir(exist_ok=True)
    descriptor = os.open(folder, os.O_RDONLY)
    listener = socket.create_server((address, port))
    while True:
        with suppress(ConnectionError), listener.accept()[0] as connection:
            if number := connection.recv(_REQUEST_BYTES_MAX).strip():
                (folder / str(int(number))).touch()
            os.fsync(descriptor)
            numbers = " ".join(file.name for file in folder.iterdir())
            connection.sendall(f"{numbers}\n".encode())


if __name__ == "__main__":
    _serve(sys.argv[1], int(sys.argv[2]))
