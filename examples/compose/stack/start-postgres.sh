set -eu
PATH=$PATH:$(echo /usr/lib/postgresql/*/bin)
export PGDATA=/data/pg
if [ ! -s $PGDATA/PG_VERSION ]; then
    initdb -U postgres --auth trust --wal-segsize 1
    echo 'host all all all trust' >>$PGDATA/pg_hba.conf
    echo 'create table invoices (key text primary key, order_id bigint)' | postgres --single postgres
fi
# PostgreSQL refuses to start with a lock file that a crash has left empty.
rm -f $PGDATA/postmaster.pid
exec postgres -h 0.0.0.0 -k '' -c jit=off -c shared_buffers=16MB
