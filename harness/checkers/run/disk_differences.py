"""Turn a checker's failure into unknown if a node's disk has refused a system call that ext4 would
carry out.

Nodes run on Reprise's own FUSE file system, which can lose unsynced data but does not support every
call. The failure may follow from such a refusal, which is Reprise's fault and not the program's.
"""

from collections.abc import Mapping, Sequence
from typing import Any, Final

from reprise.harness.checkers.checker import Verdict
from reprise.harness.checkers.finding import Finding

DISK_DIFFERENCES: Final = "disk_differences"
"""In the final state of a node, if it has any: these calls."""


def differences_in(final_state: Mapping[str, Any]) -> dict[str, Sequence[str]]:
    """Return the refused calls of each node that has any."""
    return {
        node: calls
        for node, groups in final_state.items()
        if (calls := groups.get("0", {}).get(DISK_DIFFERENCES))
    }


def describe_refusals(differences: Mapping[str, Sequence[str]]) -> str:
    """Return a sentence that names the nodes and the calls."""
    calls = ", ".join(dict.fromkeys(call for calls in differences.values() for call in calls))
    return f"unlike ext4, the disk of {', '.join(differences)} did not carry out {calls}"


def doubted(name: str, verdict: Verdict, differences: Mapping[str, Sequence[str]]) -> Verdict:
    """Return the `verdict` of the checker `name`, or unknown in place of a failure."""
    if verdict.valid is not False or not differences:
        return verdict
    failure = verdict.evidence[0]["what"] if verdict.evidence else "the check has failed"
    what = f"{describe_refusals(differences)}, and this may follow from that: {failure}"
    found = Finding(checker=name, what=what, blocks_pass=True)
    return Verdict(valid="unknown", facts=verdict.facts, evidence=[found])
