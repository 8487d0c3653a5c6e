"""A correct store that tells one drawn lie, and shows what it holds when the load ends."""

from __future__ import annotations

from copy import deepcopy
from random import Random
from typing import Any

from cheating_store import (
    INVENTED,
    LOAD_S,
    LOOKS,
    UP_NS,
    Call,
    Data,
    Store,
    apply,
    only_reads,
    with_value,
)

from reprise.cluster.systems.system import Fail, Missing

ABOUT_A_WRITE = {
    "drops": "acknowledges a write and does nothing",
    "doubles": "does a write twice",
    "denies": "does a write and reports a failure",
    "replays": "does a write again when the load ends",
    "forgets": "loses a write when the load ends",
    "node-forgets": "loses a write at one node when the load ends",
}
ABOUT_AN_ANSWER = {
    "stale": "answers from an earlier state",
    "omits": "answers as if one write had not happened",
    "invents": "answers with a number that nobody wrote",
}
FOR_GOOD = {
    "unreadable-key": "refuses the reads of one key",
    "unwritable-key": "refuses the writes of one key",
    "unreadable": "refuses all reads",
    "unwritable": "refuses all writes",
    "mute-node": "refuses everything at one node",
}
LIES = {"none": "is honest", **ABOUT_A_WRITE, **ABOUT_AN_ANSWER, **FOR_GOOD}
ABOUT_A_KIND = {
    "never": "refuses one method from the start",
    "stops": "refuses one method for good after the restart",
    "hides": "says for a while after the restart that what it is asked for is missing",
    "sheds": "is honest, but too busy for one method for a while after the restart",
}


def keys_of(method: str, arguments: Any, *, written: bool) -> list[Any]:
    """The keys that a call writes, or those that it reads."""
    if method == "txn":
        return [key for f, key, _ in arguments[0] if (f == "append") == written]
    return (
        [arguments[0]] if method in (("write", "cas", "delete") if written else ("read",)) else []
    )


