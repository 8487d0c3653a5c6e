#!/bin/sh
# Minion on PostgreSQL 15: after a crash of the database, a new worker gets the id of a dead one,
# whose job then stays active. Needs postgresql, libminion-perl and libmojo-pg-perl, and a user other
# than root. Fails if the bug is there.
# With FIX=1 the sequence of ids survives the crash.
set -eu
PATH=$PATH:$(ls -d /usr/lib/postgresql/*/bin | tail -n 1)
folder=$(mktemp -d)
trap 'pg_ctl -D "$folder/pg" stop -s -m immediate; rm -rf "$folder"' EXIT
cd "$folder"
start() { pg_ctl -D pg start -s -l pg.log -o "-h '' -k $folder"; }
minion() {
    PGHOST=$folder perl -MMinion -E '
        my $minion = Minion->new(Pg => "postgresql:///postgres")->missing_after(2);
        $minion->add_task(bill => sub {});'"$1"
}

initdb -D pg -A trust --no-sync >/dev/null
start
minion '$minion->enqueue(bill => [], {attempts => 10})'
[ -z "${FIX:-}" ] || psql -q -h "$folder" postgres -c 'ALTER SEQUENCE minion_workers_id_seq SET LOGGED'

# A worker takes the job and dies, as it does at an error of its database.
minion 'say "worker ", $minion->worker->register->dequeue(0)->info->{worker}, " has the job"'
pg_ctl -D pg stop -s -m immediate
start

minion '
    my $worker = $minion->worker;
    for (1 .. 6) { $worker->register; $minion->repair; sleep 1 }
    my $state = $minion->job(1)->info->{state};
    say "after three times missing_after, worker ", $worker->id, " is alive and the job is $state";
    exit($state eq "active")'
