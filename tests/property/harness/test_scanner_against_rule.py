"""The fast scanner gives the same events as the plain reader, or leaves the file to it."""

from __future__ import annotations

import io
from pathlib import Path

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

pytest.importorskip("numba")

from reprise.harness.formats import edn_scanned, jepsen_edn, jsonl
from reprise.harness.formats.scanning import NotScannable, scan_events
from reprise.harness.formats.source import HistorySource
from reprise.harness.history.columns import Events, Misfit, events_from
from reprise.harness.history.journal import HistoryDamaged
from reprise.reports.results.events import events_of

EDN = [
    "{:index 0, :time 5, :type :invoke, :process 0, :f :read, :value nil}",
    "{:index 1, :time 6, :type :ok, :process 0, :f :read, :value 3}",
    "{:index 1 :time 6 :type :ok :process 0 :f :read :value [3 nil]}",
    '{:index 2, :time 7, :type :fail, :process 1, :f :cas, :value ["a" :b], :error :timed-out}',
    '{:index 2, :time 7, :type :fail, :process 1, :f :cas, :value ["a" :b], :error "no \\"way\\""}',
    "{:index 3, :time 8, :type :info, :process :nemesis, :f :kill, :value #{n1}}",
    "{:type :ok, :f :read, :value 1.5, :process 0, :time 6, :index 9}",
    "{:index -1, :time 6, :type :ok, :process 7, :f :read-all, :value {:a [1 (2)]}}",
    "{:index 7, :time 9, :type :ok, :process 0, :f :read, :value 007}",
    "{:index 7, :time 9, :type :okay, :process 0, :f :read, :value 1}",
    "{:index 7, :time 9, :type :ok, :process -1, :f :read, :value 1}",
    "; a comment",
    "",
]
OURS = [
    '{"index":0,"time_ns":5,"process":3,"f":"write","value":["x",7]}',
    '{"index":1,"time_ns":6,"process":3,"type":"ok","f":"write","value":["x", 7],"node":"n1"}',
    '{"f":"read"}',
    '{"process":-1,"type":"info","f":"kill","value":{"n1":"a\\\\b"}}',
    '{"f":"read","value":"}","error":"x"}',
    '{"f":"read","value":1,"error":"\\q"}',
    '{"type":"fail","f":"read","error":"no \\"way\\"","node":"n1"}',
    '{"f":"read","error":5}',
    '{"f":"read","time_ns":99999999999999999999}',
    '{"f":"read","value":[1,}',
    '{"value":1,"f":"read"}',
    '{"index":01,"f":"read"}',
]


def scan_jsonl(source: HistorySource, shape_of) -> Events:
    """Scan a file of ours, however small it is."""
    return scan_events(source, b"null", shape_of, jsonl._read_line, jsonl._originals)


def reported(events: Events) -> list[tuple]:
    """Every event in full."""
    columns = (events.process, events.type, events.time_ns, events.index)
    return [
        (*numbers, events.fs[f], repr(events.values[value]))
        for *numbers, f, value in zip(
            *(column.tolist() for column in columns),
            events.f.tolist(),
            events.value.tolist(),
            strict=True,
        )
    ]


def source_of(lines: list[str]) -> HistorySource:
    """A file of `lines`."""
    return HistorySource(io.BytesIO("".join(f"{line}\n" for line in lines).encode()), Path("h"))


def compared(lines: list[str], scan, read) -> None:
    """Hold both ways against each other."""
    try:
        found = reported(scan(source_of(lines)))
    except NotScannable:
        return
    assert found == reported(events_from(read(source_of(lines))))


def scan_edn(source: HistorySource) -> Events:
    """As `edn_scanned.read_events` does for a large file."""
    return scan_events(
        source, b"nil", edn_scanned._shape_of, edn_scanned._read_line, edn_scanned._decode_all
    )


@pytest.mark.slow
@settings(max_examples=150, deadline=None, suppress_health_check=[HealthCheck.too_slow])
@given(st.lists(st.sampled_from(EDN), min_size=1, max_size=8))
def test_edn_is_scanned_as_it_is_read(lines: list[str]) -> None:
    """Lines of one order and of others, words, comments, errors: the same events."""
    compared(lines, scan_edn, jepsen_edn.read)


@pytest.mark.slow
@settings(max_examples=150, deadline=None, suppress_health_check=[HealthCheck.too_slow])
@given(st.lists(st.sampled_from(OURS), min_size=1, max_size=8))
def test_jsonl_is_scanned_as_it_is_read(lines: list[str]) -> None:
    """Keys that are missing, strings with brackets, damage: the same events, or the
    rule decides.
    """
    compared(lines, lambda source: scan_jsonl(source, jsonl._shape), jsonl.read)


@pytest.mark.slow
@settings(max_examples=150, deadline=None, suppress_health_check=[HealthCheck.too_slow])
@given(st.lists(st.sampled_from(OURS), min_size=1, max_size=8))
def test_answers_are_scanned_as_they_are_read(lines: list[str]) -> None:
    """With errors and nodes, scanned events, read ones and those of operations are the same."""
    try:
        history = list(jsonl.read(source_of(lines)))
    except HistoryDamaged:
        with pytest.raises((HistoryDamaged, NotScannable)):
            scan_jsonl(source_of(lines), jsonl._answered_shape)
        with pytest.raises(HistoryDamaged):
            jsonl.read_events(source_of(lines), answers=True)
        return
    expected = [(repr(operation.value), operation.error, operation.node) for operation in history]
    ways = [
        lambda: scan_jsonl(source_of(lines), jsonl._answered_shape),
        lambda: jsonl.read_events(source_of(lines), answers=True),
        lambda: events_of(history),
    ]
    for way in ways:
        try:
            events = way()
        except (NotScannable, Misfit):
            continue
        rows = zip(events.value, *events.answer, strict=True)
        texts = [[events.values[code] for code in row] for row in rows]
        assert [(repr(value), error or "", node or "") for value, error, node in texts] == expected


@pytest.mark.slow
def test_many_values_are_told_apart() -> None:
    """Tables grow over many blocks, and equal texts keep one number."""
    lines = [
        f"{{:index {n}, :time 1, :type :invoke, :process {n}, :f :write, :value {n % 50_000}}}"
        for n in range(120_000)
    ]

    events = scan_edn(source_of(lines))

    assert [events.values[code] for code in events.value.tolist()] == [
        n % 50_000 for n in range(120_000)
    ]
    assert len(events.values) == 50_002


@pytest.mark.slow
def test_damage_in_a_large_file_is_named_by_the_rule(tmp_path: Path, monkeypatch) -> None:
    """A line that cannot be scanned and is no operation is refused with its number, however large
    the file is.
    """
    monkeypatch.setattr(edn_scanned, "SCANNED_BYTES_MIN", 1)
    lines = [EDN[0]] * 10 + ["{:index 1, :time"] + [EDN[0]] * 10

    with pytest.raises(HistoryDamaged, match="line 11 "):
        edn_scanned.read_events(source_of(lines))
