"""Observe whether a node that a fault kept away has caught up by installing a snapshot.

The program is seen only from outside, so this is read from its log, or from the *ledger* of its
disk, the record of all file operations. An episode (a script of faults and waits) can wait for the
install, and its completion lists each one. The file operations of an install become crash sites for
later runs.
"""

from __future__ import annotations

from collections.abc import Sequence
from fnmatch import fnmatchcase
from functools import partial
from typing import Any, Final, cast

import msgspec

from reprise.cluster.ledger import LedgerRecord, creates_match, legible
from reprise.cluster.node_names import OWN, service_of
from reprise.cluster.worlds.disks.file_kinds import is_of_kind
from reprise.cluster.worlds.world import Programs
from reprise.harness.checkers.run.episode_facts import FILES_AWAITED, INSTALLED, INSTALLS
from reprise.harness.generator import SECOND_NS
from reprise.harness.planned_fault_names import INSTALLING
from reprise.nemesis.episodes import installs
from reprise.nemesis.episodes.crash_site_watch import CrashSiteWatch, file_sites
from reprise.nemesis.episodes.episode_state import EpisodeState
from reprise.nemesis.episodes.faults import Faults
from reprise.nemesis.episodes.replica_steps import ReplicaSteps
from reprise.nemesis.episodes.waits import REACTION_NS, wait_until

TRANSFER_NS: Final = 5 * SECOND_NS
"""How long a step waits for a sign of a transfer."""
_POLL_NS: Final = SECOND_NS // 200


class _Absence(msgspec.Struct):
    """The positions in the ledgers of all members when a node has `left`, and when it came `back`;
    the size of its log when it left; and its `records` while it caught up with writes held.
    """

    left: dict[str, int]
    back: dict[str, int]
    log_start: int
    records: Sequence[LedgerRecord] = ()


class InstallWatch:
    """Executes the steps ``await-install`` and ``await-file``.

    If the system has `snapshot_received`, only that counts. Otherwise the node's files do, but only
    a comparison with its peers shows that it has had the time to catch up.
    """

    def __init__(
        self, faults: Faults, episode: EpisodeState, replicas: ReplicaSteps, sites: CrashSiteWatch
    ) -> None:
        self._faults, self._episode, self._replicas, self._sites = faults, episode, replicas, sites
        self._world = cast("Programs", faults.world)
        self._is_on = isinstance(faults.world, Programs)
        self._hint = cast("Any", faults.world).system.snapshot_received if self._is_on else ""
        self._has_ledgers = "disk-ledger" in faults.world.capabilities
        self._absences: dict[str, _Absence] = {}

    def before_step(self) -> None:
        """Note who is away. The step that follows may bring a node back."""
        for node in filter(self._may_see, self._faults.out):
            members = self._faults.members if self._has_ledgers else ()
            now = {member: self._world.disk_position(member) for member in members}
            absence = _Absence(now, now, self._world.log_end(node))
            self._absences.setdefault(node, absence).back = now

    def _may_see(self, node: str) -> bool:
        if self._hint:
            return service_of(node) == OWN
        return self._is_on and self._has_ledgers and self._replicas.compares(node)

    async def await_install(self, nodes: Sequence[str]) -> None:
        """Wait until the nodes have caught up. What they do meanwhile are the steps of an install,
        if there turns out to be one.
        """
        world = self._faults.world
        for node in [node for node in nodes if node in self._absences]:
            if self._replicas.compares(node):
                await self._replicas.await_agreement()
            elif await wait_until(world, partial(self._is_hinted, node), TRANSFER_NS):
                await world.sleep(REACTION_NS)
            self._absences[node].records = self._records(node, self._absences[node].back)

    async def await_file(self, nodes: Sequence[str], pattern: str) -> None:
        """Wait until one of the nodes creates a file that matches."""
        positions = {node: self._world.disk_position(node) for node in nodes}

        def is_created() -> bool:
            for node in nodes:
                for record in self._records(node, positions):
                    positions[node] = record.sequence
                    if record.operation == "create" and _matches(record.path, pattern):
                        self._episode.saw(f"{node} creates {legible(record.path)}", FILES_AWAITED)
                        return True
            return False

        if not await wait_until(self._faults.world, is_created, TRANSFER_NS, _POLL_NS):
            self._episode.step.failed_at(dict.fromkeys(nodes, "no such file was created"))

    def all_have_caught_up(self) -> None:
        """Record the installs since the last calm."""
        for node, absence in self._absences.items():
            own = self._records(node, absence.left)
            peers = [self._peer(peer, absence) for peer in absence.left if peer != node]
            if self._is_hinted(node) if self._hint else installs.has_skipped_the_log(own, peers):
                snapshot = installs.largest_new_file(own, installs.log_of(peers))
                install = {"node": node, "bytes": snapshot.bytes if snapshot else 0}
                self._episode.done.setdefault(INSTALLS, []).append(install)
                self._episode.saw(f"{node} has installed a snapshot", INSTALLED)
                self._sites.add(node, file_sites(absence.records, INSTALLING))
        self._absences.clear()

    def _is_hinted(self, node: str) -> bool:
        absence = self._absences[node]
        line, _ = self._world.find_log_line(node, absence.log_start, self._hint)
        return bool(line) or creates_match(self._records(node, absence.left), self._hint)

    def _records(self, node: str, since: dict[str, int]) -> list[LedgerRecord]:
        return self._world.disk_records(node, since[node]) if node in since else []

    def _peer(self, node: str, absence: _Absence) -> installs.PeerRecords:
        records, back = self._records(node, absence.left), absence.back.get(node, 0)
        meanwhile = [record for record in records if record.sequence <= back]
        return installs.PeerRecords(meanwhile, records[len(meanwhile) :])


def _matches(path: str, pattern: str) -> bool:
    return is_of_kind(path, pattern) or fnmatchcase(legible(path), pattern)
