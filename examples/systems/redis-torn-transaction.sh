#!/bin/sh -e
# Redis loses an acknowledged write at a clean restart, if an earlier crash has torn a transaction.
# The argument is the server: redis-server (the default) or valkey-server.
server=${1:-redis-server}
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT

ask() { redis-cli -s "$folder/socket" "$@"; }
start() {
    "$server" --port 0 --unixsocket "$folder/socket" --dir "$folder" --logfile log --save "" \
        --appendonly yes --appendfsync always &
    until [ "$(ask ping 2>/dev/null)" = PONG ]; do
        kill -0 $!
        sleep 0.1
    done
}
stop() {
    ask shutdown
    wait
}

start
printf 'multi\nset a 1\nset b 1\nexec\n' | ask >/dev/null
stop
# As if the power had failed while the second command was written.
truncate -s -20 "$folder"/appendonlydir/*.incr.aof

start
echo "set later 1: $(ask set later 1)"
stop

start
echo "exists later: $(ask exists later)"
stop
