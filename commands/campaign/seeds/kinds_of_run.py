"""The kinds of run in the search of a system: how often each comes, how long it is, and its load.

These are only tables; `commands.campaign.seeds.seed_plan` makes the plan of a seed from them.
"""

from __future__ import annotations

from typing import Final, NamedTuple

from reprise.nemesis.episodes.planned_faults import PLANNED_FAULTS
from reprise.nemesis.episodes.program_schedule import MESSAGES
from reprise.nemesis.episodes.schedule import EPISODES
from reprise.nemesis.timed import TIMED


class LoadChoices(NamedTuple):
    """The rates from which a seed draws one, and the same for `Drawn.writes_max`."""

    rates_hz: tuple[float, ...]
    writes_max: tuple[int, ...] = (0,)


class Size(NamedTuple):
    """A kind of run's shares of the seeds, and the length and load of an early seed."""

    cluster_share: int
    single_share: int
    seconds: float
    load: LoadChoices


class RunKind(NamedTuple):
    """A kind of run. A simulation costs processor time for each operation and none for waiting, so
    its seeds are shorter and have less load. Jobs have that load in real time too.
    """

    name: str
    real_time: Size
    simulated: Size


_QUIET: Final = LoadChoices((5.0, 20.0), writes_max=(10,))
_LIGHT: Final = LoadChoices((20.0, 40.0, 40.0, 100.0), writes_max=(10, 30, 100))
_THIN: Final = LoadChoices((10.0, 20.0), writes_max=(5,))
_STEADY: Final = LoadChoices((20.0, 40.0), writes_max=(10,))
_EVEN: Final = LoadChoices((20.0,), writes_max=(10,))
_BRISK: Final = LoadChoices((100.0,))
_MIXED: Final = LoadChoices((60.0, 100.0, 100.0, 300.0))
_MEDIUM: Final = LoadChoices((100.0, 200.0, 300.0))
_HEAVY: Final = LoadChoices((1000.0,))
_FULL: Final = LoadChoices((5000.0,))
WITH_EVENTS: Final = LoadChoices((40.0, 60.0), writes_max=(20, 20, 100))
"""For the episodes of a store that prints what it applies. Its events show a mistake without a
client's help, so processor time is better spent on more runs at once than on more operations.
"""

CRASH: Final = "crash"
"""A moment of load, and then the crash of all nodes that ends every run with episodes. It is the
cheapest run that can lose a write, so a long search begins with it. It also has the planned fault
that takes the files of a first start, for which the list of a cluster would begin too late.
"""
FULL_SPEED: Final = "full speed"
ONE_NODE: Final = "one node"
MORE_NODES: Final = "more nodes"
MUCH_DATA: Final = "much data"
DENSE: Final = "dense"
QUIET: Final = "quiet"
DAMAGE: Final = "damage"
"""Only with ``--nemesis all``. Its values are large, because damage matters most to data that has
left the log.
"""

