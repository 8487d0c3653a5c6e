"""On logs of real programs, one failure gives one message, and different ones give different ones.

``node_logs.tar.gz`` has ``FAILURE/SEED.log``: the output of one start of a single node, without the
middle of long reports. Each comes from ``reprise run register`` with a kill, after which a launcher
damaged a file at a place drawn from the seed. Redis also crashed by ``DEBUG ASSERT``, ``PANIC`` and
``SEGFAULT``, and ``rust-thread`` panics under load.

The programs are Redis 7.0, PostgreSQL 15, etcd 3.4, ZooKeeper 3.8, MariaDB 10.11, Kvrocks 2.14,
MongoDB, the Python server of ``reprise new system``, and one like it in Rust 1.95, with backtraces
for odd seeds. The rules were adjusted to these logs, so this guards them and measures nothing.
"""

import io
import tarfile
from collections import defaultdict
from pathlib import Path

import pytest

from reprise.cluster.error_line import error_line_of, without_particulars
from reprise.cluster.systems.redis import Redis
from reprise.cluster.systems.system import System
from reprise.cluster.trace import Logged
from reprise.cluster.worlds.system.log_search import find_matches
from reprise.harness.checkers.checker import Run
from reprise.harness.checkers.run.logged_errors import LoggedErrors

ERRORS = {
    "etcd-db": "cannot open database at db (invalid database)",
    "etcd-empty-wal": "cannot use none as id",
    "etcd-json": "failed to open database: invalid database",
    "etcd-short-db": "fatal error: fault",
    "etcd-tiny-db": "file size too small",
    "etcd-wal": "walpb: crc mismatch",
    "kvrocks-current": "CURRENT file does not end with newline",
    "kvrocks-manifest": "checksum mismatch",
    "mariadb-data": "is of a different size",
    "mariadb-log": "Invalid log header checksum",
    "mongodb-catalog": "Failed to open WiredTiger cursor",
    "postgresql-control": "incorrect checksum in control file",
    "postgresql-version": "database files are incompatible with server",
    "postgresql-wal": "could not locate a valid checkpoint record",
    "postgresql-xact": "could not access status of transaction N",
    "python-json": "JSONDecodeError: Extra data",
    "python-row": "ValueError: not enough values to unpack",
    "redis-assert": "debug.c 'N == N' is not true",
    "redis-manifest": "Invalid AOF manifest file format",
    "redis-panic": "DEBUG PANIC called",
    "redis-segfault": "crashed by signal",
    "redis-short-rdb": "Unexpected EOF reading RDB file",
    "redis-zeros": "Bad file format reading the append only file",
    "rust-assert": "assertion `left == right` failed",
    "rust-index": "index out of bounds",
    "rust-thread": "segment of N bytes is full",
    "rust-utf8": "FromUtf8Error",
    "zookeeper-log": "has invalid magic number",
    "zookeeper-myid": "serverid N is not a number",
    "zookeeper-snapshot": "No snapshot found, but there are log entries",
}
"""Failure -> words that its message has, and that of no other."""


@pytest.fixture(scope="module")
def logs():
    found = defaultdict(list)
    with tarfile.open(Path(__file__).with_name("node_logs.tar.gz")) as archive:
        for member in filter(tarfile.TarInfo.isfile, archive):
            found[Path(member.name).parent.name].append(archive.extractfile(member).read())
    assert found.keys() == ERRORS.keys()
    return found


def message_of(log):
    return without_particulars(error_line_of(log.decode()), ["n1"])


@pytest.mark.parametrize("failure", ERRORS)
def test_all_seeds_of_a_failure_give_one_message_of_its_own(logs, failure):
    """That is the error, whatever follows it."""
    [message] = {message_of(log) for log in logs[failure]}

    assert [name for name, words in ERRORS.items() if words in message] == [failure]
    assert without_particulars(message) == message


@pytest.mark.parametrize("failure", ["redis-assert", "redis-panic", "etcd-json", "rust-thread"])
def test_the_lines_of_one_crash_are_one_cause_even_without_an_exit(logs, failure):
    """A banner, a panic that is printed twice and a poisoned lock tell nothing new."""
    patterns = (Redis if failure.startswith("redis") else System).log_errors
    for log in logs[failure]:
        trace = [
            Logged(at_ns=1, node="n1", incarnation=1, line=line, error=error)
            for line, error, _ in find_matches(io.BytesIO(log), len(log), patterns)
        ]
        run = Run(nodes=["n1"], history=[], trace=trace, options={}, final_state={})

        assert {finding["message"] for finding in LoggedErrors().check(run).evidence} == {
            message_of(log)
        }
