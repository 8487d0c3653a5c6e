"""Accepted refusals to start, their repairs, and applications whose dependency is away."""

import shutil
import subprocess
import sys
from pathlib import Path

import pytest

import reprise
from reprise.commands.cli.output import print_summary
from reprise.harness.run_result import Summary

pytestmark = [pytest.mark.slow, pytest.mark.real]

PROGRAMS = Path(__file__).parents[1] / "support" / "programs"
TORN = "errors: no-unexpected-failure (cannot start: torn record at byte N of the log)"
TEAR = ["sleep 100", "arm-disk n1 power during write log 1", "await-crash", "restore n1"]
APPLICATION = """
[system]
command = ["redis-server", "--protected-mode", "no"]
protocol = "redis"

[services]
db = "{database}"
worker.command = ["sh", "-c", '''{script}''']
"""
LOCKER = """
import pymysql, sys, time
cursor = pymysql.connect(host=sys.argv[1], user="root", ssl_disabled=True).cursor()
cursor.execute("select get_lock('jobs', 4)")
assert cursor.fetchone() == (1,)
print("locked")
time.sleep(600)
"""
ASKER = """
import logging, socket, sys, threading, time, traceback

def work():
    while True:
        try:
            socket.create_connection((sys.argv[1], 6379), 1).close()
        except OSError as error:
            return error
        time.sleep(0.1)

"""
SURVIVES = """
try:
    open("settings.ini")
except OSError:
    traceback.print_exc()
sys.exit(str(work()))
"""
CRASHES = """
threading.Thread(target=lambda: logging.error("no heartbeat: %s", work())).start()
raise RuntimeError("no price")
"""
WORKS = "while timeout 0.3 redis-cli -h {db-1} set key $(printf %0600d 1); do sleep 0.1; done"


def episode(system, steps):
    """The arguments of a short simulated run with these steps."""
    return {
        "system": str(system),
        "store": system.parent / "store",
        "world": "sim",
        "seed": 1,
        "concurrency": 2,
        "rate": 40.0,
        "time_limit_s": 0.5,
        "options": {"recovery_timeout_s": 2, "failover_timeout_s": 1, "final_timeout_s": 1},
        "faults": [
            {"f": "episode", "when": {"kind": "at", "time_s": 0.1}, "value": {"steps": steps}}
        ],
    }


@pytest.fixture
def tally(tmp_path):
    """A server that refuses a torn log."""
    shutil.copytree(PROGRAMS, tmp_path, dirs_exist_ok=True)
    (tmp_path / "bugs.h").write_text("#define TORN\n")
    (tmp_path / "build").mkdir()
    subprocess.run(["cc", "-o", "build/tally", "tally.c"], cwd=tmp_path, check=True)
    return tmp_path / "tally.py"


@pytest.mark.long("runs")
def test_a_repaired_run_passes_and_replays_without_its_file(tally):
    """A crash that is armed during the repair strikes the program afterwards."""
    known = tally.with_name("known.txt")
    steps = [*TEAR[:-1], "arm-disk n1 kill before fsync log 1", "restore n1", "await-crash"]

    result = reprise.run("set", accept=known, accept_all=True, **episode(tally, steps))

    assert result.valid is True
    assert (result.facts["nodes_repaired"], result.facts["kills"]) == (1, 1)
    assert known.read_text().splitlines()[1:] == [TORN]
    assert '"*"' not in (result.folder / "scenario.toml").read_text()
    known.unlink()
    assert reprise.replay(result).data["identical"]


@pytest.mark.long("runs")
def test_a_repair_that_discards_acknowledged_data_is_found(tally):
    """The refusal is accepted, and the loss behind it fails the search."""
    known = tally.with_name("known.txt")
    known.write_text(TORN)
    tally.with_name("cut_log.py").write_text("import sys; open(sys.argv[1], 'w')")

    found = reprise.search("set", seeds=1, jobs=1, accept=known, **episode(tally, TEAR)).data

    assert found["valid"] is False
    assert [cause["entries"] for cause in found["accepted"]] == [[TORN]]
    assert [cause["entries"] for cause in found["causes"]] == [
        ["set: acknowledged-survives (lost); after: a power loss, a repair"]
    ]


