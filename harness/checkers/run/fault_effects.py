"""Find the faults of a run that had no effect, such as a partition between nodes that never talk.

Checkers leave these *idle* faults out of their counts, so that a pass does not rest on them. The
input is what the world, which runs the nodes, has observed of each (`cluster.effects`): its peers,
its disk operations, and the faults that it never met.

These faults are idle:

* a kill, a power loss or a pause of a node that was already down;
* a failing or full disk, if no write or sync got the error;
* a held connection, if no packet was held;
* a torn write, if no write spanned two sectors and was cut short (``-o value_bytes`` makes writes
  longer);
* a partition that cuts no link which the nodes use, for example because they use Unix sockets.
"""

from collections import Counter

from reprise.cluster.effects import EFFECTS, Effects
from reprise.cluster.trace import Fault
from reprise.harness.checkers.checker import Run

WITHOUT_EFFECT, WRITES_TORN = "faults_without_effect", "writes_torn"
"""Facts: a table by action, and a count."""
TEAR = "tear"

_OPERATIONS_OF_A_START = 10
"""So many may go into an identity or a count of starts, while the data is elsewhere."""


def effects_of(run: Run) -> dict[str, Effects]:
    """Return the effects by node, if the run has watched them."""
    states = {node: groups.get("0") or {} for node, groups in run.final_state.items()}
    return {node: state[EFFECTS] for node, state in states.items() if EFFECTS in state}


def may_use_disk(effects: Effects) -> bool:
    """Return whether the load may have gone to the disk of a node."""
    operations = effects.disk_operations
    return operations is None or operations > _OPERATIONS_OF_A_START * len(effects.down_ns)


def idle_cuts(run: Run) -> list[Fault]:
    """Return the cuts that separated no nodes, or only nodes which never talk."""
    peers = {
        node: effect.peers for node, effect in effects_of(run).items() if effect.peers is not None
    }

    def talk(link: str) -> bool:
        first, _, second = link.partition(">")
        return second in peers.get(first, [second]) or first in peers.get(second, [first])

    cuts = [event for event in run.trace if isinstance(event, Fault) and event.action == "cut"]
    return [cut for cut in cuts if not any(map(talk, cut.target.split()))]


def idle_faults(run: Run) -> list[Fault]:
    """Return the events of the faults that had no effect."""
    unmet = [fault for effects in effects_of(run).values() for fault in effects.unmet]
    return [*idle_cuts(run), *unmet, *run.unmet_faults]


def without_effect(run: Run) -> Counter[str]:
    """Return how many faults had no effect, by their action or as `TEAR`."""
    counts = Counter(fault.action for fault in idle_faults(run))
    for effects in effects_of(run).values():
        counts[TEAR] += effects.tears_armed - effects.writes_torn
    return +counts
