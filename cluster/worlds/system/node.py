"""The state that a run keeps for one node of a system under test, and the trace events that are
made from its log.

A `NodeSlot` outlasts restarts. An `Incarnation` is one process of the node, from start to exit.
"""

from __future__ import annotations

import asyncio
import re
import shlex
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import BinaryIO

import msgspec

from reprise.cluster.backtraces import LoggedCrash, counted_crashes
from reprise.cluster.ledger import legible
from reprise.cluster.masking.active_masks import masked
from reprise.cluster.systems.compose.deployment import Container
from reprise.cluster.systems.exit_errors import is_about_outage
from reprise.cluster.systems.services import has_client
from reprise.cluster.systems.system import Node, Service
from reprise.cluster.trace import (
    Asserted,
    Backtrace,
    Event,
    Identity,
    Logged,
    RoleChanged,
    Started,
    Stopped,
)
from reprise.cluster.worlds.message_points import MessagePoint
from reprise.cluster.worlds.system import assertions
from reprise.cluster.worlds.system.hosts import SystemHost
from reprise.cluster.worlds.system.log_backtraces import backtraces_in
from reprise.cluster.worlds.system.log_search import find_matches, first_of_each_error, skip_to
from reprise.cluster.worlds.system.port_history import PortHistory
from reprise.cluster.worlds.world import AwaitedEvent

MATCHES_MAX = 20
"""Lines that are reported of each part of a log; those that a fault excuses hide no later ones."""
REPEATS_MIN = 3
"""A backtrace that stands in a log so often is no accident."""
FAILED_STARTS_MAX = 3
DAMAGED_START_NS = 5_000_000_000
"""How long a run waits for a node whose files were damaged."""
_SEARCHED_CHARACTERS = 1000
LOG_READ_BYTES = 1 << 18
"""How much of the end of a log is read at one look."""


class Incarnation(msgspec.Struct):
    """One process of a node: where its log begins, and when it ended (-1: not yet)."""

    number: int
    log_start: int
    ended_ns: int = -1
    before_disk_fault: tuple[int, int] | None = None
    """The size of the log just before its disk first failed, and that time."""
    began_ns: int = 0
    """CLOCK_MONOTONIC just before it was launched."""
    crashed_at: MessagePoint | None = None
    lost_process_ns: int | None = None
    """CLOCK_MONOTONIC at which one of its further processes was last killed."""

    def log_parts(self, end: int) -> list[tuple[int, int]]:
        """Return where each part of its log ends, and by when that part was written."""
        whole = (end, self.ended_ns)
        return [self.before_disk_fault, whole] if self.before_disk_fault else [whole]


