"""A checker that only counts: which kinds of Raft event the nodes of each service have printed. A
search plans crashes after these.
"""

from collections import Counter, defaultdict

from reprise.cluster.node_names import service_of
from reprise.cluster.raft_events import KINDS
from reprise.harness.checkers.checker import Run, Verdict
from reprise.harness.checkers.run.episode_facts import EVENTS_SEEN
from reprise.harness.checkers.traits import Traits
from reprise.harness.planned_fault_names import EventSite


class EventSites:
    """Always valid."""

    name = "kinds of event"
    traits = Traits(promise="none", judges_part=True)

    def check(self, run: Run) -> Verdict:
        """See `Checker`; the fact is `EVENTS_SEEN`."""
        counts = Counter((event.node, type(event.body)) for event in run.raft_events)
        sites: defaultdict[str, Counter[str]] = defaultdict(Counter)
        for node in sorted({node for node, _ in counts}):
            for kind, body in KINDS.items():
                if count := counts[node, body]:
                    sites[service_of(node)][str(EventSite(kind))] += count
        seen = {service: dict(kinds) for service, kinds in sites.items()}
        return Verdict(valid=True, facts={EVENTS_SEEN: seen} if seen else {})
