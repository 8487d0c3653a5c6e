"""Group the findings of a run by the event behind them, and word its accepted causes.

One crash is found in the node's exit, in its log, and in its failure to come back. A page gives it
one card. If its cause is accepted, the page and the console fold all of it into one line.
"""

from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

from reprise.harness.checkers.finding import Finding
from reprise.harness.checkers.finding_order import FindingKind
from reprise.harness.checkers.signature import cause_in, error_and_location
from reprise.harness.records.cause_groups import signature_of
from reprise.reports.wording import counted


class Incident(NamedTuple):
    """One kind of finding, and the kinds that merely follow from it."""

    cause: FindingKind
    consequences: list[FindingKind]

    @property
    def is_accepted(self) -> bool:
        """Whether it has no part in the verdict."""
        return self.cause.first.is_accepted

    @property
    def kinds(self) -> list[FindingKind]:
        """The cause, and then its consequences."""
        return [self.cause, *self.consequences]


def incidents(kinds: Sequence[FindingKind]) -> list[Incident]:
    """Return each of `kinds` in exactly one incident. Two causes never share one."""
    found = [Incident(kind, []) for kind in kinds if not kind.first.is_consequence]
    # Unless a finding names its cause, that is the failure of a node,
    # see `harness.checkers.consequences`.
    of_nodes = [
        incident
        for incident in found
        if incident.cause.first.node and not incident.cause.first.operations
    ]
    down = {finding.node for kind in kinds for finding in findings_of(kind) if finding.stays_down}
    for kind in kinds:
        if not kind.first.is_consequence:
            continue
        named = [incident for incident in found if _signature(incident.cause) == kind.first.follows]
        if named:
            named[0].consequences.append(kind)
        elif of_nodes:
            nearest = max(
                of_nodes, key=lambda incident: _nearness(incident.cause, kind.first, down)
            )
            nearest.consequences.append(kind)
        else:
            found.append(Incident(kind, []))
    return found


def excused_checkers(found: Sequence[Incident]) -> set[str]:
    """Return the checkers that have found nothing but accepted causes and their consequences."""
    every = {kind.first.checker for incident in found for kind in incident.kinds}
    counting = [incident for incident in found if not incident.is_accepted]
    return every - {kind.first.checker for incident in counting for kind in incident.kinds}


def findings_of(kind: FindingKind) -> list[Finding]:
    """Return all findings of one kind."""
    return [kind.first, *kind.others]


def _signature(kind: FindingKind) -> str:
    return cause_in(kind.first).signature.stored


def _nearness(cause: FindingKind, consequence: Finding, down: set[str]) -> tuple[bool, bool, bool]:
    """Return whether a cause has the same error, the same node, and a node that stayed `down`."""
    nodes = {finding.node for finding in findings_of(cause)}
    has_same_error = error_and_location(cause.first) == error_and_location(consequence)
    return (
        bool(consequence.message) and has_same_error,
        consequence.node in nodes,
        not down.isdisjoint(nodes),
    )


def accepted_phrase(groups: Sequence[Mapping[str, Any]]) -> str:
    """Count the causes that the user has accepted, and those that needed no entry."""
    listed = {signature_of(group) for group in groups if group["entries"]}
    known = {signature_of(group) for group in groups} - listed
    counts = (
        (len(listed), "accepted cause", "accepted causes"),
        (len(known), "known weakness of a dependency", "known weaknesses of dependencies"),
    )
    return " and ".join(counted(count, singular, many) for count, singular, many in counts if count)
