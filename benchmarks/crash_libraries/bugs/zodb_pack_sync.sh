#!/bin/sh
# ZODB 6.4: a power loss on real ext4 after a pack leaves an empty database.
# Needs pip install ZODB. Fails if the bug is there.
. "$(dirname "$0")/setup.sh"
mount_ext4
python3 - <<'END'
import ZODB
db = ZODB.DB("disk/Data.fs")
for number in (1, 2):
    with db.transaction() as connection:
        connection.root.number = number
db.pack()
db.close()
END
sync disk # commits the journal, as ext4 does every five seconds
cut_power
restore_power
ls -l disk
python3 -c 'import ZODB; assert ZODB.DB("disk/Data.fs").open().root() == {"number": 2}'
