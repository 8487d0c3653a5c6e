"""The command line, plans and compose files share one grammar of durations."""

import pytest

from reprise.cluster.durations import wait_in


@pytest.mark.parametrize(
    ("text", "seconds"),
    [("90", 90), ("0.5", 0.5), ("500ms", 0.5), ("1.5h", 5400), ("1h30m", 5400), ("14d", 1_209_600)],
)
def test_a_duration_has_its_seconds(text, seconds):
    """A bare number counts seconds."""
    assert wait_in(text) == seconds


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        *[
            (text, "is not a duration; write")
            for text in ("", "soon", "1h30", "1.2.3s", "nan", "²")
        ],
        *[(text, "above zero") for text in ("0", "0s", "-1m")],
        ("15d", "write 14d at most"),
        ("9" * 400 + "h", "write 14d at most"),
    ],
)
def test_a_wrong_duration_is_refused_with_its_reason(text, reason):
    """Nothing is read as zero or as for ever."""
    with pytest.raises(ValueError, match=reason):
        wait_in(text)
