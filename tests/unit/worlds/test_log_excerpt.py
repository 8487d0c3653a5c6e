"""The excerpt of a log has the reason for a crash, wherever the language puts it."""

import pytest

from reprise.cluster.worlds.log_excerpt import WINDOW_BYTES, excerpt, log_excerpt

CHATTER = "".join(f"12:00:{second:02} starting\n" for second in range(50))
JAVA = "\tat a.B.c(B.java:1)\n" * 80
TRACES = {
    "java": f"12:01:00 ERROR gave up\njava.io.IOException: REASON\n{JAVA}",
    "java-after-a-warning": f"12:01:00 WARN\nx.Y: z\n{JAVA}12:01:01 ERROR\nx.Z: REASON\n{JAVA}",
    "java-cause": f"x.Y: wrapped\n{JAVA}Caused by: x.Z: REASON\n{JAVA}",
    "go": "panic: REASON\n\n" + "goroutine 1 [running]:\nmain.f()\n\t/a.go:1 +0x1\n\n" * 900,
    "rust": "thread 'main' panicked at a.rs:1:\nREASON\nstack backtrace:\n" + "  1: a::b\n" * 90,
    "c": "REASON\n" + "/usr/bin/db(f+0x1a)[0x55]\n" * 90,
    "python": "Traceback (most recent call last):\n" + '  File "a"\n' * 90 + "KeyError: REASON",
}


@pytest.mark.parametrize("trace", TRACES.values(), ids=[*TRACES])
def test_the_head_of_a_long_trace_is_shown(trace):
    """So is the last line, and gaps are marked."""
    shown = excerpt(CHATTER + trace)

    assert "REASON" in shown
    assert shown.endswith(trace.strip().split("\n")[-1])
    assert "lines left out]" in shown
    assert shown.count("\n") < 40


def test_a_short_log_is_shown_whole():
    """Nothing is left out."""
    assert excerpt("a\n\tb\n" * 10) == ("a\n\tb\n" * 10).strip()


def test_a_huge_line_is_shown_by_its_two_ends(tmp_path):
    """Only a window of the file is read."""
    (tmp_path / "log").write_text("old\nfirst" + "x" * 2 * WINDOW_BYTES + "last")

    shown = log_excerpt(tmp_path / "log", len("old\n"))

    assert (shown[:5], shown[-4:], len(shown) < 1000) == ("first", "last", True)
