"""Build old commits in an overlay, and let them reach only the servers that they cannot do without.

A build that has failed after it was refused at a port is tried again with that port open: a proxy,
a mirror of packages or a registry may be there. If that server turns out to work on the user's
checkout, the commit was not what it has built, and no further build may reach it.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Final, NamedTuple

from reprise.commands.campaign.bisect.checkout_watch import watching_checkout
from reprise.commands.campaign.bisect.overlay import Overlay

_PORTS_MAX: Final = 4


class BuildEnd(NamedTuple):
    """How a build has ended."""

    exit_code: int
    obstacle: str = ""
    """Why its result does not count, whatever the exit code."""


class OverlayBuilds:
    """Runs builds in `folder` of the checkout `repository`.

    `on_exposure` is called after each build that may have changed something outside the `overlay`.
    """

    def __init__(
        self, overlay: Overlay, repository: Path, folder: Path, on_exposure: Callable[[], None]
    ) -> None:
        self._overlay, self._repository, self._folder = overlay, repository, folder
        self._on_exposure = on_exposure
        self._needed: list[int] = []
        self._obstacles: dict[int, str] = {}

    def build(
        self,
        command: Sequence[str],
        call: Callable[[Sequence[str]], int],
        clean: Callable[[], object],
    ) -> BuildEnd:
        """Run `command` by `call`, which returns its exit code. `clean` comes before a retry."""
        ports = [*self._needed]
        while True:
            end = self._try(command, call, ports)
            if end.obstacle:
                self._obstacles |= dict.fromkeys(ports, end.obstacle)
                self._needed = []
                return end
            if not end.exit_code:
                self._needed = ports
                return end
            missed = self._overlay.traffic().missed_port
            if missed in self._obstacles:
                return end._replace(obstacle=self._obstacles[missed])
            if missed is None or len(ports) == _PORTS_MAX:
                return end
            ports.append(missed)
            clean()

    def _try(
        self, command: Sequence[str], call: Callable[[Sequence[str]], int], ports: Sequence[int]
    ) -> BuildEnd:
        self._overlay.reset()
        wrapped = self._overlay.for_build(command, self._folder, ports)
        try:
            if not ports:
                return BuildEnd(call(wrapped))
            with watching_checkout(self._repository) as opened:
                exit_code = call(wrapped)
        finally:
            if self._overlay.traffic().has_reached_out:
                self._on_exposure()
        if not opened:
            return BuildEnd(exit_code)
        return BuildEnd(
            exit_code,
            f"its build needs the server at port {ports[-1]}, which may have used today's "
            f"{opened[0]}; let the build start that server itself",
        )
