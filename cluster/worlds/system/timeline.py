"""The clock and the event loop of a run of a system under test, with a cleanup that is called
however the run ends.
"""

from __future__ import annotations

from collections.abc import Callable

from reprise.cluster.worlds.real_time.event_loop import RunLoop
from reprise.cluster.worlds.real_time.timeline import WallTimeline


class SystemTimeline(WallTimeline):
    """Calls `close` however the run ends, perhaps several times. `name` is that of the world."""

    def __init__(self, name: str, loop: type[RunLoop], close: Callable[[], None]) -> None:
        super().__init__()
        self.name, self._new_loop, self._close_world = name, loop, close

    @property
    def is_interrupted(self) -> bool:
        """Whether Ctrl-C was pressed."""
        return self._interrupts.came

    @property
    def has_ended(self) -> bool:
        """Whether `run` has begun to cancel what is left."""
        return self._ended_s is not None

    def close_early(self) -> None:
        """Call `close` now, unless the run was cancelled; `run` calls it in any case."""
        self._close_unless_cancelled()

    def _close(self) -> None:
        self._close_world()
