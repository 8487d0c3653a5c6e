#!/bin/sh
# jammdb 0.11.0: the meta page of a commit can be stored without the pages that it points to.
# This builds what a power loss in the only fsync of a commit can leave: the file as it was before,
# with the two meta pages as they are after. Fails if the bug is there.
. "$(dirname "$0")/setup.sh"
build jammdb
mkdir crashed
bin/load run . 1 >output
cp db crashed/db
bin/load run . 1 | grep begin >>output
dd if=db of=crashed/db bs=4096 count=2 conv=notrunc status=none
bin/load check crashed output
