"""Processes that invoke again after ``info`` get a new number."""

from __future__ import annotations

import io
from pathlib import Path

import pytest

from reprise.harness.formats import edn_scanned, jepsen_edn
from reprise.harness.formats.reused_processes import PROCESS_OFFSET, renumber_processes
from reprise.harness.formats.source import HistorySource
from reprise.harness.history.journal import HistoryDamaged
from reprise.harness.history.operation import Operation


def source_of(text: str = "") -> HistorySource:
    """A file of `text`."""
    return HistorySource(io.BytesIO(text.encode()), Path("h"))


def lived(*events: tuple[int, str]) -> tuple[list[int], HistorySource]:
    """The processes that events of (process, type) are told of, and the source with its notes."""
    source = source_of()
    reported = renumber_processes(
        source, (Operation(process=who, type=kind, f="read") for who, kind in events)
    )
    return [operation.process for operation in reported], source


def test_processes_that_end_at_a_crash_keep_their_numbers() -> None:
    """Nothing is renamed, and nothing said, where nobody goes on; the nemesis may."""
    processes, source = lived(
        (0, "invoke"), (0, "info"), (1, "invoke"), (1, "ok"), (-1, "info"), (-1, "info")
    )

    assert processes == [0, 0, 1, 1, -1, -1]
    assert source.notes == []
    assert not source.goes_on


def test_a_process_gets_a_new_number_after_each_crash() -> None:
    """Every operation behind an info belongs to the next incarnation, and the notes say so once."""
    processes, source = lived(
        (4, "invoke"),
        (4, "info"),
        (4, "invoke"),
        (4, "ok"),
        (4, "invoke"),
        (4, "info"),
        (5, "invoke"),
        (4, "invoke"),
        (4, "fail"),
        (5, "ok"),
    )

    second, third = 4 + PROCESS_OFFSET, 4 + 2 * PROCESS_OFFSET
    assert processes == [4, 4, second, second, second, second, 5, third, third, 5]
    assert len(source.notes) == 1
    assert source.goes_on


def test_numbers_that_could_meet_are_refused() -> None:
    """A file that numbers its processes so high itself cannot be renamed."""
    with pytest.raises(HistoryDamaged, match="has process 1000000"):
        lived((0, "invoke"), (0, "info"), (0, "invoke"), (PROCESS_OFFSET, "invoke"))


@pytest.mark.slow
@pytest.mark.parametrize("goes_on", [False, True])
def test_large_files_are_renumbered_like_small_ones(goes_on: bool, monkeypatch) -> None:
    """A file that is scanned comes to the same processes."""
    monkeypatch.setattr(edn_scanned, "SCANNED_BYTES_MIN", 0)
    second = 0 if goes_on else 1
    kinds = [(0, "invoke"), (0, "info"), (second, "invoke"), (second, "ok")]
    text = "".join(
        f"{{:index {at}, :type :{kind}, :process {who}, :f :read, :value nil}}\n"
        for at, (who, kind) in enumerate(kinds)
    )

    events = edn_scanned.read_events(source_of(text))

    reported = [operation.process for operation in jepsen_edn.read(source_of(text))]
    assert events.process.tolist() == reported == [0, 0, *[PROCESS_OFFSET if goes_on else 1] * 2]
