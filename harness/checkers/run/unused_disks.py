"""Checks that power losses could take something: some node has written a file to its disk.

A program that keeps its files elsewhere loses nothing when its disk does, so a pass would mean
nothing.
"""

from collections import Counter

from cluster.trace import Stopped, WorkLost
from harness.checkers.checker import Run, Verdict
from harness.checkers.evidence import untested
from harness.checkers.traits import Traits

NOT_FSYNCED = "not_fsynced"
SYNCFS = "syncfs and sync store nothing on a mounted disk: see Limits in docs/power-loss.md"
"""The limit that can explain lost data of a correct program."""
FILES = "files"
"""In the final state of a node: whether its disk has a file that is not empty."""
OUT_OF_REACH = "out_of_reach"
"""There too, if it has any: the files that it had changed beside its disk at a power loss."""


class UnusedDisks:
    """Returns unknown if nodes lost their power and no disk has a file, or files were beside it.

    The fact ``not_fsynced`` counts for each file the power losses that took something from it.
    """

    name = "disks"
    traits = Traits(promise="none", time_may_settle=False)

    def check(self, run: Run) -> Verdict:
        losses = Counter(
            path for event in run.trace if isinstance(event, WorkLost) for path, _, _ in event.files
        )
        lost_power = any(isinstance(one, Stopped) and one.cause == "power" for one in run.trace)
        facts = {NOT_FSYNCED: dict(losses)} if losses else {}
        if what := _out_of_reach(run):
            return untested(self.name, facts, what)
        if losses:
            return Verdict(valid=True, facts=facts)
        if not lost_power or any(
            state[FILES] for groups in run.final_state.values() for state in groups.values()
        ):
            return Verdict(valid=True)
        what = (
            "nodes lost their power, but have no files on their disks: "
            "the program must keep them in "
            "the node's data folder; if it keeps everything in memory, choose --nemesis kill"
        )
        return untested(self.name, {}, what)


def _out_of_reach(run: Run) -> str:
    for node, groups in run.final_state.items():
        if files := groups["0"].get(OUT_OF_REACH):
            more = f" (showing 1 of {len(files):,} files)" if files[1:] else ""
            return (
                f"{node} wrote {files[0]}{more} among installed programs, "
                "which no power loss reaches; give that folder a volume"
            )
    return ""