# fmt: off
KINDS: Final = (
    # Size(share in a cluster, share on a single node, seconds, load)
    #                in real time                in simulation
    RunKind(EPISODES,   Size(12, 5, 12.0, _MIXED),  Size(12, 5, 3.0, _LIGHT)),
    RunKind(FULL_SPEED, Size( 1, 2,  4.0, _FULL),   Size( 1, 2, 0.5, _HEAVY)),
    RunKind(DAMAGE,     Size( 9, 0, 10.0, _MEDIUM), Size( 9, 0, 6.0, _MEDIUM)),
    RunKind(ONE_NODE,   Size( 2, 0, 10.0, _MEDIUM), Size( 1, 0, 3.0, _LIGHT)),
    RunKind(TIMED,      Size( 0, 0,  0.0, _MEDIUM), Size( 3, 1, 5.0, _LIGHT)),
    RunKind(DENSE,      Size( 1, 1,  8.0, _MEDIUM), Size( 1, 1, 4.0, _LIGHT)),
    RunKind(MORE_NODES, Size( 1, 0, 12.0, _MIXED),  Size( 1, 0, 4.0, _LIGHT)),
    RunKind(MUCH_DATA,  Size( 1, 1,  8.0, _HEAVY),  Size( 1, 1, 4.0, _MEDIUM)),
    RunKind(QUIET,      Size( 1, 1, 15.0, _QUIET),  Size( 1, 1, 8.0, _QUIET)),
    RunKind(MESSAGES,   Size( 6, 0, 12.0, _STEADY), Size( 6, 0, 6.0, _THIN)),
    RunKind(PLANNED_FAULTS,   Size( 0, 0, 36.0, _EVEN),   Size( 0, 0, 14.0, _EVEN)),
    RunKind(CRASH,      Size( 0, 0,  0.5, _MEDIUM), Size( 0, 0, 0.5, _BRISK)),
)
"""Of two kinds with equal shares, the upper one comes first in a search. `PLANNED_FAULTS` has its
own turns, and its seconds are what the planned faults of one seed may cost. `MESSAGES` is only for
clusters that name no leader: most other episodes are about the failover of a replicated log, which
such a system need not have.
"""
# fmt: on

GROWTH_SEEDS: Final = 12
GROWTH_MAX: Final = 3
"""Seeds grow by their `Size.seconds` every `GROWTH_SEEDS` seeds, up to `GROWTH_MAX` times that."""
SINGLE_NODE_LENGTH: Final = 0.5
"""Episodes on a single node wait for no failover, so its seeds get this part of their seconds."""
TRANSACTIONS_AT_FULL_SPEED: Final = 6
"""How many times its share `FULL_SPEED` has if only transactions are searched on a single node:
isolation fails under contention.
"""
CLUSTER_LIST_LENGTH: Final = 0.8
"""In a cluster, a seed with planned faults has this part of its seconds."""
SHORT_LISTED_SEEDS: Final = 2
"""After so many seeds, the planned faults of an application get `LATER_FAULTS_S` in any world. The
first ones find most bugs, and a short run is quick to confirm; later ones save starts and endings.
"""
LATER_FAULTS_S: Final = next(
    kind.real_time.seconds for kind in KINDS if kind.name == PLANNED_FAULTS
)
ALL_LEAD_EVERY: Final = 3
"""In one of so many seeds of `EPISODES`, each node leads before the closing crash."""

CLUSTER_EPISODES: Final = (
    "leader_cut_off",
    "bare_majorities",
    "clean_restarts",
    "elections",
    "all_maintenance",
    "between_rounds",
    "torn_writes",
    "failing_disk",
    "lagging_followers",
    "leader_frozen",
    "interrupted_failovers",
    "wrong_clocks",
    "state_transfer",
    "crashes_in_recovery",
    "partial_partition",
    "failing_maintenance",
    "idle_clients",
    "member_replaced",
    "elections",
    "late_messages",
)
FIRST_ON_ONE_NODE: Final = ("losses_in_syncs",)
"""Every seed of `ONE_NODE` begins so. The list of faults and the crash states are for the usual
number of nodes, so nothing else aims at the syncs of a node that has no peer to repair it.
"""
FIRST_WITH_EVENTS: Final = ("leader_cut_off", "late_messages", "elections", "idle_clients")
SINGLE_EPISODES: Final = (
    "all_maintenance",
    "torn_writes",
    "between_rounds",
    "clean_restarts",
    "crashes_in_recovery",
    "wrong_clocks",
)
"""The kinds of episode with which seeds begin, in turns; for nodes that fail over, and for others.
A minute has time for few episodes, so random ones would leave out whole kinds of fault. Cheap kinds
come early. Elections come twice, because the program's own timers decide whether one goes as it
was meant to. What the list of faults covers is not among them. If the nodes print what they
acknowledge, the list has many crashes that test their logs, so elections and messages come first.
"""
