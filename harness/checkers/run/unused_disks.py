"""Checks that power losses could take something: the nodes keep their data on their disks.

A program that keeps its files elsewhere loses nothing when its disk does, so a pass would mean
nothing.
"""

from collections import Counter, defaultdict

from cluster.node_names import service_of
from cluster.trace import Fault, Stopped, WorkLost
from harness.checkers.checker import Run, Verdict
from harness.checkers.evidence import untested
from harness.checkers.run.fault_effects import effects_of, may_use_disk
from harness.checkers.traits import Traits

NOT_FSYNCED = "not_fsynced"
SYNCFS = (
    "if your program uses them, syncfs and sync store nothing on a mounted disk: "
    "see Limits in docs/power-loss.md"
)
"""The limit that can explain lost data of a correct program."""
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
    """Returns unknown if nodes lost their power and no disk has a file, or files were beside it.

    The fact ``not_fsynced`` counts for each file the power losses that took something from it.
    """

    name = "disks"
    traits = Traits(promise="none", time_may_settle=False)

    def __init__(self, *, has_state: bool = False) -> None:
        """`has_state`: the workload is known to store data, so some node must keep it."""
        self._has_state = has_state

    def check(self, run: Run) -> Verdict:
        losses = Counter(
            path for event in run.trace if isinstance(event, WorkLost) for path, _, _ in event.files
        )
        lost_power = any(isinstance(one, Stopped) and one.cause == "power" for one in run.trace)
        tables = {NOT_FSYNCED: dict(losses), TRUSTED_FILES: _trusted_files(run)}
        facts = {name: table for name, table in tables.items() if table}
        if what := _out_of_reach(run) or _data_outside(run):
            return untested(self.name, facts, what)
        if lost_power and self._has_state and (what := _only_diagnostics(run)):
            return untested(self.name, facts, what)
        if losses:
            return Verdict(valid=True, facts=facts)
        if not lost_power or any(
            state[FILES] for groups in run.final_state.values() for state in groups.values()
        ):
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


def _data_outside(run: Run) -> str:
    """Return which files beside its disk hold the data of a node whose disk had a fault.

    If some disk is in use, the node may have no state, and only an open database counts.
    """
    effects = effects_of(run)
    is_any_used = any(map(may_use_disk, effects.values()))
    hit = {
        one.node
        for one in run.trace
        if (isinstance(one, Stopped) and one.cause == "power")
        or (isinstance(one, Fault) and one.action.startswith("disk-") and one.action != "disk-heal")
    }
    for node, one in effects.items():
        if node not in hit or one.written is None:
            continue
        if files := one.written.databases if is_any_used else one.written.outside:
            return (
                f"{node} keeps data outside its disk, where no power loss or disk fault reaches "
                f"it: {some_files(files)}; let the program keep it in {{data}} (node.data)"
            )
    return ""


def _only_diagnostics(run: Run) -> str:
    files: set[str] = set()
    for one in effects_of(run).values():
        # Records with a time of day look like messages, but a program syncs them.
        if one.written is None or one.written.only_diagnostics is None or may_use_disk(one):
            return ""
        files.update(one.written.only_diagnostics)
    if not files:
        return ""
    return (
        "nodes lost their power, but their disks have only diagnostic messages: "
        f"{some_files(sorted(files))}; let the program keep its data in {{data}} (node.data); "
        "if it keeps everything in memory, choose --nemesis kill"
    )


def some_files(files: list[str]) -> str:
    """Return the first of `files`, and how many more there are."""
    more = f" and {len(files) - _FILES_SHOWN:,} more" if files[_FILES_SHOWN:] else ""
    return ", ".join(files[:_FILES_SHOWN]) + more
