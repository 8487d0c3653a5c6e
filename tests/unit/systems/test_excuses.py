"""For how long an outage excuses the exit of a process."""

import pytest

from reprise.cluster.worlds.system.excuses import Outage, still_excuse

MS = 1_000_000
PAUSE = Outage(500 * MS, 550 * MS, has_killed=False)
PARTITION = Outage(500 * MS, 2500 * MS, has_killed=False)
KILL = Outage(500 * MS, 700 * MS, has_killed=True)
OWN_REASON = "ERROR the ledger does not balance"
RESET = 'Traceback (most recent call last):\n  File "w.py", line 9, in <module>\nBrokenPipeError'


@pytest.mark.parametrize(
    ("outage", "served_ms", "output", "is_excused"),
    [
        (PAUSE, 400, OWN_REASON, True),
        (PAUSE, 2000, OWN_REASON, False),
        (PAUSE, 2000, "giving up: the connection was lost", False),
        (PARTITION, 4000, "", True),
        (PARTITION, 9000, "", False),
        (PARTITION, 9000, "ERROR the session has expired", True),
        (KILL, 1500, OWN_REASON, True),
        (KILL, 9000, OWN_REASON, False),
        (KILL, 9000, f"{OWN_REASON}\nINFO shutting down", False),
        (KILL, 9000, RESET, True),
    ],
)
def test_the_excuse_ends_when_the_process_has_served_again(outage, served_ms, output, is_excused):
    """Later it may only meet a connection that the outage has broken."""
    assert still_excuse([outage], served_ms * MS, output, of_child=False) is is_excused
