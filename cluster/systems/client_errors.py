"""Decides whether an exception of a client is an expected effect of faults: a lost connection, a
timeout or a server that is away. Pure.

Any other exception may come from a reply that the client could not decode, which would be a bug of
the system. `harness.checkers.run.client_doubts` asks whether a fault explains it.
"""

from __future__ import annotations

import traceback
from collections.abc import Iterator

from reprise.cluster.systems.exit_errors import is_about_outage

_CAUSES_MAX = 10


class BrokenClientProgram(ConnectionError):
    """A client program has ended, or has written something that is no answer."""


def is_explained(error: BaseException) -> bool:
    """Return whether `error` tells of a lost connection, a timeout or a server that is away.

    Many libraries have classes of their own for that, so its causes, names and words count too.
    """
    if isinstance(error, BrokenClientProgram):
        return is_about_outage([str(error)])
    return _is_from_shipped_client(error) or any(map(_tells_of_outage, _with_causes(error)))


def _is_from_shipped_client(error: BaseException) -> bool:
    """Those mark where they decode, so their other errors are what a server has reported."""
    modules = (
        frame.f_globals.get("__name__", "") for frame, _ in traceback.walk_tb(error.__traceback__)
    )
    return any(name.startswith(f"{__package__}.") for name in modules)


def _tells_of_outage(error: BaseException) -> bool:
    if isinstance(error, OSError | EOFError):
        return True
    names = " ".join(kind.__name__ for kind in type(error).__mro__ if kind not in Exception.__mro__)
    return is_about_outage([f"{names}: {error}"])


def _with_causes(error: BaseException | None) -> Iterator[BaseException]:
    for _ in range(_CAUSES_MAX):
        if error is None:
            return
        yield error
        error = error.__cause__ or error.__context__
