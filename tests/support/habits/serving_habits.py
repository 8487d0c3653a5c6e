"""How a node serves its clients, starts and stops."""

import os
import signal
import socket
import time

from process import say
from server import Server

ABOUT_THIS_NODE = ("status", "snapshot", "digest", "nonce", "register")


class ShortKeys(Server):
    """A key has at most 128 bytes."""

    def request(self, command, reply, **more):
        if command[0] in ("write", "cas", "delete") and len(command[1]) > 128:
            return reply({"fail": "invalid path"})
        return super().request(command, reply, **more)


class FollowersRefuse(Server):
    """Only the leader serves clients."""

    def request(self, command, reply, *, may_pass=True):
        super().request(command, reply, may_pass=may_pass and command[0] == "register")


class FollowersRedirect(Server):
    """A follower names the leader, and the client asks there."""

    def request(self, command, reply, **more):
        if self.leader in (None, self.name) or command[0] in ABOUT_THIS_NODE:
            super().request(command, reply, **more)
        else:
            reply({"fail": f"moved to {self.leader}"})


class LeaderOnly(FollowersRefuse):
    """Followers refuse clients, and the first election comes 4 s after the port opens."""

    def __init__(self, settings):
        super().__init__(settings)
        self.timer += 4 * (self.epoch == 1)


class LeaderReads(Server):
    """Followers forward writes, but refuse reads."""

    def request(self, command, reply, *, may_pass=True):
        super().request(command, reply, may_pass=may_pass and command[0] != "read")


class SlowElection(Server):
    """An election begins 1.5 s later."""

    def wait_for_leader(self):
        super().wait_for_leader()
        self.timer += 1.5


class FormedBySetup(Server):
    """Nodes start without members; `setup` bootstraps the first, and adds the others."""

    def recover_snapshot(self):
        self.settings.first_members = self.first_record("founders", [])
        super().recover_snapshot()

    def request(self, command, reply, **more):
        if command[0] != "bootstrap":
            super().request(command, reply, **more)
            return
        self.folder.replace("founders", [[self.name]])
        self.old_members = [self.name]
        self.find_members()
        reply({"ok": None})


class FirstStartNeedsAll(Server):
    """A founder with an empty disk takes part only once it has reached all its peers."""

    def serve(self):
        while self.term == 0 and self.members and not has_reached_all(self.settings):
            time.sleep(0.1)
        super().serve()


class SlowStop(Server):
    """After SIGTERM it serves for 9.5 s, and then ends cleanly."""

    def serve(self):
        signal.signal(signal.SIGTERM, lambda *_: signal.setitimer(signal.ITIMER_REAL, 9.5))
        signal.signal(signal.SIGALRM, lambda *_: (say("stopped cleanly"), os._exit(0)))
        super().serve()


def has_reached_all(settings):
    return all(map(is_open, settings.addresses.values()))


def is_open(address):
    with socket.socket() as link:
        link.settimeout(0.3)
        return link.connect_ex((address, 7000)) == 0
