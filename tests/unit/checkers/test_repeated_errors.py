"""A finding about progress quotes a traceback that a node has logged again and again."""

from types import SimpleNamespace

import pytest
from store_runs import NODES, SECOND, refusals, run_of, stop

from reprise.cluster.systems.system import System
from reprise.cluster.worlds.system.node import NodeSlot, matches
from reprise.harness.checkers.run.logged_errors import LoggedErrors
from reprise.harness.checkers.run.majority import MajorityServes
from reprise.harness.verdict import judge

CAUGHT = (
    'ERROR tick\nTraceback (most recent call last):\n  File "raft.py", line 3, in tick\n    f()\n'
)


@pytest.mark.parametrize(
    ("errors", "is_quoted"),
    [
        (["KeyError: 11", "KeyError: 12", "KeyError: 13"], True),
        (["KeyError: 11", "TypeError: no term"], False),
        (5 * ["ConnectionRefusedError: refused"], False),
    ],
)
def test_a_finding_about_progress_quotes_a_repeated_traceback(tmp_path, errors, is_quoted):
    """The caught error is no finding itself, and one that any fault brings explains nothing."""
    log = tmp_path / "node.log"
    slot = NodeSlot(SimpleNamespace(first_name="n1"), None, SimpleNamespace(log=log))
    slot.begin()
    log.write_text("".join(f"{CAUGHT}{error}\n" for error in errors))
    trace = [*matches(slot, System.log_errors, lambda: log.open("rb")), stop(1)]
    checkers = [MajorityServes(NODES, 30 * SECOND, SECOND, is_promised=True), LoggedErrors()]

    judged = judge(checkers, run_of(refusals(2, 40), trace), stimuli={}, harness_facts={})

    [found] = judged.verdicts["majority"].evidence
    assert ("n1 logged at least 3 times: KeyError: 11 in " in found["what"]) is is_quoted
    assert ("logged" in found["what"]) is is_quoted
    assert judged.verdicts["log"].valid is True
