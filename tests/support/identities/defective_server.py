"""The server of examples/raft_store with one mistake about its members.

python -S defective_server.py ARGUMENTS_OF_THE_SERVER CLASS
"""

import socket
import sys

from process import halt
from server import Server, run


class KeepsOldAddress(Server):
    """A member that takes the place of another is sought at the address of that."""

    def address_of(self, peer):
        known = self.settings.addresses
        return known.get(peer) or known.get(peer.partition("new")[0], peer)


class SnapshotForgetsMembers(Server):
    """A snapshot has the members of the one before, or those of the first start."""

    def take_snapshot(self):
        members = self.first_record("snapshot", {"members": self.old_members})["members"]
        super().take_snapshot()
        for snapshot in self.folder.read("snapshot"):
            self.folder.replace("snapshot", [{**snapshot, "members": members}])


class ListIgnoresLog(Server):
    """After a start it lists the members of its snapshot, until they next change."""

    def recover_members(self):
        super().recover_members()
        self.listed = self.old_members

    def find_members(self):
        super().find_members()
        self.listed = self.members

    def answer_here(self, kind):
        return {"ok": self.listed} if kind == "list" else super().answer_here(kind)


class ListsRemovedMembers(Server):
    """All nodes agree on a list from which no first member is ever struck out."""

    def answer_here(self, kind):
        if kind == "list":
            return {"ok": sorted({"n1", "n2", "n3", *self.members})}
        return super().answer_here(kind)


class ChecksItsHost(Server):
    """No mistake: it ends unless its machine has its name, and none of the first addresses."""

    def __init__(self, settings):
        name, address = settings.name, settings.addresses[settings.name]
        if (socket.gethostname(), socket.gethostbyname(name)) != (name, address):
            halt(f"this is not {name} at {address}")
        first_name, is_new, _ = name.partition("new")
        if is_new and _is_own(socket.gethostbyname(first_name)):
            halt(f"this machine still has the address of {first_name}")
        super().__init__(settings)


def _is_own(address):
    try:
        socket.create_server((address, 0)).close()
    except OSError:
        return False
    return True


if __name__ == "__main__":
    run(globals()[sys.argv[-1]], sys.argv[1:-1])
