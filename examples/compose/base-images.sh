#!/bin/sh
# Makes the images on which the examples build, from programs of this machine, without a registry.
# Needs Debian's etcd-server and redis-server. With arguments it makes one: NAME PROGRAM_OR_PATH...
# `stack` makes that of the example stack, from postgresql, python3-psycopg2 and python3-redis too.
set -eu

image_of() {
    name=$1
    shift
    content=$(echo "$@" | cksum)
    made=$(docker image inspect -f '{{.Comment}}' "$name" 2>/dev/null || true)
    [ "$made" != "$content" ] || return 0
    root=$(mktemp -d)
    trap 'rm -rf "$root"' EXIT
    for folder in bin sbin lib lib64; do
        mkdir -p "$root/usr/$folder"
        ln -s "usr/$folder" "$root/$folder"
    done
    mkdir -m 1777 "$root/tmp"
    files=$(for one; do PATH=/usr/bin:/usr/sbin:$PATH which "$one" || ls -d "$one"; done)
    libraries=$(find -L $files -type f \( -perm -1 -o -name '*.so' \) -exec ldd {} + 2>/dev/null |
        sed -n 's|^[^/]*\(/[^ ]*\) (0x.*|\1|p' | sort -u)
    tar -chf - --hard-dereference $files $libraries 2>/dev/null |
        tar -xf - -C "$root" --keep-directory-symlink
    chmod 755 "$root"
    tar -cf - -C "$root" --owner 0 --group 0 . | docker import -m "$content" - "$name" >/dev/null
    rm -rf "$root"
}

exec 9<"$0"
flock 9 # a second image would take the name of the first
if [ "$*" = stack ]; then
    pg=$(ls -d /usr/lib/postgresql/* | tail -1)
    python=$(/usr/bin/python3 -c 'import os, psycopg2, redis, async_timeout, packaging
for one in os, psycopg2, redis, async_timeout, packaging: print(os.path.dirname(one.__file__))')
    image_of reprise-example-stack python3 $python redis-server redis-cli redis-check-aof \
        sh chown grep locale mkdir rm sync /usr/share/zoneinfo/UTC "/usr/share/postgresql/${pg##*/}" \
        "$pg/bin/postgres" "$pg/bin/initdb" "$pg/bin/pg_isready" \
        "$pg/lib/plpgsql.so" "$pg/lib/dict_snowball.so"
elif [ $# -gt 0 ]; then
    image_of "$@"
else
    image_of reprise-example-etcd etcd
    image_of reprise-example-redis redis-server redis-cli sh setpriv cat chmod chown cut date env \
        getent grep hostname id ln ls mkdir mv rm sed seq sleep sort stat sync timeout touch tr wc
fi
