"""Reports the livelock that ended a simulated run of the reference cluster."""

from reprise.harness.checkers.checker import Run, Verdict
from reprise.harness.checkers.evidence import finding
from reprise.harness.checkers.traits import Traits

_OPERATIONS_MAX = 3


class LivelockFound:
    """Returns invalid: the world saw the livelock and ended the run."""

    name = "livelock"
    traits = Traits(promise="nodes")

    def __init__(self, at_ns: int, what: str) -> None:
        self._at_ns = at_ns
        self._what = what

    def check(self, run: Run) -> Verdict:
        livelock = finding(self.name, "no-unexpected-failure", self._what, time_ns=self._at_ns)
        # What the clients were waiting for, or had last done.
        last = {operation.process: operation.index for operation in run.history}
        livelock["operations"] = sorted(last.values())[-_OPERATIONS_MAX:]
        return Verdict(valid=False, evidence=[livelock])
