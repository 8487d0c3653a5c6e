"""Progress on a terminal and in a pipe."""

from __future__ import annotations

import io
import re
from queue import SimpleQueue

import pytest

from reprise.commands.cli.progress import PLAIN_LINE_INTERVAL_NS, PlainProgress, progress, ticking


def test_plain_lines_come_now_and_then() -> None:
    """The first step, the last one, and one in each interval are told."""
    now_ns = [0]
    stream = io.StringIO()
    plain = PlainProgress("searching", 5, stream, lambda: now_ns[0])

    for done in range(1, 6):
        plain.at(done, "2 failed" if done == 5 else "")
        now_ns[0] += PLAIN_LINE_INTERVAL_NS // 2

    assert stream.getvalue() == "searching 1/5\nsearching 3/5\nsearching 5/5  2 failed\n"


def test_a_long_wait_has_few_lines_and_one_for_each_phase() -> None:
    """The intervals grow, but a step that waits for something else says so at once."""
    now_ns = [0]
    stream = io.StringIO()
    plain = PlainProgress("running", 99, stream, lambda: now_ns[0])

    for done in range(10):
        plain.at(done, "load")
        now_ns[0] += PLAIN_LINE_INTERVAL_NS
    plain.at(9, "recovery")

    assert re.findall(r"(\d)/99  (.)", stream.getvalue()) == [*zip("01379", "llllr", strict=True)]


def test_an_unknown_total_is_not_shown() -> None:
    """A search for so many minutes counts seeds, and has nothing to count them against."""
    stream = io.StringIO()
    PlainProgress("searching", 0, stream, lambda: 0).at(7)

    assert stream.getvalue() == "searching 7\n"


def test_lines_that_stay_are_always_reported() -> None:
    """`say` is not held back by the interval."""
    stream = io.StringIO()
    plain = PlainProgress("searching", 5, stream, lambda: 0)

    plain.say("seed 3 is invalid")
    plain.say("seed 4 is invalid")

    assert stream.getvalue() == "seed 3 is invalid\nseed 4 is invalid\n"


def test_quiet_says_nothing(capsys: pytest.CaptureFixture[str]) -> None:
    """--quiet silences steps and lines alike."""
    with progress("searching", 2, quiet=True) as bar:
        bar.at(1)
        bar.say("words")

    assert capsys.readouterr() == ("", "")


def test_results_have_standard_output_for_themselves(capsys: pytest.CaptureFixture[str]) -> None:
    """Progress goes to standard error."""
    with progress("searching", 2, quiet=False) as bar:
        bar.at(2)

    output = capsys.readouterr()
    assert (output.out, output.err) == ("", "searching 2/2\n")


def test_a_search_shows_that_time_passes_before_any_seed_has_ended(monkeypatch) -> None:
    """The line has the seconds of the budget."""
    monkeypatch.setattr("reprise.commands.cli.progress._FIRST_TICK_S", 0)
    lines: SimpleQueue[str] = SimpleQueue()
    bar = PlainProgress("searching", 0, io.StringIO())
    monkeypatch.setattr(bar, "say", lines.put)

    with ticking(bar, 50):
        assert re.fullmatch(r"searching 0  \d+ s of 50 s", lines.get())


def test_a_line_says_what_it_counts() -> None:
    """So it does with a total and without one."""
    stream = io.StringIO()

    for total in (0, 5):
        PlainProgress("searching", total, stream, unit="seed").at(1)

    assert stream.getvalue() == "searching: 1 seed done\nsearching: 1 of 5 seeds done\n"
