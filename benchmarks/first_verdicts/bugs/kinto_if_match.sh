#!/bin/sh
# Kinto on PostgreSQL: several requests with the same If-Match all succeed, so updates are lost.
# Needs postgresql, curl, kinto[postgresql] and gunicorn. Fails if the bug is there.
set -eu
PATH=$PATH:$(ls -d /usr/lib/postgresql/*/bin | tail -n 1)
ini=$(realpath "$(dirname "$0")/../kinto/kinto.ini")
as=$([ "$(id -u)" != 0 ] || echo runuser -u nobody --) # PostgreSQL refuses root
folder=$($as mktemp -d)
server=
trap '[ -z "$server" ] || kill "$server"; $as pg_ctl -D "$folder/pg" stop -s -m immediate; rm -rf "$folder"' EXIT
cd "$folder"
$as initdb -D pg -U postgres -A trust -E UTF8 --no-sync >/dev/null
$as pg_ctl -D pg start -s -l pg.log -o "-h '' -k $folder"
database="postgresql://postgres@/postgres?host=$folder"
export KINTO_STORAGE_URL="$database" KINTO_CACHE_URL="$database" KINTO_PERMISSION_URL="$database"
kinto migrate --ini "$ini" 2>kinto.log
gunicorn --paste "$ini" --bind unix:http --workers 3 --no-control-socket 2>>kinto.log &
server=$!

put() {
    path=$1 data=$2 && shift 2
    curl -s --unix-socket http -X PUT "http://kinto/v1/$path" --json "{\"data\": $data}" "$@"
}
until put accounts/admin '{"password": "throwaway"}' -f -o /dev/null; do sleep 1; done
record=buckets/default/collections/keys/records/one
for round in $(seq 50); do
    etag=$(put $record '{}' -u admin:throwaway -o /dev/null -w '%header{etag}')
    succeeded=$(for client in 1 2 3; do
        put $record "{\"by\": $client}" -u admin:throwaway -H "If-Match: $etag" \
            -o /dev/null -w '%{http_code}\n' &
    done | grep -c 200)
    [ "$succeeded" = 1 ] || { echo "round $round: $succeeded requests replaced $etag" && exit 1; }
done
