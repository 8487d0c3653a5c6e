"""A correct system for every workload: its nodes only wait, and its clients share one memory."""

from __future__ import annotations

from collections import defaultdict, deque

import reprise

OPTIONAL = ("delete", "local_state", "newest_revision")


class Memory:
    """All methods that a client can have. None waits, so each is atomic."""

    def __init__(self) -> None:
        self.values, self.lists, self.queue, self.revision = {}, defaultdict(list), deque(), 0

    def _written(self) -> int:
        self.revision += 1
        return self.revision

    async def read(self, key):
        return self.values.get(key)

    async def write(self, key, value):
        self.values[key] = value
        return self._written()

    async def cas(self, key, old, new):
        return self.values.get(key) == old and await self.write(key, new)

    async def add(self, element):
        self.lists["set"].append(element)
        return self._written()

    async def elements(self):
        return [*self.lists["set"]]

    async def increment(self, amount):
        return await self.write("count", await self.count() + amount)

    async def count(self):
        return self.values.get("count", 0)

    async def enqueue(self, element):
        self.queue.append(element)
        return self._written()

    async def dequeue(self):
        return self.queue.popleft() if self.queue else None

    async def txn(self, operations):
        done = []
        for f, key, value in operations:
            if f == "append":
                self.lists[key].append(value)
            done.append([f, key, value if f == "append" else [*self.lists[key]]])
        self._written()
        return done

    async def delete(self, key):
        self.values.pop(key, None)
        return self._written()

    async def local_state(self):
        return dict(self.values)

    async def newest_revision(self):
        return self.revision


class InMemory(reprise.System):
    """Its client lacks the methods in the option `without`; a node exits after `life_s`."""

    options = {"without": "", "life_s": 1000}  # noqa: RUF012 - as users write it
    nodes = 2
    may_exit = True

    def __init__(self, **given) -> None:
        super().__init__(**given)
        self.memory = Memory()

    def command(self, node):
        script = 'echo data >"$0/file"; sleep $1; exit 1'
        return ["sh", "-c", script, str(node.data), str(self.options["life_s"])]

    async def ready(self, node):
        return None

    async def client(self, node):
        names = [name for name in vars(Memory) if not name.startswith("_")]
        kept = [name for name in names if name not in self.options["without"].split(",")]
        return type("Client", (), {name: getattr(self.memory, name) for name in kept})()
