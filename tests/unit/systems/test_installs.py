"""The ledgers of disks tell an install of a snapshot from a catch-up by the log."""

import pytest

from reprise.cluster.ledger import LedgerRecord
from reprise.cluster.worlds.disks.file_kinds import kind_of_path
from reprise.nemesis.episodes.installs import PeerRecords, has_skipped_the_log

ENTRY_BYTES = 100


def appended(first, count, *, batch=1, path="wal-1", overhead=0):
    """Return the records of so many entries, with one sync for each batch."""
    records, size = [], batch * ENTRY_BYTES + overhead
    for number in range(count // batch):
        offset = first * (ENTRY_BYTES + overhead) + number * size
        records += [LedgerRecord(0, "write", path, 1, offset, size), LedgerRecord(0, "fsync", path)]
    return records


def new_file(path, size):
    return [LedgerRecord(0, "create", path, 2), LedgerRecord(0, "write", path, 2, 0, size)]


SNAPSHOT = new_file("snapshot.new", 5000)
PEERS = [PeerRecords(appended(0, 200, overhead=40), appended(200, 20, overhead=40))] * 2


@pytest.mark.parametrize(
    ("own", "is_install"),
    [
        pytest.param([*SNAPSHOT, *appended(0, 20)], True, id="a snapshot in place of the entries"),
        pytest.param(appended(0, 220), False, id="entry by entry"),
        pytest.param(
            [*appended(0, 200, batch=200), *SNAPSHOT, *appended(200, 20)],
            False,
            id="one batch, and then a snapshot of its own",
        ),
        pytest.param(SNAPSHOT, False, id="it has not gone on"),
        pytest.param([*new_file("vote", 30), *appended(0, 20)], False, id="it voted, and lags"),
        pytest.param(
            [*new_file("wal-2", 5000), *appended(0, 20)], False, id="it began a segment, and lags"
        ),
    ],
)
def test_only_a_new_file_in_place_of_the_missed_entries_is_an_install(own, is_install):
    """The operations of an install are those of any snapshot."""
    assert has_skipped_the_log(own, PEERS) is is_install


def test_peers_that_hardly_sync_show_no_log():
    """A log that is written through memory leaves no records."""
    peers = [PeerRecords(appended(0, 3), [])] * 2

    assert not has_skipped_the_log([*SNAPSHOT, *appended(0, 1)], peers)


def test_pages_that_are_written_again_are_no_missed_entries():
    """A database as the log rewrites its pages for each entry, and once for a batch."""
    page = appended(0, 40, batch=40)

    assert not has_skipped_the_log([*page, *SNAPSHOT, *page], [PeerRecords(page * 200, page)] * 2)


@pytest.mark.parametrize(
    ("path", "kind"),
    [
        ("snapshot.200000172.tmp", "snapshot.*.tmp"),
        ("snapshot.2000001fe.tmp", "snapshot.*.tmp"),
        ("log_1000000bc", "log_*"),
        ("facade.db", "facade.db"),
    ],
)
def test_files_that_are_numbered_in_hexadecimal_are_of_one_kind(path, kind):
    """Otherwise a log would fall into many kinds, and an entry would wait for the wrong name."""
    assert kind_of_path(path) == kind
