"""The versions of the rules by which a system is run and checked.

A stored run must replay as it ran, so a release that changes what a run does gives that change a
switch here. This is the only module that compares versions; all others ask for a switch.
docs/earlier-releases.md tells users the same.
"""

from dataclasses import dataclass
from typing import Annotated, Final

import msgspec

FIRST: Final = 1
NEWEST: Final = 8
Version = Annotated[int, msgspec.Meta(ge=FIRST, le=NEWEST)]


class _Since:
    """A switch that is on from `version` on."""

    def __init__(self, version: int) -> None:
        self._version = version

    def __get__(self, rules: "Rules", _owner: type) -> bool:
        return rules.version >= self._version


@dataclass(frozen=True)
class Rules:
    """The switches of one version."""

    version: int = NEWEST

    has_strict_workloads = _Since(2)
    """The workloads check more than `workloads.on_systems.OnSystem.first_rules` do."""
    reads_back = _Since(3)
    """A run watches the effects of jobs, and has the ending of `workloads.ending`."""
    excuses_exits = _Since(4)
    """A node may exit while a node that it needs is away."""
    reads_stacks = _Since(4)
    """A compose file is read as ``up`` does, and a protocol brings more than a client."""
    restores_singly = _Since(5)
    """Nodes that an episode has cut off together come back one by one."""

    has_silent_power_losses = _Since(6)
    """The peers of a node that loses power get no end of their connections."""
    asks_for_backtraces = _Since(6)
    asks_why_nodes_exit = _Since(6)
    """The excuse for an exit also depends on logs and traffic."""
    reads_whole_replies = _Since(6)
    """`HttpClient` knows 404, JSON Lines and replies that a crash has cut off."""
    reads_whole_messages = _Since(6)
    """The kind of a message depends on more than its beginning."""
    hits_services_equally = _Since(6)
    """All services have the same share of the crashes at messages."""
    awaits_work = _Since(6)
    """Episodes and the closing crash wait for the work that clients have handed in."""
    cuts_waits_short = _Since(6)
    """A run that has failed or is stuck makes no further faults, and ends its long waits."""
    follows_each_operation = _Since(6)
    """Each kind of operation must work again after the faults."""
    has_thorough_promises = _Since(6)
    """A promise repeats its last writes and reads, and its findings name their asserts."""
    accepts_narrowly = _Since(6)
    """An accepted cause covers neither a failed repair nor the other asserts of its rule."""

    probes_login = _Since(7)
    """The protocol ``etcd`` reads a key at each start."""
    masks_all_secrets = _Since(7)
    """A simulation masks the values in all files of variables; ``await-log`` sees them unmasked."""
    has_large_values = _Since(7)
    """Generated values are so large that a story can recognise them."""
    finds_vanished_work = _Since(7)
    """One relapse of an eventual rule can be a finding."""

    exact_faults_must_strike = _Since(8)
    """A scenario's `must_strike` counts, and its faults see the events during episodes too."""
    retries_listed_values = _Since(8)
    """The ending of a promise repeats a write for each listed value that has stopped working."""
    lists_places = _Since(8)
    """Every system has a list of faults, with an entry for each file operation and child."""
    compares_at_calm = _Since(8)
    """Replicas are compared at every calm and under promises, and installs are observed."""
    runs_as_in_production = _Since(8)
    """Databases use UTF-8, `Node.run` has the node's variables, and a restart needs a condition."""
    keeps_library_logs = _Since(8)
    """What the libraries of clients log goes to ``clients.log``."""
    masks_up_to_root = _Since(8)
    """A simulation also masks the files of variables in the folders above the system's."""
    has_one_exit_rule = _Since(8)
    """A process that has lived through an outage may give up at any time, but never crash."""
    spares_slow_readers = _Since(8)
    """The reader of a single or slow node waits for an answer as long as other clients do."""
    awaits_first_answers = _Since(8)
    """Drawn faults wait until each operation of the load has got an answer."""
    looks_for_stuck_nodes = _Since(8)
    """When work is overdue or clients are not served, a run looks where its nodes wait."""
    prepares_services_once = _Since(8)
    """Simulated seeds share the prepared files of the first service, whichever that is."""
    polls_thinly = _Since(8)
    """While a single read waits for earlier work, the load is as thin as in an outage."""

    @property
    def is_outdated(self) -> bool:
        """Whether a scenario must name this version to get it."""
        return self.version < NEWEST

    @property
    def newest_with_same_faults(self) -> "Rules":
        """The newest rules under which a seed draws the faults that it draws under these."""
        return Rules(NEWEST if self.version >= 7 else max(self.version, 4))

    @property
    def newest_with_same_preparation(self) -> "Rules":
        """The newest rules under which nodes are prepared by the same commands as under these."""
        return Rules(NEWEST if self.runs_as_in_production else 7)


NEWEST_RULES: Final = Rules()
