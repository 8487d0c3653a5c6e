"""A user's project in three files and two folders. Its server loses writes until `mend`
is called.
"""

from __future__ import annotations

from pathlib import Path

SYSTEM = """
import socket
import sys
from pathlib import Path

from reprise import System

SERVER = Path(__file__).parents[1] / "src" / "server.py"


class Lossy(System):
    port = 7000

    def command(self, node):
        return [sys.executable, "-S", SERVER, node.address, node.port, node.data]

    def client(self, node):
        return Client(node)


class Client:
    def __init__(self, node):
        self._place = (node.address, node.port)

    def _ask(self, line):
        with socket.create_connection(self._place) as connection:
            connection.sendall(f"{line}\\n".encode())
            answer = connection.makefile().readline()
        if not answer:
            raise ConnectionError("no answer")
        return answer

    def add(self, element):
        self._ask(element)

    def elements(self):
        return [int(one) for one in self._ask("all").split()]
"""

SERVER = """
import socket
import sys

import storage.log

log = storage.log.Log(sys.argv[3])
listener = socket.create_server((sys.argv[1], int(sys.argv[2])))
print("serving", flush=True)
while True:
    with listener.accept()[0] as connection:
        try:
            request = connection.makefile().readline().strip()
            if request.isdecimal():
                log.add(request)
            answer = " ".join(log.elements) if request == "all" else ""
            connection.sendall(answer.encode() + b"\\n")
        except OSError:
            pass
"""

LOG = """
import os


class Log:
    def __init__(self, folder):
        self._file = os.open(f"{folder}/log", os.O_RDWR | os.O_CREAT | os.O_APPEND)
        os.fsync(os.open(folder, os.O_RDONLY))
        content = os.read(self._file, 1 << 20).partition(b"\\0")[0]
        whole = content[: content.rfind(b"\\n") + 1]
        os.ftruncate(self._file, len(whole))
        self.elements = whole.decode().split()

    def add(self, element):
        os.write(self._file, f"{element}\\n".encode())
        self.elements.append(element)
"""

FILES = {"chaos/lossy.py": SYSTEM, "src/server.py": SERVER, "src/storage/log.py": LOG}
SCENARIO = {
    "nemesis": "power",
    "time-limit": "2",
    "rate": "10",
    "concurrency": "1",
    "seed": "1",
}
OPTIONS = [word for name, value in SCENARIO.items() for word in (f"--{name}", value)]


def write_project(root: Path) -> Path:
    """Write the project, with a file that takes no part, and return the file of its system."""
    for name, text in {**FILES, "notes.txt": "private"}.items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(text)
    return root / "chaos/lossy.py"


def _before_the_answer(root: Path, line: str) -> None:
    log, last = root / "src/storage/log.py", "        self.elements.append"
    log.write_text(log.read_text().replace(last, f"        {line}\n{last}"))


def add_print(root: Path) -> None:
    """Let the server log each element, without a flush."""
    _before_the_answer(root, 'print("adding", element)')


def mend(root: Path) -> None:
    """Let the server sync before it answers."""
    _before_the_answer(root, "os.fsync(self._file)")
