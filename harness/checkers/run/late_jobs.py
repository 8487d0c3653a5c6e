"""Checks that no container has left the run unnoticed.

One that offers no port may end with exit code 0 under load. Only its user can tell whether it is a
slow job, or a server that has given up.
"""

from harness.checkers.checker import Run, Verdict
from harness.checkers.evidence import untested
from harness.checkers.traits import Traits

ENDED_LATE = "ended_late"
"""In the final state of such a node."""


class LateJobs:
    """Returns unknown if a container has ended like a job, but after the load began."""

    name = "jobs"
    traits = Traits(promise="none", time_may_settle=False)

    def check(self, run: Run) -> Verdict:
        late = [node for node, groups in run.final_state.items() if ENDED_LATE in groups["0"]]
        if not late:
            return Verdict(valid=True)
        what = (
            f"{', '.join(late)} ended with exit code 0 under load; that is a bug of a server, "
            "and a job needs `x-reprise: {job: true}`, or may_exit if it must run under load"
        )
        return untested(self.name, {}, what)
