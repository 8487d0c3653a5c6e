"""Runs simulated nodes: when a node acts, how much time its disk takes, when it wakes, and how it
ends.

A node that is paused or busy with its disk gets messages later. A crash point raises `Crash`, which
unwinds to `act`: what the node had sent before is delivered, and nothing after it happens.
"""

from __future__ import annotations

from bdb import BdbQuit
from collections.abc import Callable
from traceback import walk_tb
from typing import Any

from reprise.cluster.reference.node.fatal_errors import EXIT_MISTAKE, REFUSALS
from reprise.cluster.reference.node.node import Node
from reprise.cluster.reference.node.replica import NodeHalted
from reprise.cluster.reference.probe import Crash
from reprise.cluster.reference.raft.messages import Message
from reprise.cluster.trace import Stopped
from reprise.cluster.worlds.reference.simulator.kernel import Kernel
from reprise.cluster.worlds.reference.simulator.network import Network
from reprise.cluster.worlds.reference.simulator.node_slot import NodeSlot
from reprise.cluster.worlds.reference.simulator.recorder import Recorder


class DebuggerQuit(KeyboardInterrupt):
    """The user has quit the debugger inside a node. Like Ctrl-C, this is no defect of the run."""


class Scheduler:
    """Runs the nodes.

    Calls `lost` with a slot whose node has just ended, to end its open requests.
    """

    def __init__(
        self, kernel: Kernel, network: Network, recorder: Recorder, lost: Callable[[NodeSlot], None]
    ) -> None:
        self._kernel = kernel
        self._network = network
        self._recorder = recorder
        self._lost = lost

    def deliver(self, place: NodeSlot, group: int, message: Message) -> None:
        """Deliver a message that arrives now."""
        cuts = self._network.cuts
        if place.node is None:
            return
        if cuts and (message.sender, place.name) in cuts:
            self._network.dropped += 1
            return
        if (place.paused or place.busy_until_ns > self._kernel.now_ns) and self.held(
            place, self.deliver, place, group, message
        ):
            return
        self._recorder.delivered(place, message.term)
        replica = place.node.replicas.get(group)
        if replica is not None:
            # Other groups have no work because of this message.
            self.act(place, replica.take, message)

    def held(self, place: NodeSlot, action: Callable[..., None], *arguments: Any) -> bool:
        """Postpone an event if the node is paused or busy; return whether it was postponed."""
        if place.paused:
            place.held.append((action, arguments))
            return True
        if place.busy_until_ns > self._kernel.now_ns:
            self._kernel.at(place.busy_until_ns, action, *arguments)
            return True
        return False

    def act(self, place: NodeSlot, action: Callable[..., None], *arguments: Any) -> None:
        """Run `action` on the node now, add its disk time, and record its end if it ended."""
        now_ns = self._kernel.now_ns
        local_ns = place.clock.local_ns(now_ns)
        disk = place.disk
        disk.elapsed_ns = 0
        try:
            action(local_ns, *arguments)
        except Crash as crash:
            self.end(place, cause=crash.kind, exit_code=-9)
        except NodeHalted as halt:
            disk.kill()
            self.end(place, cause="halt", exit_code=halt.exit_code, message=halt.line)
        except REFUSALS as refusal:
            disk.kill()
            message = f"{type(refusal).__name__}: {refusal}"
            self.end(place, cause="error", exit_code=1, message=message)
        except (BdbQuit, SystemExit):  # from Python 3.14 on, the debugger raises the latter
            raise DebuggerQuit("you have quit the debugger") from None
        except Exception as defect:
            function = _function_of_the_node(defect)
            if not function:
                raise
            disk.kill()
            message = f"{type(defect).__name__}: {defect}".rstrip(": ") + f", in {function}"
            self.end(place, cause="error", exit_code=EXIT_MISTAKE, message=message)
        place.busy_until_ns = now_ns + disk.elapsed_ns
        disk.elapsed_ns = 0
        if place.node is not None:
            deadline_ns = place.node.deadline_ns(local_ns)
            if deadline_ns < place.wake_local_ns:
                self._schedule_wake(place, deadline_ns)

    def end(self, place: NodeSlot, *, cause: str, exit_code: int, message: str = "") -> None:
        """End the node's process: drop its state, record the event, wake callers of `wait_exit`."""
        node, place.node = place.node, None
        if node is not None:
            node.abandon()
        place.forget_wakes()
        place.paused = False
        place.held.clear()
        self._lost(place)
        self._recorder.record(
            Stopped(
                node=place.name,
                incarnation=place.incarnation,
                cause=cause,
                exit_code=exit_code,
                message=message,
            )
        )
        place.exit_code = exit_code
        exits, place.exits = place.exits, []
        for future in exits:
            future.resolve(exit_code)

    def resume(self, place: NodeSlot) -> None:
        """Let a paused node continue, and deliver in order what arrived meanwhile."""
        place.paused = False
        held, place.held = place.held, []
        for action, arguments in held:
            self._kernel.at(self._kernel.now_ns, action, *arguments)

    def clock_changed(self, place: NodeSlot) -> None:
        """Schedule the node's wake again after a change of its clock."""
        if place.node is not None:
            place.forget_wakes()
            local_ns = place.clock.local_ns(self._kernel.now_ns)
            self._schedule_wake(place, place.node.deadline_ns(local_ns))

    def _schedule_wake(self, place: NodeSlot, deadline_ns: int) -> None:
        """Wake the node at its own time `deadline_ns`, which is earlier than any scheduled wake."""
        now_ns = self._kernel.now_ns
        wake_at_ns = max(place.clock.world_ns(deadline_ns), place.busy_until_ns, now_ns)
        place.wake_local_ns = deadline_ns
        if place.wake_at_ns < 0 or wake_at_ns < place.wake_at_ns:
            place.wake_at_ns = wake_at_ns
            self._kernel.at(wake_at_ns, self._wake, place, place.incarnation, wake_at_ns)

    def _wake(self, place: NodeSlot, incarnation: int, wake_at_ns: int) -> None:
        node = place.node
        if node is None or incarnation != place.incarnation or wake_at_ns != place.wake_at_ns:
            return
        if self.held(place, self._wake, place, incarnation, wake_at_ns):
            return
        place.forget_wakes()
        local_ns = place.clock.local_ns(self._kernel.now_ns)
        deadline_ns = node.deadline_ns(local_ns)
        if deadline_ns > local_ns:
            self._schedule_wake(place, deadline_ns)
            return
        self.act(place, _do_wake, node)


def _do_wake(local_ns: int, node: Node) -> None:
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
