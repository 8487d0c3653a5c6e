"""ZODB 6.4: after a kill between the two renames of a pack, the database opens empty.

Needs only ``pip install ZODB``. Exits with 1 if the bug is there.
"""

import os
import signal
import sys
import tempfile
from contextlib import chdir
from pathlib import Path

import ZODB


def die_before_the_second_rename(event: str, arguments: tuple[object, ...]) -> None:
    """Kill this process when ``Data.fs.pack`` is about to be renamed."""
    if event == "os.rename" and str(arguments[0]).endswith(".pack"):
        os.kill(os.getpid(), signal.SIGKILL)


with tempfile.TemporaryDirectory() as folder, chdir(folder):
    if not os.fork():
        db = ZODB.DB("Data.fs")
        for number in (1, 2):
            with db.transaction() as connection:
                connection.root.number = number
        sys.addaudithook(die_before_the_second_rename)
        db.pack()
        os._exit(0)
    os.wait()
    print("files after the kill:", *sorted(Path().iterdir()))
    found = dict(ZODB.DB("Data.fs").open().root())
    print("expected {'number': 2}, found", found)
    sys.exit(found != {"number": 2})
