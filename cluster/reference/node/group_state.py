"""The parts of one replica: configuration, disk, log, snapshots, store, state machine and Raft
core.

`replica.Replica` extends this class with the order of work. Functions that only need the parts
(`snapshots`, `membership`) take a `GroupState`.
"""

from reprise.cluster.reference.machine.components import Components
from reprise.cluster.reference.node.config import NodeConfig
from reprise.cluster.reference.node.crash_points import NodeProbe
from reprise.cluster.reference.node.recovery import RecoveredGroup
from reprise.cluster.reference.raft.core import Raft
from reprise.cluster.reference.storage.disk import Disk


class GroupState:
    """The parts of one replica, as recovery opened them."""

    def __init__(
        self,
        *,
        config: NodeConfig,
        group: int,
        disk: Disk,
        parts: Components,
        probe: NodeProbe,
        opened: RecoveredGroup,
    ) -> None:
        self.group = group
        self.config = config
        self.probe = probe
        self.parts = parts
        self.disk = disk
        self.journal = opened.journal
        self.stored_snapshots = opened.stored_snapshots
        self.directory = opened.directory
        self.machine = opened.machine
        self.raft: Raft = opened.raft
        self.snapshot_index = opened.snapshot_index
