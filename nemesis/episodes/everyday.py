"""The faults that production brings each service of an application, as a list of episodes. Pure.

An *entry* is one fault at one service. It ends when the application has done its earlier work, so
that the next entry cannot cure what this one has left stuck.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from functools import partial
from typing import Any, Final, NamedTuple

from cluster.node_names import service_of
from harness.checkers.run.episode_facts import ENTRY, NO_FAULT, entry_name
from harness.generator import Context, Generatorish, RandomSource, nemesis, once
from nemesis.episodes.schedule import Author, Scope, Steps
from nemesis.episodes.steps import EPISODE
from nemesis.targets import shuffled

EVERYDAY: Final = "everyday faults"
"""The kind of run whose episodes are entries."""

MESSAGE_CRASHES: Final = 6
"""An entry crashes a service at so many kinds of message. The others get a later turn."""
BURST_S: Final = 1.5
"""A service is made busy with the operations of so many seconds at once."""
IDLE_MS: Final = 500
"""After so long without a write, a service has nothing left to do."""
POWER_OFF_MS: Final = 500
OUTAGE_MIN_S: Final = 3.0
"""A pause or a partition is at least longer than the usual timeout of clients."""
CLIENTS_NOTICE: Final = 4
"""The entries of a service with clients wait as if they took so many times as long. A client learns
that its request may be half done, but what a worker leaves half done was acknowledged long ago.
"""


class Fault(NamedTuple):
    """`verb` makes it, if the service may have all of `needs`. It takes about `cost_s`, apart from
    the outage if it `outlasts_leases`.
    """

    name: str
    verb: str
    needs: tuple[str, ...]
    cost_s: float
    outlasts_leases: bool = False
    turns: int = 1
    """A cheap fault strikes again, because even a busy worker may be between two jobs."""


_AT_MESSAGE: Final = "crash-at-next-message"
BURST: Final = Fault(NO_FAULT, "burst", (), 1)
PARTITION: Final = Fault("partition", "cut", ("cut",), 3, outlasts_leases=True)
POWER_LOSS: Final = Fault("power loss", "power", ("power",), 5)
OF_OWN_SERVICES: Final = (
    Fault("clean stop", "stop", ("stop",), 3, turns=2),
    Fault("crashes at messages", _AT_MESSAGE, ("kill", _AT_MESSAGE), 4),
    Fault("kill of one process", "kill-process", ("kill", "kill-process"), 3, turns=2),
    Fault("kill", "kill", ("kill",), 6),
    Fault("long pause", "pause", ("pause",), 0, outlasts_leases=True),
)
OF_DEPENDENCIES: Final = (
    Fault("restart", "stop", ("stop",), 4),
    POWER_LOSS,
    Fault("lost replies", _AT_MESSAGE, ("kill", _AT_MESSAGE), 5),
    PARTITION,
)


class Target(NamedTuple):
    """A service, with what episodes may do to it."""

    scope: Scope
    is_dependency: bool = False
    has_clients: bool = False


class Entry(NamedTuple):
    """One `fault` at one service, in a system whose leases end within `settle_s`."""

    target: Target
    fault: Fault
    settle_s: float = 0.0

    @property
    def name(self) -> str:
        """Its name in scenarios and results."""
        return entry_name(service_of(self.target.scope.nodes[0]), self.fault.name)

    @property
    def outage_s(self) -> float:
        """How long the service is away on purpose."""
        return max(OUTAGE_MIN_S, self.settle_s + 1) if self.fault.outlasts_leases else 0.0

    @property
    def cost_s(self) -> float:
        """About how long it takes where programs start quickly."""
        return self.fault.cost_s + self.outage_s


def entries_of(target: Target, faults: Collection[Fault], settle_s: float) -> list[Entry]:
    """Return an entry for each of `faults` that the service may have."""
    return [Entry(target, one, settle_s) for one in faults if {*one.needs} <= {*target.scope.verbs}]


def cheapest_first(entries: Collection[Entry]) -> list[Entry]:
    """Return `entries` in the order in which a search tries them."""

    def weight(entry: Entry) -> float:
        is_noticed = entry.target.has_clients and entry.fault != BURST
        return entry.cost_s * (CLIENTS_NOTICE if is_noticed else 1)

    return sorted(entries, key=weight)


def draw_entry(entry: Entry, node: str, rate_hz: float, random: RandomSource) -> Steps:
    """Return the steps of `entry`. A fault of an own service hits `node`, and its peers go on."""
    author, verb = Author(entry.target.scope, random), entry.fault.verb
    operations = max(2, round(BURST_S * rate_hz))
    if entry.fault == BURST:
        return [f"burst {2 * operations}", "await-work"]
    if verb == _AT_MESSAGE:
        crashes = [f"{verb} all kill {author.seed()}" for _ in range(MESSAGE_CRASHES)]
        restart = ["restore all", "await-writes 1"]
        return [*(step for crash in crashes for step in (crash, *restart)), "await-work"]
    fault = [f"{verb} {'all' if entry.target.is_dependency else node}"]
    if verb == "kill-process":
        fault = [f"{verb} all {author.seed()}"]
    if outage_ms := POWER_OFF_MS if entry.fault == POWER_LOSS else round(1000 * entry.outage_s):
        fault.append(f"sleep {outage_ms}")
    # A server is busy during the burst, and work in the background only a moment later.
    is_in_burst = entry.target.has_clients and author.pick(True, False)
    busy = [f"burst {operations}", *([] if is_in_burst else ["await-busy"])]
    idle = ["hold-writes", f"sleep {IDLE_MS}"]
    # Own services lose the work that they hold. Users of a dependency get stuck while they wait,
    # and its lost replies strike them at work anyway.
    usual, other = (idle, busy) if entry.target.is_dependency else (busy, idle)
    moments = [usual] * entry.fault.turns + author.pick([], [], [other])
    return [step for moment in moments for step in (*moment, *fault, "await-work")]


def everyday_episodes(entries: Sequence[Entry], rate_hz: float) -> Generatorish:
    """Return one episode for each of `entries`, under a load of `rate_hz`."""

    def draw(entry: Entry, context: Context) -> dict[str, Any]:
        order = shuffled(context, entry.target.scope.nodes)
        value = {
            ENTRY: entry.name,
            "steps": draw_entry(entry, order[0], rate_hz, context.random),
            "order": order,
            "end_ns": entry.target.scope.end_ns,
        }
        return {"f": EPISODE, "value": value}

    return nemesis([once(partial(draw, entry)) for entry in entries])
