"""`Shipped` is the base of the databases that ship: it says where a run checks more than the vendor
promises.
"""

from __future__ import annotations

import asyncio
import json
from collections.abc import Awaitable, Callable, Mapping, Sequence
from pathlib import Path
from statistics import mode
from typing import Any, ClassVar

from cluster.systems.system import Node, System

ANSWER_S = 0.4
"""How long a node may take to tell who leads."""


class Shipped(System):
    """A system whose `source`, which the verdict prints, ends with what that page does
    not promise.
    """

    meets_zeros = True
    """Whether the power losses of this run can leave zeros in its files."""
    meets_silence = False
    """Whether other nodes of this run can lose their power without closing their connections."""
    is_dependency = False
    """Whether it is a service of an application, see `cluster.systems.dependency`."""
    options_as_dependency: ClassVar[Mapping[str, Any]] = {}
    """The options that differ from their defaults then."""

    unpromised: ClassVar[str] = ""
    """When the promise does not hold with any options: ``at a power loss``."""
    unsafe: ClassVar[Mapping[str, tuple[Any, ...]]] = {}
    """Option -> the values with which it does not hold."""
    faults_in_searches: ClassVar[tuple[str, ...]] = ()
    """What the episodes of a search are made of beside `faults`: ``disk`` and ``realtime``, where
    the vendor's documentation promises to survive them. No subclass inherits that promise.
    """

    def __init_subclass__(cls, **more: Any) -> None:
        super().__init_subclass__(**more)
        cls.faults_in_searches = vars(cls).get("faults_in_searches", ())

    def __init__(self, **given: Any) -> None:
        super().__init__(**given)
        cases = [
            f"with {option}={value}"
            for option, value in self.options.items()
            if value in self.unsafe.get(option, ())
        ]
        if text := ", or ".join(filter(None, [*cases, self.unpromised])):
            self.source = f"{self.source} (the check exceeds the vendor's promise {text})"


async def named_by_most(ask: Callable[[Node], Awaitable[str]], nodes: Sequence[Node]) -> str:
    """Ask all nodes who leads, and return the most frequent name among those that know one soon."""

    async def soon(node: Node) -> str:
        async with asyncio.timeout(ANSWER_S):
            return await ask(node)

    answers = await asyncio.gather(*map(soon, nodes), return_exceptions=True)
    return mode([name for name in answers if name and isinstance(name, str)] or [""])


def quoted(path: Path) -> str:
    """Return `path` in double quotes, as Lua and the configurations of Redis and NATS read it."""
    return json.dumps(str(path), ensure_ascii=False)
