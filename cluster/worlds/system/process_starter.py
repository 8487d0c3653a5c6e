"""Starts one process of a node, with its command and its variables, and records the start."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from functools import partial
from typing import Any

from reprise.cluster.masking.mask import Secrets
from reprise.cluster.systems.secrets_around import secrets_of_start
from reprise.cluster.systems.system import Service, System
from reprise.cluster.trace import VersionStarted
from reprise.cluster.worlds.assertion_writes import VARIABLE
from reprise.cluster.worlds.errors import UNKNOWN_EXIT
from reprise.cluster.worlds.real_time.timeline import WallTimeline
from reprise.cluster.worlds.system import readiness
from reprise.cluster.worlds.system.exits import Exits
from reprise.cluster.worlds.system.hosts import SystemHosts
from reprise.cluster.worlds.system.node import NodeSlot, started
from reprise.cluster.worlds.system.power_losses import PowerLosses
from reprise.cluster.worlds.system.programs import note_command, start_of
from reprise.cluster.worlds.system.progress import RunProgress
from reprise.cluster.worlds.system.repairs import Repairs
from reprise.cluster.worlds.system.trace_recorder import TraceRecorder

_BACKTRACES = {"RUST_BACKTRACE": "1", "RUST_LIB_BACKTRACE": "0"}
"""Rust names the function of a panic only if asked. Errors that are handled need not pay for it."""


class ProcessStarter:
    """Has the host start a node's program, and report its end to `Exits`."""

    def __init__(  # noqa: PLR0917 - their types differ, so mypy checks the order
        self,
        system: System,
        hosts: SystemHosts,
        timeline: WallTimeline,
        trace: TraceRecorder,
        progress: RunProgress,
        repairs: Repairs,
        power_losses: PowerLosses,
        exits: Exits,
        *,
        mask: Callable[[Secrets], None],
    ) -> None:
        """`mask` gets the secrets in each command before it runs."""
        self._system = system
        self._hosts = hosts
        self._timeline = timeline
        self._trace = trace
        self._progress = progress
        self._repairs = repairs
        self._power_losses = power_losses
        self._exits = exits
        self._mask = mask

    async def start(self, slot: NodeSlot, changes: Mapping[str, Any]) -> None:
        """Start the node of `slot`, unless it runs, was removed, or the run is over."""
        node, service = slot.name, slot.service
        async with slot.turn:
            if (
                slot.running
                or self._progress.is_closing
                or (changes.get("by_itself") and slot.intent)
            ):
                return
            if slot.exit_code == UNKNOWN_EXIT:
                return  # the run is failing, and a start would wait for Docker again
            if slot.is_out:
                return  # it was removed while this start was waiting
            slot.starved = self._progress.is_up and not slot.served
            if slot.host.killed_by is not None and slot.host.killed_by.crash.power:
                torn = slot.host.killed_by.crash.torn
                await self._power_losses.record_lost_work(slot, torn=torn)
            await self._repairs.before_start(slot)
            slot.node.version = changes.get("version", slot.node.version)
            command, environment, has_launcher = start_of(self._system, service, slot.node)
            if slot.container is None:  # those of a container are known from its compose file
                self._mask(secrets_of_start(self._system, command, environment))
            slot.keep_command(command, environment)
            note_command(self._system, command, environment.values())
            # A kill would take what Python has printed into its buffer. A launcher may read that
            # output as a protocol, as Maelstrom's does; then a missing flush is the node's bug.
            if not has_launcher and slot.container is None:
                environment.setdefault("PYTHONUNBUFFERED", "1")
            is_stated = slot.container is not None or "RUST_BACKTRACE" in environment
            if not is_stated:
                environment = _BACKTRACES | environment
            if service.assertions and VARIABLE not in environment:
                environment[VARIABLE] = slot.expect_assertions()
            incarnation = slot.begin()
            has_hook = type(service).after_start is not Service.after_start
            slot.starting = "after_start has not returned" if has_hook else ""
            await slot.host.launch(
                self._hosts.command(command, service.install),
                user=service.user,
                environment=environment,
                ended=partial(self._timeline.call_or_fail, self._exits.record, slot),
            )
            self._trace.record(started(node, incarnation))
            if has_hook:
                self._timeline.spawn(readiness.after_start(self._system, slot))
            if slot.node.version != slot.running_version:
                slot.running_version = slot.node.version
                self._trace.record(
                    VersionStarted(node=node, incarnation=incarnation, version=slot.running_version)
                )
