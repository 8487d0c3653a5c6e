"""Checks that no container of a compose project has stopped serving unnoticed.

A container that offers no port may end with exit code 0 under load, and one with several ports may
close one of them. Only its user can tell whether that was a one-off job or a setup, or a server
that has given up. So the verdict is unknown, and says how to declare which it is.
"""

from collections.abc import Iterator

from reprise.harness.checkers.checker import Run, Verdict
from reprise.harness.checkers.evidence import obstructed
from reprise.harness.checkers.traits import Traits

ENDED_LATE = "ended_late"
"""In the final state of a node that has ended so."""
CLOSED_PORTS = "closed_ports"
"""There too: the ports that a node has closed by itself."""


class LateJobs:
    """Returns unknown if a container has ended like a job, or closed a port, under load."""

    name = "jobs"
    traits = Traits(promise="none", time_may_settle=False)

    def check(self, run: Run) -> Verdict:
        what = "; ".join(_doubts(run))
        return obstructed(self.name, {}, what) if what else Verdict(valid=True)


def _doubts(run: Run) -> Iterator[str]:
    if late := [node for node, groups in run.final_state.items() if ENDED_LATE in groups["0"]]:
        yield (
            f"{', '.join(late)} ended with exit code 0 under load; that is a bug of a server, "
            "and a job needs `x-reprise: {job: true}`, or may_exit if it must run under load"
        )
    for node, groups in run.final_state.items():
        for port in groups["0"].get(CLOSED_PORTS, ()):
            yield (
                f"{node} closed its port {port} under load; if that is no bug but the end of a "
                "setup, add a healthcheck, or name the port that stays in `x-reprise: {port: N}`"
            )
