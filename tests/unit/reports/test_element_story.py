"""The card of a system's finding follows its element through logs, messages, writes and crashes."""

from __future__ import annotations

import zlib

import msgspec
import pytest
from cheating_store import Store, run_store
from system_runs import MS, crash, stored_run, write_activity, write_logs

from reprise.cluster.worlds.activity import DiskCall, MessageRecord
from reprise.cluster.worlds.log_times import TIMES
from reprise.harness.history.operation import NEMESIS, Operation
from reprise.harness.records.explanation import (
    EXPLANATION_FILE,
    CrashStack,
    Explanation,
    StackFrame,
)
from reprise.reports.element.needle import Needle
from reprise.reports.element.short_form import LINES_MAX, short_story
from reprise.reports.findings import FindingContext, cards
from reprise.reports.loading import read_run
from reprise.reports.page import render

JOB = 700_134
LOSS = [(100, 110, "n1", "add", JOB), (500, 510, "n1", "read", []), (900, 910, "n1", "read", [])]
TWICE = {"checker": "jobs", "what": f"job {JOB} took effect more than once"}


def card_of(run, found=None, more=()):
    data = read_run(run)
    context = msgspec.structs.replace(data.context, history=[*data.history, *more])
    return cards([found] if found else data.results.evidence, context)[0]


def texts(card):
    return [line.text for line in card.lines]


def card_of_job(run, found, effects, more=()):
    calls = [
        (100, "submit", {"args": [JOB]}, None),
        (9000, "effects", {"args": [], "read": True}, effects),
    ]
    history = []
    for ms, f, value, result in calls:
        history.append(Operation(time_ns=ms * MS, process=0, type="invoke", f=f, value=value))
        done = {"type": "ok", "value": {**value, "result": result}, "node": "n1"}
        history.append(Operation(time_ns=(ms + 5) * MS, process=0, f=f, **done))
    return card_of(run, {**found, "operations": [3]}, [*history, *more])


def test_a_doubled_job_has_its_request_its_lines_its_crash_and_a_short_answer(tmp_path):
    """The power loss of a node that never had the job is only counted, without its files."""
    run = stored_run(tmp_path, [], [*crash(201, 300, "n2"), *crash(5000, 5100, "n3", "power")])
    billed = b"order 700134 billed\n"
    write_logs(run, {"n2": [(200, billed), (350, b"order 7001345 billed\n"), (400, billed)]})
    write_activity(run, [MessageRecord(102 * MS, "n1", "n2", 1, 11, b"bill 700134", MS)])

    card = card_of_job(run, TWICE | {"unsynced": ["log"], "zeros": ["log"]}, [*range(99), JOB, JOB])

    assert texts(card) == [
        "invoke submit (700134) at n1",
        "sent to n2: bill 700134",
        "ok submit (700134) at n1",
        "logged: order 700134 billed",
        "process killed",
        "started (start 2), after 99 ms down",
        "logged: order 700134 billed",
        "invoke effects () at n1",
        "effects() at n1 returned 101 items; 700134 is there 2 times",
    ]
    assert (card.subject, card.left_out, card.sentences) == ("job 700134", "1 more fault", [])


@pytest.mark.parametrize(
    ("begun", "words"),
    [
        ({"entry": "db: kill"}, "the episode: db: kill"),
        ({"entry": "system: kill"}, "the episode: main nodes: kill"),
        ({"steps": ["kill n3", "await-writes 3"]}, "an episode of faults"),
    ],
)
def test_overdue_work_has_its_episode_and_the_last_words_of_the_silent_node(begun, words, tmp_path):
    """The worker never got the job, so none of its lines names it."""
    run = stored_run(tmp_path, [], crash(20, 30, "n3"))
    write_logs(run, {"n2": [(25, b"consumer thread died\n")]})
    ends = [(10, begun), (2000, {"is_overdue": True})]
    episode = [
        Operation(time_ns=ms * MS, process=NEMESIS, type="info", f="episode", value=value)
        for ms, value in ends
    ]
    found = {"checker": "jobs", "what": f"after a wait of 7 s, job {JOB} had no effect"}

    told = texts(card_of_job(run, found, [], episode))

    assert told[:2] == ["process killed", "its log ends with: consumer thread died"]
    assert f"work is overdue after {words}" in told


@pytest.mark.parametrize(
    ("calls", "fate"),
    [
        ("write sync_begins fsync power_loss", "synced 2 ms later"),
        ("sync_begins write fsync power_loss", "not synced at the power loss at 0.104 s"),
        ("write", "not synced"),
        ("write fsync_failed sync_begins fsync power_loss", "its sync failed at 0.102 s"),
        ("write sync_begins fsync_failed", "its sync failed at 0.103 s"),
        ("fsync_failed write sync_begins fsync", "synced 2 ms later"),
        ("write sync_begins fsync truncate", "synced 2 ms later; cut off the file at 0.104 s"),
    ],
)
def test_a_write_says_whether_it_was_synced(tmp_path, calls, fate):
    """A sync that began before the write does not cover it. The value is found in binary."""
    run = stored_run(tmp_path, LOSS)
    data = {"write": JOB.to_bytes(8, "little")}
    records = [
        DiskCall(ms * MS, "n1", call, "wal", data=data.get(call, b""))
        for ms, call in enumerate(calls.split(), 101)
    ]
    write_activity(run, records)

    assert f"wrote to wal: 700134; {fate}" in texts(card_of(run))


