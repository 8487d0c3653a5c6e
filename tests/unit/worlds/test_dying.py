"""A process counts as over before its parent has heard of that."""

import os
import subprocess

from reprise.cluster.worlds.linux.dying import is_process_over


def test_a_process_is_over_once_it_has_exited_although_nobody_has_waited_for_it():
    """It still has its number and its namespace, and a kill would seem to have ended it."""
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE) as child:
        was_over = is_process_over(child.pid)
        child.stdin.close()
        os.waitid(os.P_PID, child.pid, os.WEXITED | os.WNOWAIT)

        assert (was_over, is_process_over(child.pid)) == (False, True)
    assert is_process_over(child.pid)
