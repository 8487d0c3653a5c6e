"""`SimulatedWorld`: a `SystemWorld` in the runner of a simulation, with the faults that only that has."""

from __future__ import annotations

from cluster.worlds.lockstep.clocks import SECOND_NS
from cluster.worlds.lockstep.hosts import order
from cluster.worlds.system.world import PREPARE_TIMEOUT_S, SystemWorld

__all__ = ["SimulatedWorld"]

_GRACE_NS = 60 * SECOND_NS


class SimulatedWorld(SystemWorld):
    """Its hosts are `SimulatedHosts`."""

    async def up(self) -> None:
        """See `World`."""
        start_s = len(self.nodes) * (PREPARE_TIMEOUT_S + self.system.ready_timeout_s)
        self.expect_end(round(start_s * SECOND_NS))
        await super().up()

    def expect_end(self, duration_ns: int) -> None:
        """Let the simulation end as unknown if it lasts much longer than this from now on."""
        order("set_deadline", duration_ns + _GRACE_NS)

    def begin(self) -> None:
        """See `SystemWorld`."""
        super().begin()
        order("begin", self.start_ns)

    async def clock_rate(self, node: str, drift_ppm: int) -> None:
        """See `ClockFaults`."""
        order("set_clock", node, "set_rate", drift_ppm)
        self._fault("clock-rate", node)
