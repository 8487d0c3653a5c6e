"""Checks that the power losses of a run could take something: the nodes have files on the disks
that Reprise controls. Otherwise the verdict is unknown.

It also says whether the pass of a run rests on these disks. Such a pass needs the *disk control*, a
separate run which shows that the data is really there (`harness.checkers.run.disk_control`).
"""

from collections import Counter, defaultdict
from typing import Any

from reprise.cluster.node_names import service_of
from reprise.cluster.old_disks import OLD_DISK, WIPED_DISK
from reprise.cluster.trace import Event, Fault, Restored, Stopped, WorkLost
from reprise.harness.checkers.checker import Run, Verdict
from reprise.harness.checkers.evidence import untested
from reprise.harness.checkers.traits import Traits

NOT_FSYNCED = "not_fsynced"
NEEDS_CONTROL = "needs_disk_control"
"""A fact: the run had a fault that reaches only what is on the disks."""
WRITES_BESIDE_DISK = "writes_beside_disk"
"""In the final state of a node that has changed a file elsewhere, and a fact of such a run."""
FILES = "files"
"""In the final state of a node: whether its disk has a file that is not empty."""
OUT_OF_REACH = "out_of_reach"
"""There too, if it has any: the files that it had changed beside its disk at a power loss."""
TRUSTED_FILES = "trusted_first_files"
"""There too: the files of its first start that a power loss has kept, although they were never
synced. The fact of this name has them by service.
"""
_FILES_SHOWN = 3


class UnusedDisks:
    """Returns unknown if nodes lost their power and no disk has a file, or a container has
    written where no power loss reaches.

    The fact ``not_fsynced`` counts for each file the power losses that took something from it.
    """

    name = "disks"
    traits = Traits(promise="none", time_may_settle=False)

    def __init__(self, *, has_control: bool = True, is_recorded: bool = False) -> None:
        """The crash states of a run that `is_recorded` rest on the disks, whatever its faults."""
        self._has_control, self._is_recorded = has_control, is_recorded

    def check(self, run: Run) -> Verdict:
        losses = Counter(
            path for event in run.trace if isinstance(event, WorkLost) for path, _, _ in event.files
        )
        lost_power = any(
            isinstance(event, Stopped) and event.cause == "power" for event in run.trace
        )
        tables = {NOT_FSYNCED: dict(losses), TRUSTED_FILES: _trusted_files(run)}
        facts: dict[str, Any] = {name: table for name, table in tables.items() if table}
        if what := _out_of_reach(run):
            return untested(self.name, facts, what)
        has_files = (
            state[FILES] for groups in run.final_state.values() for state in groups.values()
        )
        if losses or not lost_power or any(has_files):
            rests_on_disks = self._is_recorded or any(map(_reaches_only_disks, run.trace))
            if rests_on_disks and self._has_control:
                facts[NEEDS_CONTROL] = 1
                if any(WRITES_BESIDE_DISK in groups["0"] for groups in run.final_state.values()):
                    facts[WRITES_BESIDE_DISK] = 1
            return Verdict(valid=True, facts=facts)
        what = (
            "nodes lost their power, but have no files on their disks: "
            "the program must keep them in "
            "the node's data folder; if it keeps everything in memory, choose --nemesis kill"
        )
        return untested(self.name, {}, what)


def _trusted_files(run: Run) -> dict[str, dict[str, int]]:
    trusted: defaultdict[str, dict[str, int]] = defaultdict(dict)
    for node, groups in run.final_state.items():
        for path in groups["0"].get(TRUSTED_FILES, ()):
            trusted[service_of(node)][path] = 1
    return dict(trusted)


def _out_of_reach(run: Run) -> str:
    for node, groups in run.final_state.items():
        if files := groups["0"].get(OUT_OF_REACH):
            more = f" (showing 1 of {len(files):,} files)" if files[1:] else ""
            return (
                f"{node} wrote {files[0]}{more} among installed programs, "
                "which no power loss reaches; give that folder a volume"
            )
    return ""


def _reaches_only_disks(event: Event) -> bool:
    if isinstance(event, Fault):
        is_of_disk = event.action.startswith("disk-") or event.action in (OLD_DISK, WIPED_DISK)
        return is_of_disk and event.action not in ("disk-heal", "disk-slow")
    return isinstance(event, Restored) or (isinstance(event, Stopped) and event.cause == "power")


def some_files(files: list[str]) -> str:
    """Return the first of `files`, and how many more there are."""
    more = f" and {len(files) - _FILES_SHOWN:,} more" if files[_FILES_SHOWN:] else ""
    return ", ".join(files[:_FILES_SHOWN]) + more
