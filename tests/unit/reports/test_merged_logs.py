"""The logs of the nodes on the page of a run, whatever their size and content."""

from __future__ import annotations

import tracemalloc
from pathlib import Path

import msgspec
import pytest
from system_runs import MS, crash, stored_run, write_logs

from reprise.cluster.worlds.log_times import MARKS_MAX, LogMarks, LogTimes
from reprise.harness.store import RunFolder
from reprise.reports.byte_text import line_text
from reprise.reports.findings import cards
from reprise.reports.loading import read_run
from reprise.reports.merged_logs import ROOM, PageLogs, logged_lines, merged_logs, with_time_of_line
from reprise.reports.page import render


def logs_of(run: RunFolder) -> PageLogs:
    data = read_run(run)
    return merged_logs(data.logs, cards(data.results.evidence, data.context), data.trace, {})


def lines_of(run: RunFolder) -> list[str]:
    return [row.text for row in logs_of(run).merged if row.kind == "line"]


def test_logs_are_merged_by_when_they_were_written(tmp_path: Path) -> None:
    """Their own timestamps do not count, and faults and the finding stand between the lines."""
    run = stored_run(tmp_path, events=crash(300, 310, "n1"))
    n1 = [(-5, b"23:59 starts\n"), (320, b"00:01 recovers\nand "), (321, b"serves\n")]
    write_logs(run, {"n1": n1, "n2": [(305, b"12:00 misses n1\n"), (600, b"later\n")]})

    rows = [(row.who, row.text) for row in logs_of(run).merged if "client" not in row.who]

    assert rows == [
        ("n1", "23:59 starts"),
        ("", "the run begins"),
        ("n1", "process killed"),
        ("n2", "12:00 misses n1"),
        ("n1", "started (start 2), after 10 ms down"),
        ("n1", "00:01 recovers"),
        ("n1", "and serves"),
        ("finding 1", "element 7 was added and then lost"),
        ("n2", "later"),
    ]


def test_a_log_without_newlines_is_cut_where_it_paused(tmp_path: Path) -> None:
    """Otherwise all of it would stand at the time of its first byte."""
    run = stored_run(tmp_path)
    write_logs(run, {"n1": [(0, b"one "), (1, b"two"), (400, b"three")]})

    assert lines_of(run) == ["one two", "three"]


@pytest.mark.parametrize("times", [None, b"{", b'{"size":99,"offsets":[0],"times_ns":[0]}'])
def test_a_log_without_fitting_times_is_shown_unmerged(tmp_path: Path, times: bytes | None) -> None:
    """Earlier releases stored no times; they may also be damaged, or those of a longer log."""
    run = stored_run(tmp_path)
    (run.node("n1") / "node.log").write_text("first\nsecond\n")
    if times:
        (run.node("n1") / "node.times").write_bytes(times)

    logs = logs_of(run)

    assert (logs.merged, [row.text for row in logs.unmerged["n1"]]) == ([], ["first", "second"])
    assert "second" in render(read_run(run))


def test_a_link_in_place_of_a_log_is_not_followed(tmp_path: Path) -> None:
    """The page of a run from somebody else must not take in a file of this machine."""
    run = stored_run(tmp_path)
    (tmp_path / "private").write_text("not for the page\n")
    (run.node("n1") / "node.log").symlink_to(tmp_path / "private")

    assert "not for the page" not in render(read_run(run))


@pytest.mark.parametrize(
    ("line", "text"),
    [
        (b"\x1b[31mred\x1b[0m \x1b]0;title\x07done\r\n", "red done"),
        (b"caf\xc3\xa9 \x00\x1b \xe2\x80\xae", r"café \x00\x1b \u202e"),
        (b"caf\xe9", r"caf\xe9"),
        (b"x" * 5000, "x" * 600 + "… (5,000 bytes)"),
    ],
)
def test_a_line_is_shown_as_plain_text(line: bytes, text: str) -> None:
    """Escapes of terminals go, and what is invisible or turns the text around is spelt out."""
    assert line_text(line) == text


@pytest.mark.slow
@pytest.mark.parametrize(
    "filler",
    [b"x" * 99 + b"\n", b"\n", b'"', bytes(range(256)), b'"' * 199 + b"\n"],
    ids=["lines", "empty lines", "no newline", "binary", "quotes"],
)
def test_of_a_huge_log_the_page_has_the_finding_and_both_ends(tmp_path, filler: bytes) -> None:
    """Neither the page nor the memory that making it needs grows with the log."""
    run = stored_run(tmp_path)
    block = filler * ((16 << 20) // len(filler)) + b"\n"
    parts = [b"first\n", block, b"just before\n", b"just after\n", block, b"last\n"]
    write_logs(run, {"n1": [*zip((0, 1, 509, 511, 600, 950), parts, strict=True)]})

    tracemalloc.start()
    logs = logs_of(run)
    peak = tracemalloc.get_traced_memory()[1]
    tracemalloc.stop()

    texts = [row.text for row in logs.merged]
    assert {"first", "just before", "just after", "last"} <= {*texts}
    assert any(text.startswith("left out: 16,") for text in texts)
    assert len(texts) < ROOM.lines + 50
    assert peak < 8 << 20
    assert len(render(read_run(run)).encode()) < 4 << 20


def test_a_finding_about_a_line_has_its_time_and_stands_below_it(tmp_path: Path) -> None:
    """Its checker knows only when the process has ended, and one write holds many more lines."""
    run = stored_run(tmp_path)
    many = b"fine\n" * 2 * ROOM.lines
    write_logs(run, {"n1": [(1, many), (40, many + b"\x1b[31mpanic:\x1b[0m now\n" + many)]})
    found, data = {"what": "n1 logged: panic: now", "time_ns": 900 * MS}, read_run(run)

    places = logged_lines([found], data.logs)
    [card] = cards([with_time_of_line(found, places)], data.context)

    texts = [row.text for row in merged_logs(data.logs, [card], data.trace, places).merged]
    assert (card.at_us, texts[texts.index("panic: now") + 1]) == (40_000, found["what"])


@pytest.mark.slow
def test_the_times_of_a_log_take_bounded_memory() -> None:
    """They become coarser, and still reach from its beginning to its end."""
    marks, count = LogMarks(), 2 * MARKS_MAX
    for number in range(count):
        marks.add(number, number * 50_000)

    times = msgspec.json.decode(marks.encoded(count, 0), type=LogTimes)

    assert MARKS_MAX // 4 < len(times.offsets) <= MARKS_MAX
    assert (times.offsets[0], times.offsets[-1] > count - 10) == (0, True)
