#!/bin/sh
# Prints what a container sees at each start, and then serves unless it is a job.
see() { what=$1; shift; echo "sees $what:" $("$@" 2>&1) >/dev/stdout; }
owners() { stat -c '%n %u:%g %a' "$@"; }
variables() { env | grep -v ^ANTITHESIS | sort; }
addresses() { for name; do getent ahostsv4 "$name" || echo "no-$name"; done | cut -d ' ' -f 1 | sort -u | wc -l; }
resolved() { getent -s dns ahostsv4 "$1" | cut -d ' ' -f 1 | sort -u | wc -l; }
append() { echo start >>"$1" && cat "$1"; }

see arguments printf '<%s>' "$@"
see environment variables
see user id
echo 'sees its own log at process 1' >/proc/1/fd/1
see folder pwd
see mask umask
see host hostname
see volumes owners /data /data/seed /shared
see "the job's file" cat /shared/done
[ "$1" != job ] || { echo done >/shared/done; exit; }
see "addresses of its names" addresses db db-host db-alias "$CONTAINER"
see "the resolver's answer" resolved db-alias
see "an extra host" getent ahostsv4 elsewhere
for file in /data/seed /var/state/file /tmp/file /memory/file /dev/shm/file /host/file /fixed /etc/passwd; do
    see "$file" append $file
done
if [ "$(id -u)" = 0 ]; then
    see "a new file at the root" append /new
    see "a file among programs" append /usr/bin/new
    see "the dropped user" setpriv --reuid app --regid app --init-groups id
fi
exec redis-server --protected-mode no --appendonly yes --appendfsync always --dir /data