def test_compressed_data_is_searched_but_not_quoted(tmp_path):
    """A secret in it has passed the mask."""
    run, data = stored_run(tmp_path, LOSS), zlib.compress(b"hunter2 700134")
    write_activity(run, [MessageRecord(102 * MS, "n1", "n2", 1, len(data), data, MS)])

    assert f"sent to n2: {len(data)} compressed bytes" in texts(card_of(run))


def test_a_flood_of_lines_is_counted_and_hides_no_other_line(tmp_path):
    """What a program has logged stays text on the page."""
    run = stored_run(tmp_path, LOSS)
    write_logs(run, {"n2": [(200, b"polling 700134\n" * 2000), (300, b"<img> drops 700134\n")]})

    card = card_of(run)

    assert [line.text for line in card.lines if line.sign == "log"] == [
        "logged: polling 700134 (and 1,999 more like it, until 0.200 s)",
        "logged: <img> drops 700134",
    ]
    assert card.left_out == "1,999 more log lines"
    assert "<img>" not in render(read_run(run))


def test_a_log_without_times_is_quoted_below_the_story(tmp_path):
    """Earlier releases recorded none."""
    run = stored_run(tmp_path, LOSS)
    write_logs(run, {"n2": [(200, b"drops 700134\n")]})
    (run.node("n2") / TIMES).unlink()

    assert "At an unknown time, n2 logged: drops 700134" in card_of(run).remarks


def test_the_short_form_keeps_a_step_that_is_done_again(tmp_path):
    """Other lines are nearer to the crash."""
    run = stored_run(tmp_path, LOSS, crash(200, 210, "n2"))
    others = [(220 + step, b"step %d of 700134\n" % step) for step in range(9)]
    write_logs(run, {"n2": [(199, b"bills 700134\n"), *others, (300, b"bills 700134\n")]})

    assert "".join(short_story(card_of(run))).count("bills 700134") == 2


def test_a_crash_shows_the_own_frames_first_or_why_it_has_none(tmp_path):
    """The terminal has the top one."""
    run = stored_run(tmp_path, LOSS, [*crash(200, 210, "n1"), *crash(300, 310, "n2")])
    frames = (
        StackFrame(function="sendall"),
        StackFrame(function="bill", file="shop.py", line=9, is_own=True),
    )
    stacks = (
        CrashStack(node="n1", time_ns=200 * MS, frames=frames),
        CrashStack(node="n2", time_ns=300 * MS, why_missing="it has no symbols"),
    )
    (run.path / EXPLANATION_FILE).write_bytes(msgspec.json.encode(Explanation(stacks=stacks)))

    page, short = render(read_run(run)), short_story(card_of(run))

    assert page.index("in bill (shop.py:9)") < page.index("in sendall") < page.index("no symbols")
    assert "in bill (shop.py:9)" in map(str.strip, short)
    assert len(short) <= LINES_MAX + 2


@pytest.mark.parametrize(
    ("value", "named", "others"),
    [
        (JOB, [b"e700134", b"[1,700134]"], [b"10:00:01.700134", b"17001340"]),
        (34, [b"order 34.", b"claim:34"], [b"10:34:01", b"10.0.0.34", b"$34", b"a34f"]),
    ],
)
def test_a_part_of_another_number_is_not_the_value(value, named, others):
    """Times, addresses and lengths have digits too."""
    lines = Needle([value]).lines_in(b"\n".join([*others, *named]))

    assert [line.strip() for _, line in lines] == named


@pytest.mark.slow
@pytest.mark.parametrize(
    ("workload", "habit", "subject", "words"),
    [
        ("append", "twice", "the value 500001 of the key 1", "500001 is there 2 times"),
        ("jobs", "forgets", "job 700001", "700001 is among them"),
        ("queue", "twice", "element 300001", "ok enqueue 300001"),
        ("register", "lags", "the value 400001 of the key r1", "ok read nothing"),
        ("register", "frozen", "the value 400056 of the key r0", "ok read 400050"),
        ("set", "twice", "element 200000", "ok add 200000"),
        ("watch", "twice", "the value 600001 of the key watched1", "600001 is there 2 times"),
    ],
)
def test_each_workload_names_a_recognisable_element(workload, habit, subject, words):
    """Of a stale read it is the value that the read should have had."""
    judgement, run = run_store(Store(habit), workload)
    failed = next(verdict for verdict in judgement.verdicts.values() if verdict.valid is False)

    card = cards(failed.evidence, FindingContext(history=run.history, trace=[], system=True))[0]

    assert card.subject == subject
    assert words in " ".join(texts(card))


@pytest.mark.parametrize("fields", [{"node": "n1"}, {"is_consequence": True}])
def test_the_files_of_another_node_explain_no_exit(tmp_path, fields):
    """Nor do they explain what follows from the exit."""
    run = stored_run(tmp_path, [], crash(10, 20, "n2", "power"))
    found = {"what": "n1 ended", "time_ns": 50 * MS, "unsynced": ["log"], **fields}

    assert card_of(run, found).sentences == []
