"""The membership file: the owner of a data directory and its peers.

It prevents a node that is started on another node's disk from voting twice. It also shows the
newest configuration to people who inspect the disk; the valid one is in the log.
"""

from contextlib import closing

import msgspec

from reprise.cluster.reference.probe import Probe
from reprise.cluster.reference.raft.configuration import Configuration
from reprise.cluster.reference.storage.disk import Disk


class WrongDisk(ValueError):
    """The data directory belongs to another node or cluster; nothing was changed."""


class Peers(msgspec.Struct, frozen=True):
    """The owner of a data directory, the voters of its cluster's first configuration, and the
    newest applied one.

    `configuration` is None while the first one is in force.
    """

    node: str
    voters: tuple[str, ...]
    configuration: Configuration | None = None


def save_peers(disk: Disk, directory: str, peers: Peers, probe: Probe) -> None:
    """Replace the file durably and atomically."""
    path = f"{directory}/peers.json"
    with closing(disk.open(f"{path}.tmp", create=True)) as file:
        file.truncate(0)
        file.write(0, msgspec.json.encode(peers))
        file.fsync()
    disk.rename(f"{path}.tmp", path)
    disk.fsync_dir(directory)
    probe.claim("D8", path)


def check_peers(disk: Disk, directory: str, expected: Peers, probe: Probe) -> Peers:
    """Return the file's content; create the file in a fresh directory.

    Raises WrongDisk if the directory belongs to another node or cluster.
    """
    path = f"{directory}/peers.json"
    if not disk.exists(path):
        save_peers(disk, directory, expected, probe)
        return expected
    with closing(disk.open(path)) as file:
        content = file.read(0, file.size())
    try:
        found = msgspec.json.decode(content, type=Peers)
    except msgspec.DecodeError as error:
        raise WrongDisk(
            f"{path} is damaged, so nobody knows whose directory this is: {error}"
        ) from error
    if found.node != expected.node:
        raise WrongDisk(
            f"this is the data directory of {found.node}, and {expected.node} was started on it"
        )
    if found.voters != expected.voters:
        raise WrongDisk(
            f"this data directory knows the peers {', '.join(found.voters) or '(none)'}, "
            f"and the node was started with {', '.join(expected.voters)}"
        )
    return found
