"""The server of examples/raft_store, with a defect in its sessions; the last argument names it."""

import sys

from machine import Machine
from server import Server, run


class InMemory(Machine):
    """The sessions are in a table that reaches neither the store nor a snapshot."""

    def __init__(self):
        super().__init__()
        self.sessions = {}

    def add_once(self, session, number, element):
        self.tables["sessions"] = self.sessions
        answer, changes = super().add_once(session, number, element)
        self.tables["sessions"] = {}
        self.sessions |= {key: row for table, key, row in changes if table == "sessions"}
        return answer, [change for change in changes if change[0] != "sessions"]


class NotInSnapshot(Machine):
    """A snapshot has all tables but that of the sessions."""

    def dump(self):
        return {**super().dump(), "state": {**self.tables, "sessions": {}}}


class AtLeader(Server):
    """A leader knows only the ids that it has logged itself, also after a restart."""

    def request(self, command, reply, **more):
        if command[0] != "add_once" or self.role != "leader":
            return super().request(command, reply, **more)
        _, session, number, element = command
        own = ["add_once", f"{session} at {self.name}", number, element]
        return super().request(own, reply, **more)


*words, name = sys.argv[1:]
defect = globals()[name]
run(
    defect if issubclass(defect, Server) else type(name, (Server,), {"machine_class": defect}),
    words,
)
