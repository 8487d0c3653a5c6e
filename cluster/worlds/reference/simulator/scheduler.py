"""Runs simulated nodes: when a node acts, how much time its disk takes, when it wakes, and how it
ends.

A node that is paused or busy with its disk gets messages later. A crash point raises
`SimulatedCrash`, which unwinds to `act`: what the node had sent before is delivered, and nothing
after it happens.
"""

from __future__ import annotations

from bdb import BdbQuit
from collections.abc import Callable
from traceback import walk_tb
from typing import Any

from reprise.cluster.reference.node.fatal_errors import EXIT_MISTAKE, REFUSALS
from reprise.cluster.reference.node.node import ReferenceNode
from reprise.cluster.reference.node.replica import NodeHalted
from reprise.cluster.reference.probe import SimulatedCrash
from reprise.cluster.reference.raft.messages import Message
from reprise.cluster.trace import Stopped
from reprise.cluster.worlds.reference.simulator.kernel import Kernel
from reprise.cluster.worlds.reference.simulator.network import SimNetwork
from reprise.cluster.worlds.reference.simulator.node_slot import SimSlot
from reprise.cluster.worlds.reference.simulator.recorder import SimRecorder


class DebuggerQuit(KeyboardInterrupt):
    """The user has quit the debugger inside a node. Like Ctrl-C, this is no defect of the run."""


class NodeScheduler:
    """Runs the nodes.

    Calls `lost` with a slot whose node has just ended, to end its open requests.
    """

    def __init__(
        self,
        kernel: Kernel,
        network: SimNetwork,
        recorder: SimRecorder,
        lost: Callable[[SimSlot], None],
    ) -> None:
        self._kernel = kernel
        self._network = network
        self._recorder = recorder
        self._lost = lost

    def deliver(self, slot: SimSlot, group: int, message: Message) -> None:
        """Deliver a message that arrives now."""
        cuts = self._network.cuts
        if slot.node is None:
            return
        if cuts and (message.sender, slot.name) in cuts:
            self._network.dropped += 1
            return
        if (slot.paused or slot.busy_until_ns > self._kernel.now_ns) and self.held(
            slot, self.deliver, slot, group, message
        ):
            return
        self._recorder.delivered(slot, message.term)
        replica = slot.node.replicas.get(group)
        if replica is not None:
            # Other groups have no work because of this message.
            self.act(slot, replica.take, message)

    def held(self, slot: SimSlot, action: Callable[..., None], *arguments: Any) -> bool:
        """Postpone an event if the node is paused or busy; return whether it was postponed."""
        if slot.paused:
            slot.held.append((action, arguments))
            return True
        if slot.busy_until_ns > self._kernel.now_ns:
            self._kernel.at(slot.busy_until_ns, action, *arguments)
            return True
        return False

    def act(self, slot: SimSlot, action: Callable[..., None], *arguments: Any) -> None:
        """Run `action` on the node now, add its disk time, and record its end if it ended."""
        now_ns = self._kernel.now_ns
        local_ns = slot.clock.local_ns(now_ns)
        disk = slot.disk
        disk.elapsed_ns = 0
        try:
            action(local_ns, *arguments)
        except SimulatedCrash as crash:
            self.end(slot, cause=crash.kind, exit_code=-9)
        except NodeHalted as halt:
            disk.kill()
            self.end(slot, cause="halt", exit_code=halt.exit_code, message=halt.line)
        except REFUSALS as refusal:
            disk.kill()
            message = f"{type(refusal).__name__}: {refusal}"
            self.end(slot, cause="error", exit_code=1, message=message)
        except (BdbQuit, SystemExit):  # from Python 3.14 on, the debugger raises the latter
            raise DebuggerQuit("you have quit the debugger") from None
        except Exception as defect:
            function = _function_of_the_node(defect)
            if not function:
                raise
            disk.kill()
            message = f"{type(defect).__name__}: {defect}".rstrip(": ") + f", in {function}"
            self.end(slot, cause="error", exit_code=EXIT_MISTAKE, message=message)
        slot.busy_until_ns = now_ns + disk.elapsed_ns
        disk.elapsed_ns = 0
        if slot.node is not None:
            deadline_ns = slot.node.deadline_ns(local_ns)
            if deadline_ns < slot.wake_local_ns:
                self._schedule_wake(slot, deadline_ns)

    def end(self, slot: SimSlot, *, cause: str, exit_code: int, message: str = "") -> None:
        """End the node's process: drop its state, record the event, wake callers of `wait_exit`."""
        node, slot.node = slot.node, None
        if node is not None:
            node.abandon()
        slot.forget_wakes()
        slot.paused = False
        slot.held.clear()
        self._lost(slot)
        self._recorder.record(
            Stopped(
                node=slot.name,
                incarnation=slot.incarnation,
                cause=cause,
                exit_code=exit_code,
                message=message,
            )
        )
        slot.exit_code = exit_code
        exits, slot.exits = slot.exits, []
        for future in exits:
            future.resolve(exit_code)

    def resume(self, slot: SimSlot) -> None:
        """Let a paused node continue, and deliver in order what arrived meanwhile."""
        slot.paused = False
        held, slot.held = slot.held, []
        for action, arguments in held:
            self._kernel.at(self._kernel.now_ns, action, *arguments)

    def clock_changed(self, slot: SimSlot) -> None:
        """Schedule the node's wake again after a change of its clock."""
        if slot.node is not None:
            slot.forget_wakes()
            local_ns = slot.clock.local_ns(self._kernel.now_ns)
            self._schedule_wake(slot, slot.node.deadline_ns(local_ns))

    def _schedule_wake(self, slot: SimSlot, deadline_ns: int) -> None:
        """Wake the node at its own time `deadline_ns`, which is earlier than any scheduled wake."""
        now_ns = self._kernel.now_ns
        wake_at_ns = max(slot.clock.world_ns(deadline_ns), slot.busy_until_ns, now_ns)
        slot.wake_local_ns = deadline_ns
        if slot.wake_at_ns < 0 or wake_at_ns < slot.wake_at_ns:
            slot.wake_at_ns = wake_at_ns
            self._kernel.at(wake_at_ns, self._wake, slot, slot.incarnation, wake_at_ns)

    def _wake(self, slot: SimSlot, incarnation: int, wake_at_ns: int) -> None:
        node = slot.node
        if node is None or incarnation != slot.incarnation or wake_at_ns != slot.wake_at_ns:
            return
        if self.held(slot, self._wake, slot, incarnation, wake_at_ns):
            return
        slot.forget_wakes()
        local_ns = slot.clock.local_ns(self._kernel.now_ns)
        deadline_ns = node.deadline_ns(local_ns)
        if deadline_ns > local_ns:
            self._schedule_wake(slot, deadline_ns)
            return
        self.act(slot, _do_wake, node)


def _do_wake(local_ns: int, node: ReferenceNode) -> None:
    node.wake(local_ns)


def _function_of_the_node(error: Exception) -> str:
    """Return the function of the node that raised `error`; ``""`` if the simulator did."""
    function = ""
    for frame, _ in walk_tb(error.__traceback__):
        module = frame.f_globals.get("__name__", "")
        if module.startswith("reprise.cluster.reference."):
            function = frame.f_code.co_name
        elif module.startswith(("reprise.cluster.worlds.", "reprise.harness.")):
            function = ""
    return function