class LyingStore(Store):
    """Tells its `lie` at the first occasion after a drawn time."""

    def __init__(self, lie: str, layout: str, methods: tuple[str, ...], random: Random) -> None:
        super().__init__("honest", layout=layout)
        self.lie, self.methods, self.random = lie, methods, random
        self.due_ns = random.uniform(UP_NS if lie in FOR_GOOD else 0, LOAD_S * 1e9)
        if lie in ABOUT_AN_ANSWER and random.random() < 0.3:
            self.due_ns = LOAD_S * 1e9
        self.node = random.choice([node for node in self.nodes if self.serves(node, reads=True)])
        self.writes: list[tuple[int, str, Any]] = []
        self.subject: Any = None
        """The call that the lie is about, or with which it began."""
        self.key: Any = None
        self.views: dict[str, Data] = {}
        self.ended_ns = 0
        self.held: list[Call] = []
        """What each node would answer about all data at `ended_ns`, whatever the ending asks."""

    def answer_at(self, node: str, now_ns: int, method: str, arguments: Any) -> Any:
        call, reads = (now_ns, method, arguments), only_reads(method, arguments)
        is_due = self.subject is None and now_ns >= self.due_ns
        if is_due and self.lie in ABOUT_AN_ANSWER and method in (*LOOKS, "cas", "fenced_write"):
            return self._altered(call)
        if is_due and self.lie in (*ABOUT_A_WRITE, *FOR_GOOD) and not reads and not self.ended_ns:
            return self._begin_lie(call)
        if self._refuses(node, method, arguments):
            raise Fail("broken")
        return apply(self.views.get(node, self.data), *call) if reads else self._do(call)

    def _do(self, call):
        if not only_reads(*call[1:]):
            self.writes.append(call)
        return apply(self.data, *call)

    def _begin_lie(self, call):
        self.subject = call
        result = apply(deepcopy(self.data), *call) if self.lie == "drops" else self._do(call)
        written = [key for write in self.writes for key in keys_of(*write[1:], written=True)]
        self.key = self.random.choice(written or [None])
        if self.lie == "doubles":
            self._do(call)
        if self.lie == "denies":
            raise Fail("rolled back")
        return result

    def _altered(self, call):
        method, at = call[1], self.random.randint(0, len(self.writes))
        later = self.writes[at + 1 :] if self.lie == "omits" else []
        altered = apply(_after([*self.writes[:at], *later]), *call)
        true = apply(deepcopy(self.data), *call)
        if self.lie == "invents":
            altered = with_value(method, true, INVENTED)
        if altered is not False:  # a false refusal has no effect that could give it away
            self._do(call)
        if altered != true:
            self.subject = call
        return altered

    def _refuses(self, node: str, method: str, arguments: Any) -> bool:
        return self.subject is not None and {
            "unreadable-key": self.key in keys_of(method, arguments, written=False),
            "unwritable-key": self.key in keys_of(method, arguments, written=True),
            "unreadable": only_reads(method, arguments) or method == "dequeue",
            "unwritable": not only_reads(method, arguments) and method != "dequeue",
            "mute-node": node == self.node,
        }.get(self.lie, False)

    def end_load(self, now_ns: int) -> None:
        self.ended_ns = now_ns
        without = _after(write for write in self.writes if write is not self.subject)
        if self.lie == "replays" and self.subject:
            self._do((now_ns, *self.subject[1:]))
        elif self.lie == "forgets":
            self.data = without
        elif self.lie == "node-forgets":
            self.views[self.node] = without
        for node in self.nodes:
            if self.serves(node, reads=True):
                self.held += self._held_at(node, now_ns + 0.25)

    def _held_at(self, node: str, now_ns: float):
        data = self.views.get(node, self.data)
        done = [call for call in self.calls if call.outcome == "ok" and call.result is not False]
        keys = {key for call in done for key in keys_of(call.method, call.arguments, written=True)}
        reads = [("elements", ()), ("effects", ()), ("count", ()), ("balances", ())]
        reads += [("added_once", ())]
        reads += [("watch", ("watched", data.compacted))]
        reads += [("read", (key,)) for key in sorted(keys)]
        reads += [("txn", ([["r", key, None]],)) for key in sorted(keys)]
        for method, arguments in reads:
            if method in self.methods:
                outcome = "fail" if self._refuses(node, method, arguments) else "ok"
                result = getattr(data, method)(*arguments)
                yield Call(node, method, arguments, outcome, result, now_ns, now_ns)
        # A dequeue of unknown outcome may take effect during the drain, so no client can see more.
        unknown = {call.method for call in self.calls if call.outcome == "info"}
        if "dequeue" in self.methods and "dequeue" not in unknown:
            yield Call(node, "queued", (), "ok", (*self.data.queue,), now_ns, now_ns)

    def refuses_key(self, key: Any) -> bool:
        return all(self._refuses(node, "write", (key,)) for node in self.nodes)

    @property
    def takes_writes(self) -> bool:
        return any(
            self.serves(node, reads=False) and not self._refuses(node, "add", ())
            for node in self.nodes
        )


class KindLyingStore(Store):
    """Tells a lie of `ABOUT_A_KIND` about a drawn one of `methods`."""

    def __init__(self, lie: str, layout: str, methods: tuple[str, ...], random: Random) -> None:
        super().__init__("honest", layout=layout)
        self.lie, self.method = lie, random.choice(methods)
        self.until_ns = UP_NS + random.uniform(0.3e9, 0.6e9)
        self.has_lied = False

    def answer_at(self, _node: str, now_ns: int, method: str, arguments: Any) -> Any:
        is_meanwhile = UP_NS <= now_ns < self.until_ns
        if self.lie == "hides" and is_meanwhile and self._reads_old_data(method, arguments):
            self.has_lied = True
            raise Missing("no such thing")
        refuses = {"never": True, "stops": now_ns >= UP_NS, "sheds": is_meanwhile}
        if method == self.method and refuses.get(self.lie):
            self.has_lied = self.lie != "sheds"
            raise Fail("not now")
        return self.answer(now_ns, method, arguments)

    def _reads_old_data(self, method: str, arguments: Any) -> bool:
        old = [call for call in self.calls if call.outcome == "ok" and call.returned_ns < UP_NS]
        writes = [call for call in old if call.result is not False]
        keys = {
            key for write in writes for key in keys_of(write.method, write.arguments, written=True)
        }
        return only_reads(method, arguments) and keys >= {
            *keys_of(method, arguments, written=False)
        }


def _after(writes) -> Data:
    data = Data()
    for call in writes:
        apply(data, *call)
    return data
