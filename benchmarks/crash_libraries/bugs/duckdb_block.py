"""DuckDB 2.0.1: a checkpoint overwrites a block that the last checkpoint still needs.

It builds what a power loss in that write can leave: database and log as before the checkpoint, but
with the first 4,096 bytes of the block as after it. Needs only ``pip install duckdb``. Exits with 1
if the bug is there.
"""

import shutil
import sys
import tempfile
from contextlib import chdir
from pathlib import Path

import duckdb

BLOCK, PAGE = 12288, 4096

with tempfile.TemporaryDirectory() as folder, chdir(folder):
    db = duckdb.connect("db")
    db.execute("CREATE TABLE numbers (n INTEGER); CHECKPOINT; INSERT INTO numbers VALUES (1)")
    image = bytearray(Path("db").read_bytes())
    shutil.copy("db.wal", "crashed.wal")
    db.execute("CHECKPOINT")
    image[BLOCK : BLOCK + PAGE] = Path("db").read_bytes()[BLOCK : BLOCK + PAGE]
    Path("crashed").write_bytes(image)
    try:
        found: object = duckdb.connect("crashed").execute("FROM numbers").fetchall()
    except duckdb.Error as error:
        found = error
    print(f"DuckDB {duckdb.__version__}: expected [(1,)], found {found}")
    sys.exit(found != [(1,)])
