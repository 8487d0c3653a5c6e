"""Each earlier version of the rules makes the operations and has the checkers that it had.

The digests were recorded at bb0d2ea6, on the store of `cheating_store`, which needs no program.
`benchmarks/fingerprints.py --rules` compares whole simulations, which depend on the machine.
"""

from hashlib import sha256

import msgspec
import pytest
from cheating_store import Store, run_store

WORKLOADS = ("bank+lock+watch", "append+register+set", "jobs")
RECORDED = {
    1: "4026dc3772f4",
    2: "e6875dd6a6b5",
    3: "d526f17c05d9",
    4: "d526f17c05d9",
    5: "d526f17c05d9",
    6: "302f809fe1b0",
    7: "05890ed79d53",
}


def digest(version):
    runs = [run_store(Store("honest"), name, workload_rules=version) for name in WORKLOADS]
    shown = [(run.history, sorted(judgement.verdicts)) for judgement, run in runs]
    return sha256(msgspec.json.encode(shown)).hexdigest()[:12]


@pytest.mark.parametrize(("version", "recorded"), RECORDED.items())
def test_a_version_of_the_rules_runs_as_in_its_release(version, recorded):
    """A stored run must replay with the load and the checkers that made it."""
    assert digest(version) == recorded
