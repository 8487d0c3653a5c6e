"""How far the run of a system has come, and what it allows nodes that exit by themselves.

The same exit means different things during the first start, under load and during the cleanup. So
the parts of the world that watch processes share one `RunProgress`.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Protocol

from reprise.cluster.trace import Event, Stopped


class ExitRules(Protocol):
    """What a run allows nodes that end by themselves."""

    @property
    def needs(self) -> Mapping[str, Sequence[str]]:
        """Node -> the nodes without which it may exit."""

    def is_disturbed(self, node: str, trace: Sequence[Event]) -> bool:
        """Return whether a fault is in force that may keep others from using `node`."""

    def may_excuse(
        self, ending: Stopped, output: str, trace: Sequence[Event], *, lost_a_process: bool = False
    ) -> bool:
        """Return whether a program with this `output` has chosen to end, and would be started
        again outside of a test. `trace` includes its `ending`. One that has `lost_a_process` by a
        kill is started again in any case, as after the kill of all.
        """

    def may_repair(self, ending: Stopped, trace: Sequence[Event]) -> bool:
        """Return whether a refusal to start is accepted, and the disk fit for a repair."""


@dataclass
class RunProgress:
    """The stages that a run has reached, in their order."""

    first_start_ns: int = 0
    """How long it took to prepare all nodes and to start them."""
    is_up: bool = False
    """Whether the first start is over; until then, a node that ends fails the run."""
    has_load: bool = False
    exit_rules: ExitRules | None = None
    """They come with the load."""
    is_closing: bool = False
