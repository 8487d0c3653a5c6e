#!/bin/sh
# LadybugDB 0.22.0: a power loss on real ext4 in a checkpoint destroys what was committed.
# strace kills it at its first sync of the data file. Needs pip install ladybug.
# Fails if the bug is there.
. "$(dirname "$0")/setup.sh"
mount_ext4
cat >query.py <<'END'
import sys, ladybug
connection = ladybug.Connection(ladybug.Database("disk/db", throw_on_wal_replay_failure=False))
for query in sys.argv[1:]:
    print(connection.execute(query).get_all(), flush=True)
END
python3 query.py 'CREATE NODE TABLE kv (k STRING PRIMARY KEY)'
sync -f disk
strace -f -o /dev/null -P "$top/disk/db" -e inject=fsync,fdatasync:signal=KILL \
    python3 query.py 'CREATE (row:kv {k: "committed"}) RETURN row.k' CHECKPOINT || ls disk
cut_power
restore_power
python3 query.py 'MATCH (row:kv) RETURN row.k' >found
cat found
grep -q committed found
