"""Collect the crash sites of one service while the nemesis runs its episodes (scripts of faults and
waits).

A *crash site* is an operation on one kind of file in one *phase* of a node (serving, starting,
catching up), or one of its child processes. The counts go into the results of the run, and the
search then plans a fault for each site.

Such a planned fault must be able to reach its site again. So nodes are watched only in situations
that its episode brings about itself, and not during a failover, a clean stop or an error of their
disk.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Sequence
from typing import Any, Final, NamedTuple, cast, get_args

from reprise.cluster.ledger import LedgerRecord
from reprise.cluster.node_names import service_of
from reprise.cluster.systems.dependency import Dependency
from reprise.cluster.systems.services import is_worker, kind_of, tells_leader
from reprise.cluster.worlds.disks.file_kinds import kind_of_path
from reprise.cluster.worlds.world import DiskOperation, Programs
from reprise.harness.planned_fault_names import (
    BUSY,
    CATCHING_UP,
    CHILDREN_MAX,
    OVERWRITE,
    RUNNING,
    SERVING,
    STARTING,
    STARTING_CLEANLY,
    TOP_FOLDER,
    ChildSite,
    CrashSite,
    FileSite,
    target_name,
)
from reprise.nemesis.episodes.faults import Faults
from reprise.nemesis.episodes.random_names import with_random_names_joined

_OPERATIONS: Final = frozenset(get_args(DiskOperation))
_RANDOM_NAMES_MIN: Final = 10
"""One start may well create a few files of different kinds, each of them once."""


class _Stretch(NamedTuple):
    """What a node does since the record `position` in the ledger of its disk."""

    phase: str
    position: int


class CrashSiteWatch:
    """Counts the crash sites that nodes reach. It does nothing before `begin`, which only the
    episodes of planned faults call, so other episodes do not pay for it.
    """

    def __init__(self, faults: Faults) -> None:
        self._faults, self._world = faults, cast("Programs", faults.world)
        self._is_on = self._has_roles = self._is_worker = False
        self._leader = ""
        self._stretches: dict[str, _Stretch] = {}
        self._stopped: Sequence[str] = ()
        """The nodes that were stopped cleanly since all have served."""
        self._seen: defaultdict[str, Counter[CrashSite]] = defaultdict(Counter)

    async def begin(self) -> None:
        """Begin to watch, unless the service is a dependency."""
        members = self._faults.members
        kind = kind_of(cast("Any", self._world).system, service_of(members[0]))
        self._is_on = not issubclass(kind, Dependency)
        self._has_roles = len(members) > 1 and tells_leader(kind)
        self._is_worker = is_worker(kind)
        await self.all_serve()

    async def all_serve(self) -> None:
        """Note that no fault is in force, and that all nodes have caught up."""
        if self._is_on:
            self._enter([*self._stretches], "")
            self._leader = await self._faults.leader() if self._has_roles else ""
            self._stopped = ()
            if self._leader or not self._has_roles:
                self._enter(self._faults.serving(), SERVING)

    def before(self, verb: str, nodes: Sequence[str] = (), *words: str) -> None:
        """Note that a step begins."""
        if verb in ("stop", "fail-disk", "roll-back", "wipe"):
            self._leave(nodes)
        if verb in (
            "upgrade",
            "downgrade",
            "save-backup",
            "restore-backup",
            "restore-to-new-nodes",
        ):
            self._leave(self._faults.members)
        if verb == "stop":
            self._stopped = nodes
        if verb == "maintain":
            self._enter([node for node in nodes if node in self._stretches], RUNNING + words[0])

    def after(self, verb: str) -> None:
        """Note that a step has ended."""
        self._leave([*self._faults.out])
        if verb == "await-maintenance":
            self._enter([*self._stretches], SERVING)
        if verb in ("burst", "await-busy", "kill-process"):  # a child may live for one job only
            self._count_children()

    def restoring(self) -> None:
        """Note that all faults are about to be undone. A return counts if all others serve."""
        out = self._faults.out
        if len(out) != 1 or self._leader in out or self._faults.failing:
            return
        [(node, how)] = out.items()
        if how == "down":
            self._enter([node], STARTING_CLEANLY if node in self._stopped else STARTING)
        elif len(self._faults.members) > 1 and not self._is_worker:
            self._enter([node], CATCHING_UP)

    def starting_servers(self) -> list[str]:
        """Return the nodes whose start ends when they are ready. That of a worker has no such
        moment, and lasts until it has done its earlier work.
        """
        phases = () if self._is_worker else (STARTING, STARTING_CLEANLY)
        return [node for node, stretch in self._stretches.items() if stretch.phase in phases]

    def all_are_ready(self) -> None:
        """Note that the starts are over."""
        self._enter(self.starting_servers(), "")

    def add(self, node: str, counts: Counter[FileSite]) -> None:
        """Note how often `node` has come to these crash sites."""
        for site, count in with_random_names_joined(counts, _RANDOM_NAMES_MIN).items():
            if self._is_on:
                self._seen[self._target(node)][site] += count

    def take(self) -> dict[str, dict[str, int]]:
        """Return how often each target has come to each crash site since the last call."""
        for node, stretch in [*self._stretches.items()]:
            self._enter([node], stretch.phase)
        seen, self._seen = self._seen, defaultdict(Counter)
        return {
            target: {str(site): count for site, count in sorted(sites.items(), key=str)}
            for target, sites in seen.items()
            if sites
        }

    def _leave(self, nodes: Sequence[str]) -> None:
        is_failover = self._leader in nodes or (nodes and not self._faults.has_majority())
        self._enter([node for node in self._stretches if is_failover or node in nodes], "")

    def _enter(self, nodes: Sequence[str], phase: str) -> None:
        """Count what `nodes` did in their last phase, and begin `phase`; ``""``: none."""
        if not self._is_on or "disk-ledger" not in self._faults.world.capabilities:
            return
        for node in nodes:
            if stretch := self._stretches.pop(node, None):
                self._count_operations(node, stretch)
            if phase:
                self._stretches[node] = _Stretch(phase, self._world.disk_position(node))

    def _count_operations(self, node: str, stretch: _Stretch) -> None:
        records = self._world.disk_records(node, stretch.position)
        self.add(node, file_sites(records, stretch.phase))

    def _count_children(self) -> None:
        if self._is_on and "process-kills" in self._faults.world.capabilities:
            for node in self._faults.serving():
                numbers = [child.number for child in self._world.children(node)]
                sites = [ChildSite(number, BUSY) for number in numbers if number <= CHILDREN_MAX]
                self._seen[self._target(node)].update(sites)

    def _target(self, node: str) -> str:
        role = "leader" if node == self._leader else "follower"
        return target_name(service_of(node), role if self._has_roles else "")


def file_sites(records: Sequence[LedgerRecord], phase: str) -> Counter[FileSite]:
    """Return how often `records` come to each crash site."""
    counts: Counter[FileSite] = Counter()
    for (operation, path), count in Counter((r.operation, r.path) for r in records).items():
        # A file that has lost its name is gone after any crash.
        if operation in _OPERATIONS and (path or operation == "fsync_dir"):
            counts[FileSite(operation, kind_of_path(path) or TOP_FOLDER, phase)] += count
    writes = [record for record in records if record.operation == "write"]
    growing = dict.fromkeys(record.path for record in writes if not record.in_place)
    growing_kinds = set(map(kind_of_path, growing))
    for site in [*counts]:
        if site.operation == "write" and site.files not in growing_kinds:
            counts[site._replace(operation=OVERWRITE)] = 1
    return counts
