#!/bin/sh
set -eu
if [ "$(id -u)" = 0 ]; then
    chown -R 999:999 /data
    exec setpriv --reuid 999 --regid 999 --clear-groups "$0" "$@"
fi
# A power loss can leave zeros at the end of the log, and Redis does not start with them.
if [ -e appendonlydir/appendonly.aof.manifest ]; then
    ln -sf "$(command -v redis-server)" /tmp/redis-check-aof
    echo y | /tmp/redis-check-aof --fix appendonlydir/appendonly.aof.manifest
fi
exec redis-server --protected-mode no --appendonly yes "$@"
