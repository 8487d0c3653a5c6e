"""The exceptions of `cluster.reference.raft`, by cause.

* wrong node, too many requests or too early: `NotLeader`, `TooManyInFlight`, `NotNow` (no effect,
  retry);
* an invalid membership change: `ChangeRefused` (no effect);
* a bug of the caller: `RaftMisused`, `NotInLog`;
* consensus is broken (wrong messages, lost data on a disk, a bug): `RaftInvariantBroken`; the peer
  must not be used after it.

They have no common base class because each cause needs its own handling. Their messages are part of
histories and traces, so changing one changes fingerprints.
"""


class NotLeader(Exception):
    """The call had no effect because this peer does not lead.

    `leader` is the known leader, or ``""``.
    """

    def __init__(self, leader: str) -> None:
        super().__init__(f"not the leader; try {leader or 'another node'}")
        self.leader = leader


class TooManyInFlight(Exception):
    """The leader refused a proposal: `proposals_in_flight_max` entries are uncommitted."""


class NotNow(Exception):
    """The leader refused a call that may succeed later; the message gives the reason."""


class ChangeRefused(ValueError):
    """A membership change or a transfer target is invalid; nothing was changed."""


class NotInLog(LookupError):
    """The index was compacted or does not exist yet."""


class RaftMisused(Exception):
    """The caller broke a rule of `cluster.reference.raft`: a bug of the node."""


class RaftInvariantBroken(Exception):
    """A state that correct peers and disks cannot reach: the node must stop and keep its disk.

    The message begins with the name of the peer that detected it and names the suspected peer or
    disk.
    """

    def __init__(self, peer: str, what: str) -> None:
        super().__init__(f"{peer}: {what}")
        self.peer = peer
        self.what = what