@pytest.mark.long("runs")
def test_a_refusal_that_its_repair_does_not_cure_fails_the_search(tally):
    """If that is accepted too, the search is unknown, since no data is read back."""
    known = tally.with_name("known.txt")
    known.write_text(TORN)
    tally.with_name("cut_log.py").write_text("")

    found = reprise.search("set", seeds=1, jobs=1, accept=known, **episode(tally, TEAR)).data

    uncured = TORN.replace("errors: no-unexpected-failure", "rejoin: repair-cures")
    assert [cause["entries"] for cause in found["causes"]] == [[uncured]]
    assert found["valid"] is False

    known.write_text(f"{TORN}\n{uncured}")
    found = reprise.search("set", seeds=1, jobs=1, accept=known, **episode(tally, TEAR)).data

    assert found["valid"] == "unknown"
    assert "repair did not help" in found["evidence"][0]["what"]


def application(folder, script, steps, database="redis"):
    system = folder / "app.toml"
    system.write_text(APPLICATION.format(script=script, database=database))
    return reprise.run("set", **episode(system, steps))


@pytest.mark.long("runs")
@pytest.mark.parametrize("database", ["redis", "valkey"])
def test_a_dependency_is_repaired_unasked_while_its_worker_exits(database, require, tmp_path):
    """The worker has no port, and panics whenever its database is away."""
    require(database, "is the dependency")
    steps = ["arm-disk db-1 power during write *.incr.aof 1", "await-crash"]
    steps += ["sleep 400", "restore db-1"]

    result = application(tmp_path, f"{WORKS}; echo panic: no database; exit 1", steps, database)

    assert result.valid is True
    assert result.facts["nodes_repaired"] == 1
    assert result.facts["exits_during_outages"] > 0
    assert ["redis-check-aof" in cause["known"] for cause in result.data["accepted"]] == [True]


@pytest.mark.long("runs")
@pytest.mark.parametrize(
    "script",
    [
        f"test -e ran && exit 1; touch ran; {WORKS}",
        f"{WORKS}; kill -SEGV $$",
        f"{WORKS}; echo panic: order 17 has no price; exit 2",
        f"{WORKS}; echo 'malloc(): corrupted top size'; kill -ABRT $$",
    ],
)
def test_an_outage_excuses_no_other_exit(script, tmp_path):
    """One worker never starts again, and the others have bugs of their own."""
    result = application(tmp_path, script, ["kill db-1", "sleep 300", "restore db-1"])

    assert result.valid is False
    assert (result.findings[0]["checker"], result.findings[0]["node"]) == ("errors", "worker-1")


@pytest.mark.long("runs")
@pytest.mark.parametrize(
    ("end", "messages"),
    [(SURVIVES, set()), (CRASHES, {"RuntimeError: no price"})],
    ids=["survived", "crashed"],
)
def test_the_script_of_a_worker_tells_whether_a_traceback_has_ended_it(end, messages, tmp_path):
    """Both logs have a traceback from the top of the script, and then a refused connection."""
    worker = tmp_path / "worker.py"
    worker.write_text(ASKER + end)
    steps = ["sleep 1000", "kill db-1", "sleep 2000", "restore db-1"]

    result = application(tmp_path, f"{sys.executable} {worker} {{db-1}}", steps)

    assert result.valid is (not messages)
    assert {finding["message"] for finding in result.findings} == messages
    assert (result.facts.get("exits_during_outages", 0) > 1) is (not messages)


def outlives_an_outage(tmp_path, delay_s, last_words):
    """Run a worker that exits so long after its database is back."""
    waits = "until redis-cli -h {db-1} ping; do sleep 0.1; done 2>/dev/null"
    script = f"{WORKS} 2>/dev/null; {waits}; sleep {delay_s}; echo {last_words}; exit 1"
    return application(tmp_path, script, ["kill db-1", "sleep 300", "restore db-1", "sleep 9500"])


