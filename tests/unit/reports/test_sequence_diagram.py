"""The diagram of messages and disk calls around a finding."""

from __future__ import annotations

import re
import zlib
from collections.abc import Sequence
from pathlib import Path

import pytest
from system_runs import MS, NODES, crash, stored_run, write_activity

from reprise.cluster.worlds.activity import ACTIVITY, ActivityRecord, DiskCall, MessageRecord
from reprise.reports.byte_text import data_text
from reprise.reports.findings import cards
from reprise.reports.loading import read_run
from reprise.reports.page import render
from reprise.reports.sequence_diagram import Diagram, diagram
from reprise.reports.sequence_records import RECORDS_MAX


def diagram_of(path: Path, records: Sequence[ActivityRecord], **limit: int) -> Diagram:
    """The add is open from 100 to 110 ms, n1 loses its power at 300, and the finding is at 510."""
    run = stored_run(path, events=crash(300, 310, "n1", "power"), world="sim")
    write_activity(run, records, **limit)
    data = read_run(run)
    return diagram(cards(data.results.evidence, data.context)[0], data.activity, NODES)


def call(ms: int, operation: str, path: str = "log", source: str = "") -> DiskCall:
    return DiskCall(ms * MS, "n1", operation, path, 0, 4, source)


def test_messages_and_disk_calls_stand_between_the_lines_of_the_finding(tmp_path: Path) -> None:
    """Clients are drawn only during its operations, and nothing after it."""
    records = [
        MessageRecord(101 * MS, "clients", "n1", 7000, 5, b"add 7", MS),
        call(103, "write"),
        call(104, "sync_begins"),
        call(106, "fsync"),
        MessageRecord(107 * MS, "n1", "n2", 7001, 6, b"copy 7"),
        MessageRecord(150 * MS, "clients", "n2", 7000, 5, b"add 8", MS),
        call(600, "write"),
    ]

    rows = diagram_of(tmp_path, records).rows

    assert [(row.text, row.data, row.warning) for row in rows if not row.of_card] == [
        ("clients → n1, 5 bytes, takes 1 ms", "add 7", ""),
        ("n1 writes 4 bytes to log at 0", "", ""),
        ("n1 syncs log, takes 2 ms", "", ""),
        ("n1 → n2:7001, 6 bytes", "copy 7", "never arrives"),
        ("element 7 was added and then lost", "", ""),
    ]
    assert [row.kind for row in rows[:6]] == ["invoke", "message", "write", "sync", "lost", "ok"]
    assert "n1: power lost" in [row.text for row in rows]


@pytest.mark.parametrize(
    ("calls", "warned"),
    [
        ([call(103, "write")], True),
        ([call(103, "write"), call(104, "sync_begins"), call(105, "fsync")], False),
        ([call(102, "sync_begins"), call(103, "write"), call(105, "fsync")], True),
        ([call(103, "write"), call(104, "sync_begins")], True),
        (
            [
                *(call(103, "write"), call(104, "fsync_failed")),
                *(call(105, "sync_begins"), call(106, "fsync")),
            ],
            True,
        ),
        (
            [call(103, "write"), call(104, "sync_begins", "other"), call(105, "fsync", "other")],
            True,
        ),
        ([call(103, "write"), call(104, "settled", "")], False),
        ([call(103, "write"), call(104, "unlink")], False),
        (
            [
                *(call(103, "write", "new"), call(104, "rename", source="new")),
                *(call(105, "sync_begins"), call(106, "fsync")),
            ],
            False,
        ),
    ],
)
def test_a_write_is_marked_if_no_sync_covered_it_before_the_power_loss(
    tmp_path: Path, calls: list[DiskCall], warned: bool
) -> None:
    """A sync covers what was written to its file before it began, once it has ended."""
    rows = diagram_of(tmp_path, [*calls, call(300, "power_loss", "")]).rows

    [warning] = [row.warning for row in rows if row.kind == "write"]
    assert warning == ("not synced before the power loss at 0.300 s" if warned else "")


@pytest.mark.slow
def test_of_many_records_few_are_drawn_and_the_rest_is_counted(tmp_path: Path) -> None:
    """The one message that names the element is among those that are drawn."""
    times_ns = range(101 * MS, 501 * MS, 40_000)
    records = [MessageRecord(at_ns, "n1", "n2", 7001, 4, b"ping", MS) for at_ns in times_ns]
    records[1000].data = b"copy 7"

    rows = diagram_of(tmp_path, records).rows

    drawn = [row.data for row in rows if row.kind == "message"]
    counts = [re.match(r"left out: ([\d,]+) message", row.text) for row in rows]
    assert len(drawn) <= RECORDS_MAX
    assert "copy 7" in drawn
    assert len(drawn) + sum(int(count[1].replace(",", "")) for count in counts if count) == len(
        records
    )


@pytest.mark.slow
def test_a_long_run_keeps_its_newest_records_and_the_diagram_says_so(tmp_path: Path) -> None:
    """The file stays within its limit."""
    times_ns = range(101 * MS, 501 * MS, 40_000)
    records = [MessageRecord(at_ns, "n1", "n2", 7001, 4, b"ping", MS) for at_ns in times_ns]

    found = diagram_of(tmp_path, records, stored_bytes_max=20_000)

    assert (tmp_path / ACTIVITY).stat().st_size < 20_200
    assert "too long to keep what happened before 0." in found.note
    assert max(row.at_us for row in found.rows if row.kind == "message") == times_ns[-1] // 1000


def test_a_damaged_recording_costs_only_the_diagram(tmp_path: Path) -> None:
    """The rest of the page does not need it."""
    run = stored_run(tmp_path, world="sim")
    (tmp_path / ACTIVITY).write_bytes(b"\xc1")

    page = render(read_run(run))

    assert ("What led to it" in page, 'id="sequence"' in page) == (True, False)


@pytest.mark.parametrize(
    ("data", "text"),
    [
        (b"*2\r\n$3\r\nGET\r\n\x00\x01k", "*2 $3 GET ·k"),
        (bytes(30) + b"x\x01table\x02", "table"),
        (b"\0\0\0\x20" + zlib.compress(b'{"password": "swordfish"}'), "compressed"),
    ],
)
def test_what_can_be_read_of_data_is_shown(data: bytes, text: str) -> None:
    """Text as it is, and the words of binary data. No mask has seen into compressed data."""
    assert data_text(data, len(data)) == text
