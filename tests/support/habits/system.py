"""The store of examples/raft_store, with the options ``habit`` and ``defect``.

``habit`` joins names of habits.toml, ``All`` and classes of bad_habits.py with `+`.
``defect`` is a name in benchmarks/raft_store/real.toml, or ``none``.
"""

import os
import runpy
import time
import tomllib
from contextlib import suppress
from pathlib import Path

from reprise import Fail

HERE = Path(__file__).parent
EXAMPLE = HERE.parents[2] / "examples" / "raft_store"
DEFECTS = HERE.parents[2] / "benchmarks" / "raft_store"
HABITS = tomllib.loads((HERE / "habits.toml").read_text())
ALL = [name for name, habit in HABITS.items() if "apart" not in habit]

example = runpy.run_path(str(EXAMPLE / "system.py"))
RaftStore, Client, ask = example["RaftStore"], example["Client"], example["ask"]


def names_in(habit):
    """Return the single names in a value of the option ``habit``."""
    names = [part for name in habit.split("+") for part in (ALL if name == "All" else [name])]
    return list(dict.fromkeys(names))


def delay_s(habit):
    """Return what these habits themselves add to each start of the cluster."""
    return sum(HABITS.get(name, {}).get("delay_s", 0) for name in names_in(habit))


def wrong_gaps(habit, gaps):
    """Return the `gaps` of crash states that these habits do not explain, and those that lack."""
    habits = [HABITS.get(name, {}) for name in names_in(habit)]
    due = [settings["gap"] for settings in habits if "gap" in settings]
    maps = any("maps" in settings for settings in habits)
    allowed = [*due, "some kinds of crash state have no kill"] if maps else due
    unexplained = [gap for gap in gaps if not any(words in gap for words in allowed)]
    return [
        *unexplained,
        *(f"no gap says: {words}" for words in due if words not in "\n".join(gaps)),
    ]


class RedirectedClient(Client):
    """It follows one redirect for each request, as a client of HTTP does."""

    def __init__(self, node, value_bytes):
        super().__init__(node, value_bytes)
        self._nodes = {node.name: node for node in node.nodes}
        self._others = {}

    def ask(self, *request):
        try:
            return super().ask(*request)
        except Fail as refusal:
            leader = self._nodes.get(str(refusal).removeprefix("moved to "))
            if leader is None:
                raise
        return self._ask_at(leader, request)

    def close(self):
        for client in self._others.values():
            client.close()
        super().close()

    def _ask_at(self, leader, request):
        if leader.name not in self._others:
            try:
                self._others[leader.name] = Client(leader)
            except OSError as error:
                raise Fail(f"cannot reach {leader.name}") from error
        try:
            return self._others[leader.name].ask(*request)
        except OSError:
            self._others.pop(leader.name).close()
            raise


class Habits(RaftStore):
    """Most habits are only classes of its server; some also need a line here."""

    options = {**RaftStore.options, "habit": "Server", "defect": "none"}  # noqa: RUF012 - as users write it
    maintenance = RaftStore.maintenance
    server = HERE / "habit_server.py"

    def __init__(self, **given):
        super().__init__(**given)
        if self.has("AnotherUser"):
            self.user = "nobody"

    def has(self, habit):
        return habit in names_in(self.options["habit"])

    def prepare(self, node):
        own = node.folder / "own"
        if self.has("RewrittenConfig") or self.has("SecondDisk") or self.user:
            own.mkdir(exist_ok=True)
        if self.has("RewrittenConfig"):
            node.write("own/node.conf", "0\n")
        if self.user:
            own.chmod(0o777)  # in simulation the user is not that of this machine
            for path in (own / "node.key", node.data / "disk.key"):
                node.run(["sh", "-c", 'umask 077; echo key > "$0"; sync "$0" "${0%/*}"', path])

    def command(self, node):
        names = names_in(self.options["habit"])
        if self.options["defect"] != "none":
            names.append(self.options["defect"].title().replace("_", ""))
        return [*super().command(node), "+".join(names)]

    def environment(self, node):
        path = os.pathsep.join([str(EXAMPLE), str(DEFECTS)])
        return {"PYTHONPATH": path, "OWN_FOLDER": str(node.folder / "own")}

    def client(self, node):
        kind = RedirectedClient if self.has("FollowersRedirect") else Client
        return kind(node, self.value_bytes)

    def setup(self, nodes):
        if not self.has("FormedBySetup"):
            super().setup(nodes)
            return
        ask(nodes[0], "bootstrap")
        for node in nodes[1:]:
            while not self._has_added(node, nodes):
                time.sleep(0.1)

    def remove_member(self, node, members):
        # Followers may pass nothing on, and the node that is to leave may be their leader.
        super().remove_member(node, [*members, node])

    def _has_added(self, node, nodes):
        with suppress(Fail, OSError):
            self.add_member(node, nodes)
            return True
        return False