class NodeSlot:
    """A node, its service, the host that runs it, and its incarnations."""

    def __init__(
        self, node: Node, service: Service, host: SystemHost, container: Container | None = None
    ) -> None:
        self.node = node
        self.name = node.first_name
        self.former_identities: list[Identity] = []
        self.service = service
        self.host = host
        self.container = container
        self.is_done = False
        """Whether it has ended as a job. It is never started again, and never counts as down."""
        self.unhealthy = ("", 0.0)
        """Why its last health check failed, and until when that answer holds."""
        self.ports = PortHistory()
        """See `cluster.worlds.system.declared_ports`."""
        self.turn = asyncio.Lock()
        """Held while the node is started or stopped."""
        self.running = False
        self.paused = False
        self.intent = ""
        """Why the harness ended this process: kill, power, stop; ``""``: it did not."""
        self.stays_down = False
        """Whether this process is not started again if it ends by itself."""
        self.child_pids: list[int] = []
        """By the numbers of `cluster.worlds.world.Child`."""
        self.exit_code: int | None = None
        self.served = True
        """Whether a request to this process succeeded; where no client asks, a ready check."""
        self.went_to_background = False
        """Whether its first process ended without an error, and left others running."""
        self.starved = False
        """Whether none to the process before did, so that the next fault must wait for this one."""
        self.succeeded_ns = 0
        """CLOCK_MONOTONIC at which the newest request began that succeeded here."""
        self.failed_starts = 0
        """How many processes in a row ended by themselves before a request to them succeeded."""
        self.memory_limit_end_ns = 0.0
        """CLOCK_MONOTONIC until which its memory was limited; infinite while it is."""
        self.damaged = self.came_late = False
        self.refusal = ""
        """While it has an old or wiped disk: the pattern of the line with which it must end."""
        self.had_rejoined = False
        """While it must refuse a wiped disk: `Node.rejoined` for the disk that it gets back."""
        self.began_ns = 0
        """CLOCK_MONOTONIC at which the newest process began."""
        self.running_version = ""
        """The version of the newest process, see `Node.version`."""
        self.incarnations: list[Incarnation] = []
        self.starting = self.changing = ""
        """Why it cannot be ready yet: `System.after_start`, or a change of members, is not done."""
        self.is_leaving = self.is_out = False
        self.wanted_back: asyncio.Event | None = None
        """While it leaves, is out or joins: set once somebody wants to start it."""
        self.is_joining = False
        """Whether it was added to its cluster and has not been ready since. It may end meanwhile,
        for instance at a member that has not heard of it yet.
        """
        self.assertion_file = ""
        """That of its newest process, as that sees it; ``""``: it has none, or it was read."""
        self._completed_setup = False
        self._asserted: set[tuple[str, str, str]] = set()

    def may_be_job(self, *, is_first_start: bool) -> bool:
        """Return whether an end with exit code 0 can mean that its work is done.

        A job that uses the image of a server has its health check too.
        """
        if self.container is None:
            return False
        serves = self.node.port or self.ports.last_open or has_client(type(self.service))
        is_checked = self.container.health is not None and not is_first_start
        return self.container.is_job or not (serves or is_checked)

    def is_unchecked(self) -> bool:
        """Return whether it is a container, and nothing tells whether that serves."""
        if self.container is None or self.is_done:
            return False
        has_check = self.container.health or self.container.settings.get("ready")
        return not (has_check or self.node.port or self.ports.demanded)

    def serve(self, began_ns: int) -> None:
        """Record a request that succeeded and began at `began_ns`; see `SystemConnection`."""
        self.served = True
        self.succeeded_ns = max(self.succeeded_ns, began_ns)

    def begin(self) -> int:
        """Begin the next incarnation and return its number."""
        self.running, self.paused, self.intent, self.exit_code = True, False, "", None
        self.served, self.stays_down, self.began_ns = False, False, time.monotonic_ns()
        number = len(self.incarnations) + 1
        self.incarnations.append(Incarnation(number, self.log_end(), began_ns=self.began_ns))
        return number

    def incarnation_token(self) -> object:
        """Return a value that changes with each crash; None while the node is down."""
        if not self.running or self.intent or self.host.killed_by is not None:
            return None
        newest = self.incarnations[-1]
        return newest.number, newest.lost_process_ns

    def is_given_up(self) -> bool:
        """Return whether waiting for the node is in vain; some exit while they wait for peers."""
        if self.damaged and time.monotonic_ns() > self.began_ns + DAMAGED_START_NS:
            return True
        fails = self.failed_starts >= FAILED_STARTS_MAX and not self.served
        return self.came_late or (fails and (self.damaged or not self.service.may_exit))

    def crash_point(self) -> str:
        """Return where an armed crash has ended the last process; ``""`` if none has."""
        if point := self.incarnations[-1].crashed_at:
            return f"just {'after' if point.after else 'before'} the {point.describe()}"
        killed_by = self.host.killed_by
        if killed_by is None:
            return ""
        met = getattr(killed_by, "held", killed_by.crash)  # other hosts do not tell the file
        when = "just after" if killed_by.crash.after else "just before"
        when = "in the middle of" if killed_by.crash.torn else when
        return f"{when} the {met.operation} of {legible(met.path) or 'the data folder'}"

    def log_end(self) -> int:
        """Return the size of the log."""
        return self.host.log.stat().st_size if self.host.log.exists() else 0

    def next_event(self, kind: str) -> AwaitedEvent:
        """Return how to find the first event of this kind that it prints from now on."""
        log_map = msgspec.to_builtins(self.service.raft_events or "")
        return AwaitedEvent(kind, str(self.host.log.absolute()), self.log_end(), log_map)

    def mark_log(self, fault_ns: int) -> None:
        """Note what is in the log before a disk fault at `fault_ns`, which cannot excuse that."""
        if self.running and self.incarnations[-1].before_disk_fault is None:
            self.incarnations[-1].before_disk_fault = (self.log_end(), fault_ns - 1)

    def log_lines(self, since: int) -> tuple[list[str], int]:
        """Return the newest whole lines of the log after the byte `since`, and where they end."""
        text, end = self._log_text(since)
        return text.splitlines(), end

    def find_log_line(self, since: int, pattern: str) -> tuple[str, int]:
        """Return the first of those lines that matches `pattern`, and where they all end.

        A pattern that was learned from a log has its stars; a user's needs the unmasked line.
        """
        text, end = self._log_text(since)
        shown = masked(text)
        lines = text.splitlines() + (shown.splitlines() if text != shown else [])
        found = (line for line in lines if re.search(pattern, line[:_SEARCHED_CHARACTERS]))
        return next(found, ""), end

    def repeated_backtraces(self) -> Iterator[Backtrace]:
        """Yield the most frequent backtrace at the end of the log that tells of no outage."""
        text, _ = self._log_text(0)
        for crash, repeats in counted_crashes(text).most_common():
            if repeats >= REPEATS_MIN and not is_about_outage([crash.error]):
                yield Backtrace(
                    at_ns=self.incarnations[-1].ended_ns,
                    node=self.name,
                    incarnation=len(self.incarnations),
                    error=crash.error,
                    place=crash.place,
                    is_fatal=False,
                    repeats=repeats,
                )
                return

    def _log_text(self, since: int) -> tuple[str, int]:
        end = self.log_end()
        if end <= since:
            return "", since
        with self.host.log.open("rb") as log:
            since = log.seek(max(since, end - LOG_READ_BYTES))
            text, newline, _ = log.read(end - since).rpartition(b"\n")
        return text.decode(errors="replace"), since + len(text + newline)

    def expect_assertions(self) -> str:
        """Return the file for the assertions of the next process, as that sees it."""
        self.assertion_file = str(self.host.expect_assertions())
        return self.assertion_file

    def has_completed_setup(self) -> bool:
        """Return whether one of its processes has reported ``setup_complete``."""
        writes = self.host.assertions_so_far() if self.assertion_file else ()
        return self._completed_setup or assertions.complete_setup(writes)

    def new_assertions(self, start_ns: int) -> Iterator[Event]:
        """Yield what the process that has ended asserted, in a run that began at `start_ns`.

        Of earlier outcomes only failures are repeated: a fault may excuse one and not the next.
        """
        if not self.assertion_file:
            return
        self._completed_setup = self.is_done and self.has_completed_setup()
        self.assertion_file, writes = "", self.host.assertion_writes()
        for event in assertions.events_of(writes, self.name, len(self.incarnations), start_ns):
            if not isinstance(event, Asserted) or event.is_violated:
                yield event
            elif (key := (event.message, event.rule, event.outcome)) not in self._asserted:
                self._asserted.add(key)
                yield event

    def keep_command(self, command: Sequence[str], environment: Mapping[str, str]) -> None:
        """Write the command of the newest start into the node's folder."""
        variables = [f"{name}={shlex.quote(value)}" for name, value in environment.items()]
        line = " ".join([*variables, shlex.join(command)])
        (self.host.log.parent / "command.txt").write_text(masked(line) + "\n", encoding="utf-8")


