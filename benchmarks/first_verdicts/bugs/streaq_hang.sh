#!/bin/sh
# streaQ with its defaults: after a stall and a power loss of Redis, a worker takes no further task.
# Needs root, iproute2, redis-server, and a `python` with streaq. Fails if the bug is there.
# With REDIS_KWARGS='{"stream_timeout": 10}' the worker notices the loss.
set -eu
[ "${INSIDE:-}" ] || INSIDE=1 exec unshare --net --pid --fork --kill-child --mount-proc sh "$0"
mkdir -p /run/netns
mount -t tmpfs none /run/netns
mount -t tmpfs none /mnt
cd /mnt
cat >tasks.py <<'END'
import json, os, sys
from streaq import Worker

options = json.loads(os.environ.get("REDIS_KWARGS", "{}"))
worker = Worker("redis://10.9.0.2", redis_kwargs=options, idle_timeout=3)

@worker.task(name="touch")
async def touch(name):
    open(name, "w").close()

async def enqueue():
    async with worker:
        await touch.enqueue(sys.argv[1])
END
enqueue() { python -c 'import anyio, tasks; anyio.run(tasks.enqueue)' "$1"; }
is_done() { timeout "$2" sh -c "until [ -e $1 ]; do sleep 0.2; done"; }

switch_on() {
    ip netns add server
    ip link add cable address 02:00:00:00:00:01 type veth peer name cable address 02:00:00:00:00:02 netns server
    ip address add 10.9.0.1/24 dev cable
    ip link set cable up
    ip -n server address add 10.9.0.2/24 dev cable
    ip -n server link set cable up
    ip netns exec server redis-server --protected-mode no --appendonly yes --appendfsync always >>redis.log &
    server=$!
    until redis-cli -h 10.9.0.2 ping 2>/dev/null | grep -q PONG; do sleep 0.2; done
}

switch_on
# Like a supervisor, this starts a worker again that has noticed the loss and exits.
while :; do python -m streaq run tasks:worker || sleep 1; done &
enqueue before
is_done before 60

# Redis stalls, as on a slow disk. So each loop of the worker has sent a request, and waits.
kill -STOP "$server"
sleep 4

# The cable goes first, so the worker gets no FIN. The new machine knows no connection.
ip link delete cable
kill -9 "$server"
ip netns delete server
switch_on

enqueue after
is_done after 120 || { echo "the task has waited for 120 s" && exit 1; }
