"""`SystemConnection` calls the methods of a user's client, and classifies each call for the history
as ok, failed or of unknown outcome.

A return is ``ok``. `Fail`, and an exception while the client is made, are definite failures.
Everything else is unknown: the client is dropped, and the next call makes a new one, because a late
reply could be taken for that of another request. A `BadReply`, a failed assert and an error that
may come from a garbled reply each have a code of their own.
"""

from __future__ import annotations

import asyncio
import inspect
import time
import traceback
from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import Any

from reprise.cluster.requests import (
    BAD_REPLY,
    FAILED_ASSERT,
    MISSING,
    NO_CLIENT,
    UNCAUGHT,
    Reply,
    Request,
    ok,
    refused,
    unknown,
)
from reprise.cluster.systems.client_errors import is_explained
from reprise.cluster.systems.replies import BadReply, check_result
from reprise.cluster.systems.system import Fail, Missing, Node, Service, System
from reprise.cluster.systems.user_code import is_user_code
from reprise.cluster.worlds.system.calls import CallThread, ProcessExit, call
from reprise.cluster.worlds.system.client_programs import open_client
from reprise.cluster.worlds.system.hooks import watched

_DEFECTS = (AttributeError, ImportError, NameError, NotImplementedError, TypeError)
"""Exceptions that say that the client is wrong, if its own code raised them."""


class SystemConnection:
    """A client's connection to one node."""

    def __init__(
        self,
        system: System,
        node: Node,
        succeeded: Callable[[int], None],
        writes_go: asyncio.Event | None = None,
        crashed: Callable[[ProcessExit], None] | None = None,
        *,
        service: Service | None = None,
    ) -> None:
        """`succeeded` is called after each request that succeeded, with the CLOCK_MONOTONIC at
        which it began. A `Fail` may mean that the node could not be reached. Writes wait for
        `writes_go`. `crashed` is called if the client tries to end the process. `service` is that
        of the node, unless it is one of the system's own.
        """
        self.writes_go = writes_go
        self.reads_go: asyncio.Event | None = None
        self.node = node.first_name
        self.checks_types = False
        """Whether the caller writes only what the built-in workloads do, see `check_result`."""
        self._succeeded = succeeded
        self._crashed = crashed
        self._system = system
        self._service = service
        self._node = node
        self._client: Any = None
        self._addresses: dict[str, str] = {}
        """Those that the nodes had when the client was made."""
        self._thread = CallThread()

    async def call(self, request: Request, timeout_ns: int) -> Reply:
        """Refuse: a system has only the methods of its client."""
        return refused("Unsupported", f"only the reference cluster answers {request.kind}")

    async def invoke(self, method: str, arguments: Sequence[Any], timeout_ns: int) -> Reply:
        """Call a method of the client. Raises only what a defect in the client's code raises."""
        seconds = timeout_ns / 1e9
        if self._has_moved([self._node]):
            self._forget()
        if self._client is None:
            self._addresses = {node.first_name: node.address for node in self._node.nodes}
            try:
                with watched(self._system, f"client of {self.node}", seconds):
                    async with asyncio.timeout(seconds):
                        self._client = await open_client(
                            self._thread, self._system, self._node, self._service
                        )
            except Exception as error:  # noqa: BLE001 - a user's client may raise anything
                self._raise_defect(error)
                self._forget()
                return refused(NO_CLIENT, _one_line(error))
        function = getattr(self._client, method)
        if not self.checks_types:
            arguments = _spread(function, arguments)
        began_ns = time.monotonic_ns()
        try:
            with watched(self._system, f"the client's {method} at {self.node}", seconds):
                async with asyncio.timeout(seconds):
                    value = await call(self._thread, function, *arguments)
            self._succeeded(began_ns)
            if self.checks_types:
                check_result(self._client, method, arguments, value)
            return ok(value)
        except BadReply as reply:
            self._succeeded(began_ns)  # the node serves, so nothing need wait for it
            self._forget()
            return unknown(BAD_REPLY, f"{self.node} answered with what nobody wrote: {reply}")
        except Fail as failure:
            if self._has_moved(self._node.nodes):
                self._forget()
            return refused(
                MISSING if isinstance(failure, Missing) else "failed", _one_line(failure)
            )
        except Exception as error:  # noqa: BLE001 - a user's client may raise anything
            self._forget()
            self._raise_defect(error)
            if isinstance(error, AssertionError) and self._is_clients_own(error):
                frame = traceback.extract_tb(error.__traceback__)[-1]
                return unknown(FAILED_ASSERT, _one_line(error) if error.args else f"{frame.line}")
            code = type(error).__name__
            return unknown(code if is_explained(error) else UNCAUGHT + code, _one_line(error))

    def close(self) -> None:
        """Close the client, if it has a method `close` or `aclose`."""
        self._forget()

    def _has_moved(self, nodes: Sequence[Node]) -> bool:
        """Return whether the client may have an address that one of `nodes` has no more."""
        return self._client is not None and any(
            self._addresses.get(node.first_name, node.address) != node.address for node in nodes
        )

    def _forget(self) -> None:
        """Drop the client, and a thread that may still wait for a reply."""
        client, self._client = self._client, None
        thread, self._thread = self._thread, CallThread()
        close = getattr(client, "close", None) or getattr(client, "aclose", None)
        if close is None:
            thread.close()
        elif inspect.iscoroutinefunction(close):
            thread.close()
            task = asyncio.get_running_loop().create_task(_close(self._system, close))
            _closing.add(task)
            task.add_done_callback(_closing.discard)
        else:
            # In a thread of its own: the client's thread may be waiting for a reply.
            closer = CallThread()
            future = closer.run(close)
            future.add_done_callback(lambda done: done.cancelled() or done.exception())
            closer.close()
            thread.close()

    def _raise_defect(self, error: Exception) -> None:
        """Raise `error` if the file of the system or one beside it raised it, and it says that code
        is wrong.
        """
        if isinstance(error, ProcessExit):
            if self._crashed is not None:
                self._crashed(error)
            raise error
        if isinstance(error, _DEFECTS) and self._is_clients_own(error):
            raise error

    def _is_clients_own(self, error: Exception) -> bool:
        """Return whether the file of the system, or one beside it, has raised `error`."""
        return any(
            is_user_code(frame) or frame.f_globals.get("__name__") == type(self._system).__module__
            for frame, _ in [*traceback.walk_tb(error.__traceback__)][-1:]
        )


_closing: set[asyncio.Task[None]] = set()
"""Clients that are being closed; the event loop itself keeps no strong reference to its tasks."""


def _spread(function: Callable[..., Any], arguments: Sequence[Any]) -> Sequence[Any]:
    """Return the items of a single list as the arguments, if `function` needs several."""
    if len(arguments) == 1 and isinstance(arguments[0], list | tuple) and len(arguments[0]) > 1:
        try:
            inspect.signature(function).bind(*arguments)
        except TypeError:
            return [*arguments[0]]
        except ValueError:  # Python does not know the parameters of some built-in functions
            pass
    return arguments


async def _close(system: System, close: Any) -> None:
    with suppress(Exception), watched(system, "the client's close"):
        async with asyncio.timeout(1):
            await close()


def _one_line(error: BaseException) -> str:
    """Return the error as one line."""
    text = " ".join(str(error).split())
    return text or type(error).__name__
