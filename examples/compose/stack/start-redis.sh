set -eu
# A crash can leave a damaged end of the log, or one that was never synced.
for log in /data/appendonlydir/*.incr.aof; do
    if [ -s "$log" ]; then
        echo y | redis-check-aof --fix "$log" >/dev/null
        sync "$log"
    fi
done
exec redis-server --dir /data --save '' --appendonly yes --appendfsync always --protected-mode no