@pytest.mark.long("runs")
def test_a_pass_shows_the_message_of_each_allowed_exit(tmp_path, capsys):
    """The worker takes half a second to sign off."""
    result = outlives_an_outage(tmp_path, 0.5, "stopped with 17 jobs left")
    print_summary(Summary.of_run(result.run_result))

    assert result.valid is True
    assert "1 of worker: stopped with N jobs left" in capsys.readouterr().out


@pytest.mark.long("runs")
@pytest.mark.parametrize(
    ("last_words", "valid"), [("the ledger is wrong", False), ("lost the connection", True)]
)
def test_an_exit_long_after_an_outage_must_tell_of_that(tmp_path, last_words, valid):
    """The system has served for seconds, but an idle connection may still be a dead one."""
    result = outlives_an_outage(tmp_path, 8, last_words)

    assert result.valid is valid
    assert [found["message"] for found in result.findings] == ([] if valid else [last_words])


@pytest.mark.long("runs")
def test_a_worker_that_starts_slowly_crashes_at_each_of_its_messages(tmp_path):
    """Its start takes longer than the wait for a message."""
    sends = "for key in aa bb cc; do redis-cli -h {db-1} get $key; done"
    steps = ["sleep 3500", "watch-messages worker-1", "crash-at-other-messages worker-1 kill 1"]

    result = application(tmp_path, f"sleep 3.5; while :; do {sends}; sleep 0.1; done", steps)

    assert result.facts["episodes"]["crashes at messages"] == 3


@pytest.mark.long("runs")
def test_a_worker_may_exit_when_its_database_loses_a_process(require, tmp_path):
    """PostgreSQL then ends all its connections."""
    require("postgresql", "is the dependency")
    script = "psql -h {db-1} -U postgres template1 -c 'select pg_sleep(600)'"
    steps = ["sleep 1000", "kill-process db-1 0", "sleep 2000"]

    result = application(tmp_path, script, steps, "postgresql")

    assert result.valid is True
    assert result.facts["exits_during_outages"] > 0


@pytest.mark.long("systems")
@pytest.mark.parametrize("world", ["sim", "local"])
@pytest.mark.parametrize("database", ["mariadb", "mysql"])
def test_a_dependency_frees_the_locks_of_a_client_without_power(database, world, require, tmp_path):
    """The worker exits unless it gets the lock that it had before its power loss."""
    require(database, "is the dependency")
    worker, system = tmp_path / "worker.py", tmp_path / "app.toml"
    worker.write_text(LOCKER)
    script = f"{sys.executable} {worker} {{db-1}}"
    system.write_text(APPLICATION.format(script=script, database=database))
    steps = ["sleep 3000", "power worker-1", "restore worker-1", "sleep 6000"]
    arguments = {**episode(system, steps), "world": world}
    del arguments["options"]["recovery_timeout_s"]  # the disk control restarts the database

    result = reprise.run("set", **arguments)

    assert result.valid is True
    assert (result.folder / "nodes/worker-1/node.log").read_text().startswith("locked\nlocked")


@pytest.mark.long("runs")
def test_a_machine_that_cannot_destroy_sockets_runs_a_system_and_says_so(tmp_path, monkeypatch):
    """On such a kernel ``ss --kill`` succeeds, and does nothing."""
    (tmp_path / "ss").symlink_to(shutil.which("true"))
    monkeypatch.setenv("PATH", str(tmp_path), prepend=":")
    system = tmp_path / "app.toml"
    system.write_text(APPLICATION.format(script=WORKS, database="redis"))
    command = [Path(__file__).parents[2] / "reprise", "run", "set", "--system", system]
    command += ["--world=local", "--nemesis=power", "--time-limit=2", "-o", "interval_s=0.5"]
    command.append("--verbose")  # Redis may lose writes here, and a failure is cut short

    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)

    assert done.stdout.count("limit:     power losses are not silent") == 1, done