def matches(
    slot: NodeSlot, patterns: Sequence[str], open_log: Callable[[], BinaryIO]
) -> Iterator[Logged | Backtrace]:
    """Yield the first lines of a node's log that match one of `patterns`, with their incarnation,
    and its backtraces.
    """
    if not slot.incarnations or not slot.host.log.exists():
        return
    ends = [
        *(incarnation.log_start for incarnation in slot.incarnations[1:]),
        slot.host.log.stat().st_size,
    ]
    with open_log() as log:
        for incarnation, last in zip(slot.incarnations, ends, strict=True):
            for found, count in backtraces_in(log, last):
                yield Backtrace(
                    at_ns=incarnation.ended_ns,
                    node=slot.name,
                    incarnation=incarnation.number,
                    error=found.error,
                    place=found.place,
                    is_fatal=False,
                    in_all=count,
                )
    if not patterns:
        return
    yield from slot.repeated_backtraces()
    with open_log() as log:
        for incarnation, last in zip(slot.incarnations, ends, strict=True):
            for end, at_ns in incarnation.log_parts(last):
                for line, error, crash in first_of_each_error(
                    find_matches(log, end, patterns), MATCHES_MAX
                ):
                    logged = Logged(
                        at_ns=at_ns,
                        node=slot.name,
                        incarnation=incarnation.number,
                        line=line,
                        error=error,
                    )
                    if crash:
                        yield backtrace_of(logged, crash)
                    yield logged
                skip_to(log, end)


def backtrace_of(event: Logged | Stopped, crash: LoggedCrash) -> Backtrace:
    """Return the event that comes before a line or an exit that belongs to `crash`."""
    return Backtrace(
        at_ns=event.at_ns,
        node=event.node,
        incarnation=event.incarnation,
        error=crash.error,
        place=crash.place,
        is_fatal=isinstance(event, Stopped),
    )


def role_of(node: str, incarnation: int, role: str) -> RoleChanged:
    """Return the event of a new role; what it says about the log is zero."""
    return RoleChanged(
        node=node, incarnation=incarnation, role=role, term=0, last_index=0, last_term=0
    )


def started(node: str, incarnation: int) -> Started:
    """Return the event of a start; what it says about logs and snapshots is zero."""
    return Started(
        node=node,
        incarnation=incarnation,
        have=0,
        snapshot_index=0,
        restored=False,
        last_index=0,
        commit=0,
        row_horizon=0,
        torn_bytes=0,
    )
