#!/bin/sh
# Begins as root, takes over the data folder, drops to a user, writes a configuration from variables
# and becomes the server. Redis keeps that file up to date, so it is written only once.
set -eu
if [ "$(id -u)" = 0 ]; then
    chown -R redis:redis .
    exec setpriv --reuid redis --regid redis --clear-groups "$0" "$@"
fi
if [ "$1" = sentinel ]; then
    [ -e sentinel.conf ] || cat >sentinel.conf <<END
sentinel monitor main $(getent hosts "$PRIMARY" | cut -d ' ' -f 1) 6379 2
sentinel down-after-milliseconds main 1000
sentinel failover-timeout main 2000
END
    exec redis-server sentinel.conf --sentinel
fi
[ -e redis.conf ] || cat >redis.conf <<END
protected-mode no
appendonly yes
appendfsync $SYNC
repl-diskless-sync-delay 0
# By default a replica waits 60 s for a dead primary, which is longer than a recovery may take.
repl-timeout 15
${PRIMARY:+replicaof $(getent hosts "$PRIMARY" | cut -d ' ' -f 1) 6379}
END
exec redis-server redis.conf
