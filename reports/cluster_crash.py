"""The words for the crash with which a crash state of a cluster begins."""

from harness.records.cluster_states import ClusterCrash, crash_of
from harness.run_result import RunResult


def state_phrase(crash: ClusterCrash) -> str:
    """Return how and when all nodes were crashed."""
    how = "a kill" if crash.loss == "kill" else "a power loss"
    words = f"{how} of all nodes at {crash.at_ns / 1e9:.3f} s, in the stage “{crash.stage}”"
    words += f"; then version {crash.upgrade} starts" if crash.upgrade else ""
    later = "; then a second life with restarts, writes and maintenance"
    return words + later if crash.second_life else words


def state_lines(results: RunResult) -> list[str]:
    """Return the file operations around the crash, if the run is a crash state. They are those of
    the node that the crash was aimed at, and of the one that its first finding names.
    """
    crash = crash_of(results)
    if crash is None:
        return []
    lines = [f"  crash:     {state_phrase(crash)}"]
    blamed = [found.get("node", "") for found in results.evidence[:1]]
    for node in dict.fromkeys([*blamed, crash.node]):
        if around := crash.operations.get(node):
            rows = {"had done": around.before[-3:], "was to do": around.after[:2]}
            rows[f"lost {around.lost_count:,}, first"] = around.lost[:2]
            for what, operations in rows.items():
                labels = [f"{node} {what}", *[""] * len(operations)]
                lines += [
                    f"    {label:<19} {one}" for label, one in zip(labels, operations, strict=False)
                ]
    return lines
