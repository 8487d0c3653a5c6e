"""Without numba the same searches run as plain Python: another process, in which it cannot be
imported, checks and compares.
"""

import os
import subprocess
import sys
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[2]

PROGRAM = """
import random, sys
sys.modules["numba"] = None
from call_histories import brute_force, drawn, joined
from reprise.harness.checkers.linearizable.search_driver import search_each_key
from reprise.harness.checkers.linearizable.jit_driver import JitSettings, linearize_just_in_time
from reprise.harness.checkers.linearizable.compiled import COMPILED
from reprise.harness.checkers.linearizable.search import SearchLimits
random_ = random.Random(3)
histories = [drawn(random_, "cas-register", 6, False) for _ in range(20)]
histories = [rows for rows in histories if rows]
truth = [brute_force(rows, "cas-register") for rows in histories]
found = search_each_key(joined(histories), "cas-register", SearchLimits())
settings = (JitSettings(64, 64),)
swept = [
    linearize_just_in_time(joined([rows]), "cas-register", SearchLimits(), settings).valid
    for rows in histories
]
agrees = found.valid.tolist() == [int(one) for one in truth]
print(COMPILED, agrees, swept == truth, len(set(truth)))
"""


@pytest.mark.real
@pytest.mark.slow
def test_without_numba_verdicts_are_the_same():
    """Where numba is missing, search and sweep agree with brute force, on valid and invalid
    histories.
    """
    paths = os.pathsep.join([str(ROOT), str(ROOT / "tests" / "support")])
    ended = subprocess.run(
        [sys.executable, "-c", PROGRAM],
        env={**os.environ, "PYTHONPATH": paths},
        capture_output=True,
        text=True,
        check=True,
    )

    assert ended.stdout.split() == ["False", "True", "True", "2"]
