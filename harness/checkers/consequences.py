"""Mark the findings that merely follow from another, so that one bug is one cause.

A node that refuses to start also fails to come back, and its system may fail to serve. These
findings stay in the results, but are no causes. Wrong or lost data is never a consequence.
"""

from collections.abc import Mapping, Sequence

from reprise.cluster.trace import Event
from reprise.harness.checkers.exits import exit_that_keeps_down
from reprise.harness.checkers.finding import Finding
from reprise.harness.checkers.run.rejoin import REPAIR_CURES
from reprise.harness.checkers.signature import error_and_location
from reprise.harness.checkers.traits import PromiseKind


def mark_consequences(
    found: Mapping[PromiseKind, Sequence[Finding]], trace: Sequence[Event]
) -> None:
    """Set ``is_consequence`` in the findings of failed checkers, which are given by promise."""
    # A panic that ends a node is found in its exit and again in its log.
    first_checker: dict[tuple[str, str, str], str] = {}
    for finding in found["nodes"]:
        first = first_checker.setdefault(
            (finding.invariant, *error_and_location(finding)), finding.checker
        )
        if finding.message and first != finding.checker:
            finding["is_consequence"] = True
    failed = dict.fromkeys(finding.node for finding in found["nodes"])

    def down_at(symptom: Finding) -> list[str]:
        return [node for node in failed if exit_that_keeps_down(trace, node, symptom.time_ns or 0)]

    for finding in found["recovery"]:
        if finding.invariant == REPAIR_CURES:
            continue
        down = down_at(finding)
        if exit_that_keeps_down(trace, finding.node, finding.time_ns or 0):
            # Where programs may exit, this finding is the only one with the reason.
            explained = [
                error_and_location(other) for other in found["nodes"] if other.node == finding.node
            ]
            follows = finding.node in down and (
                not finding.message or error_and_location(finding) in explained
            )
        else:
            # It may wait for the nodes that are down, but not if the system serves without them.
            follows = bool(down and found["progress"])
        if follows:
            finding["is_consequence"] = True
    for finding in found["progress"]:
        down = down_at(finding) + [other.node for other in found["recovery"] if other.stays_down]
        if finding.node in down or (down and not finding.node):
            finding["is_consequence"] = True
