"""UnQLite (unqlite 1.2.0): a journal that lacks its last page makes the database unusable.

It builds what a power loss in the first fsync of a commit can leave: the database is untouched, and
of the journal only the first page is stored. Needs only ``pip install unqlite``. Exits with 1 if
the bug is there.
"""

import os
import shutil
import sys
import tempfile
from contextlib import chdir

from unqlite import UnQLite, UnQLiteError

with tempfile.TemporaryDirectory() as folder, chdir(folder):
    db = UnQLite("db")
    db["key"] = "committed"
    db.commit()
    shutil.copy("db", "crashed")
    db["key"] = "in flight"
    os.link("db_unqlite_journal", "crashed_unqlite_journal")  # the commit removes its own name
    db.commit()
    os.truncate("crashed_unqlite_journal", 4096)
    for attempt in ("first", "second"):
        with UnQLite("crashed") as db:
            try:
                found = db["key"]
            except UnQLiteError as error:
                found = error
        print(f"{attempt} start: expected b'committed', found {found!r}")
    sys.exit(found != b"committed")
