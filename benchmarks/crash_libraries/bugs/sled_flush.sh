#!/bin/sh
# sled 0.34.7: a power loss on real ext4 takes writes that were flushed. Fails if the bug is there.
# The database is new, so it appends. To lose overwrites takes a disk with a volatile cache.
. "$(dirname "$0")/setup.sh"
build sled
mount_ext4
# It is killed at its twelfth line, when five batches have been flushed and reported.
strace -o /dev/null -P "$top/output" -e inject=write:signal=KILL:when=12 \
    bin/load run disk 6 >output || cat output
cut_power
restore_power
ls -l disk/db
bin/load check disk output
