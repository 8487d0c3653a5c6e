"""`Shipped` is the base class of the databases for which Reprise has a built-in description, such
as etcd and PostgreSQL. It says where a run checks more than the vendor promises.
"""

from __future__ import annotations

import asyncio
import json
import re
import subprocess
from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import suppress
from functools import cache
from pathlib import Path
from statistics import mode
from typing import Any, ClassVar

from reprise.cluster.systems.system import Node, System

ANSWER_S = 0.4
"""How long a node may take to tell who leads."""
_RESTING_ON = {
    "promote_member": ("add_member",),
    **dict.fromkeys(("save_backup", "restore_backup"), ("command", "client")),
    "joins_as_new_node": ("prepare", "command", "client", "add_member", "remove_member"),
    "restores_to_new_nodes": ("prepare", "command", "client", "restore_backup"),
    "on_wiped_disk": ("command",),
    "wiped_disk_message": ("command", "on_wiped_disk"),
}
"""What a subclass does not inherit if it replaces one of these: it may have other files, another
way to join, or a login.
"""


class Shipped(System):
    """A system whose `source`, which the verdict prints, ends with what that page does
    not promise.

    A client calls its own operations through its class, since a subclass may have taken them away.
    """

    meets_zeros = True
    """Whether the power losses of this run can leave zeros in its files."""
    meets_silence = False
    """Whether other nodes of this run can lose their power without closing their connections."""
    is_dependency = False
    """Whether it is a service of an application, see `cluster.systems.dependency`."""
    options_as_dependency: ClassVar[Mapping[str, Any]] = {}
    """The options that differ from their defaults then."""

    unpromised: str = ""
    """When the promise does not hold with any options: ``at a power loss``."""
    unsafe: ClassVar[Mapping[str, tuple[Any, ...]]] = {}
    """Option -> the values with which it does not hold."""
    faults_in_searches: ClassVar[tuple[str, ...]] = ()
    """What the episodes of a search are made of beside `faults`: ``disk`` and ``realtime``, where
    the vendor's documentation promises to survive them. No subclass inherits that promise.
    """

    def __init_subclass__(cls, **more: Any) -> None:
        super().__init_subclass__(**more)
        own = vars(cls)
        cls.faults_in_searches = own.get("faults_in_searches", ())
        for name, basis in _RESTING_ON.items():
            if name not in own and not own.keys().isdisjoint(basis):
                setattr(cls, name, getattr(System, name))

    def __init__(self, **given: Any) -> None:
        super().__init__(**given)
        self._page = self.source
        self._state_exceptions()

    def fit_to_releases(self) -> None:
        """Adapt faults and promises to the programs of this machine, which its nodes will run."""

    def lacks_for_backups(self, _world: str) -> str:
        """Return what its backups need and cannot count on in this world, or ``""``."""
        return ""

    def _state_exceptions(self) -> None:
        cases = [
            f"with {option}={value}"
            for option, value in self.options.items()
            if value in self.unsafe.get(option, ())
        ]
        text = ", or ".join(filter(None, [*cases, self.unpromised]))
        note = f" (the check exceeds the vendor's promise {text})" if text else ""
        self.source = self._page + note


async def named_by_most(ask: Callable[[Node], Awaitable[str]], nodes: Sequence[Node]) -> str:
    """Ask all nodes who leads, and return the most frequent name among those that know one soon."""

    async def soon(node: Node) -> str:
        async with asyncio.timeout(ANSWER_S):
            return await ask(node)

    answers = await asyncio.gather(*map(soon, nodes), return_exceptions=True)
    return mode([name for name in answers if name and isinstance(name, str)] or [""])


def release_of(program: str | Sequence[str], before: str) -> tuple[int, ...]:
    """Return the release that a program of this machine prints after the words `before`; (0, 0) if
    it is not here.
    """
    command = [program] if isinstance(program, str) else program
    found = re.search(rf"{before}(\d+(?:\.\d+)+)", _version(*command))
    return tuple(map(int, found[1].split("."))) if found else (0, 0)


@cache
def _version(*program: str) -> str:
    with suppress(OSError, subprocess.SubprocessError):
        done = subprocess.run([*program, "--version"], capture_output=True, check=True, timeout=30)
        return done.stdout.decode(errors="replace")
    return ""


def quoted(path: Path) -> str:
    """Return `path` in double quotes, as Lua and the configurations of Redis and NATS read it."""
    return json.dumps(str(path), ensure_ascii=False)
