"""Decides which TCP ports of a container must answer again after the faults. Pure.

It follows when each port was open and how it answered. A port that is open only during the
container's own setup, as for a temporary server, is not demanded.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from enum import IntEnum, auto

import msgspec


class PortAnswer(IntEnum):
    """What a port does with a connection, the worst first."""

    CLOSED = auto()
    UNREACHABLE = auto()
    ACCEPTS = auto()
    """The kernel does that even for a program that hangs."""
    HANGS_UP = auto()
    SERVER_ERROR = auto()
    REPLIES = auto()


class OpenPort(msgspec.Struct):
    """The process that first opened a port, the faults until then, and its best answer."""

    process: int
    faults: int
    answer: PortAnswer = PortAnswer.ACCEPTS
    requests: int = 0
    may_be_of_setup: bool = False


class PortHistory:
    """The declared ports of one node."""

    def __init__(self) -> None:
        self.demanded: dict[int, OpenPort] = {}
        """Those that must answer after the faults."""
        self.last_open: dict[int, int] = {}
        """Port -> the newest process that had it open."""
        self._given_up: set[int] = set()

    def note(self, seen: Mapping[int, PortAnswer], process: int, faults: int) -> None:
        """Take one look at a running `process`, after so many `faults` and exits in the run.

        A port may belong to the setup if the process closes it without a fault, or goes on to one
        that was never open. So may a further port that only a restart opens. But a node that
        closes its last port has stopped serving, until it opens another.
        """
        opened = [port for port in seen if seen[port] >= PortAnswer.ACCEPTS]
        goes_on = any(port not in self.last_open for port in opened)
        for port, demand in self.demanded.items():
            if port in opened:
                demand.may_be_of_setup = False
            elif seen.get(port) == PortAnswer.CLOSED and self.last_open[port] == process:
                demand.may_be_of_setup |= goes_on or demand.faults == faults
        of_setup = [
            port for port, demand in self.demanded.items() if opened and demand.may_be_of_setup
        ]
        for port in of_setup:
            del self.demanded[port]
            self._given_up.add(port)
        if of_setup or all(demand.process == process for demand in self.demanded.values()):
            for port in opened:
                self.demanded.setdefault(port, OpenPort(process, faults))
        self.last_open |= dict.fromkeys(opened, process)

    def closed(self) -> list[int]:
        """Return the ports that the node has closed by itself, after a setup or for a bug."""
        return sorted(self._given_up - self.demanded.keys())

    def of_restarts(self) -> list[int]:
        """Return the further ports that only a restart has opened, and that need not answer."""
        return sorted(self.last_open.keys() - self.demanded.keys() - self._given_up)

    def is_settled(self, ports: Iterable[int], faults: int) -> bool:
        """Return whether no further look can change what is demanded of `ports`."""
        return all(port in self.demanded and self.demanded[port].faults < faults for port in ports)
