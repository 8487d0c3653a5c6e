#!/bin/sh
# sled 0.34.7: after a kill while it opens, the database never opens again.
# strace kills it at its first write, which is that of the snapshot. Fails if the bug is there.
. "$(dirname "$0")/setup.sh"
build sled
bin/load run . 3 >output
strace -o /dev/null -e inject=write:signal=KILL bin/load run . 0 || ls db
bin/load check . output
