"""Describe the crash with which a run on a *crash state* begins. Such a run starts a cluster on the
disks that a crash of all nodes could have left. The text says how and when they were crashed, and
lists the file operations around that moment.
"""

from typing import Final

from reprise.harness.records.cluster_states import ClusterCrash, crash_of
from reprise.harness.run_result import RunResult

_STAGES: Final = {
    "load": "under load",
    "clean stop": "while a follower was being restarted",
    "three restarts without a write": "while a follower was restarted three times",
}
"""The stages, as runs store them, whose names cannot follow "during the"."""


def failed_node(results: RunResult) -> str:
    """Return the node that the first finding names, or ``""``."""
    return next((str(found.get("node", "")) for found in results.evidence), "")


def state_phrase(crash: ClusterCrash) -> str:
    """Return how and when all nodes were crashed."""
    how = "a kill" if crash.loss == "kill" else "a power loss"
    when = _STAGES.get(crash.stage, f"during the {crash.stage}")
    phrase = f"{how} of all nodes at {crash.at_ns / 1e9:.3f} s, {when}"
    phrase += f"; then version {crash.upgrade} starts" if crash.upgrade else ""
    later = "; then further restarts, writes and maintenance"
    return phrase + later if crash.second_life else phrase


def state_lines(results: RunResult) -> list[str]:
    """Return the file operations around the crash, if the run is a crash state. They are those of
    the node that has failed, or else of the one that the crash was aimed at.
    """
    crash = crash_of(results)
    if crash is None:
        return []
    lines = [f"  crash:     {state_phrase(crash)}"]
    node = failed_node(results) if failed_node(results) in crash.operations else crash.node
    if around := crash.operations.get(node):
        rows = {"had done": around.before[-3:], "had not done": around.after[:2]}
        rows[f"lost {around.lost_count:,}, first"] = around.lost[:2]
        for what, operations in rows.items():
            labels = [f"{node} {what}", *[""] * len(operations)]
            lines += [
                f"    {label:<19} {operation}"
                for label, operation in zip(labels, operations, strict=False)
            ]
    return lines
