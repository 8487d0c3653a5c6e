"""A log that is cut keeps its times."""

from reprise.cluster.worlds.log_cutting import FIRST_BYTES, LAST_BYTES, cut_logs, times_without
from reprise.cluster.worlds.log_times import LogTimes


def test_bytes_behind_the_cut_keep_their_times():
    """The write at 50 held the first byte that stays; that at 30 is gone."""
    times = LogTimes(100, [0, 10, 30, 50, 90], [1, 2, 3, 4, 5])

    assert times_without(times, 20, 70, 5) == LogTimes(55, [0, 10, 25, 45], [1, 2, 4, 5])


def test_the_log_of_the_clients_is_cut_between_lines(tmp_path):
    """One line says how much is gone."""
    (tmp_path / "clients.log").write_text("123456789\n" * 200_000)

    cut_logs(tmp_path)

    lines = (tmp_path / "clients.log").read_text().splitlines()
    gone = 10 * (200_000 - len(lines) + 1)
    assert {*lines} == {"123456789", f"reprise: {gone:,} bytes left out, since the run passed"}
    assert 10 * (len(lines) - 1) <= FIRST_BYTES + LAST_BYTES
