"""`Subject`: what a scenario tests, as every command sees it.

Commands never ask which kind they have. If they need something that differs between the kinds, add
a method here. Whether a run repeats exactly depends on its world (`Scenario.simulated`), not on the
kind.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from collections.abc import Set as AbstractSet
from contextlib import AbstractContextManager
from pathlib import Path
from typing import Any, Literal, Protocol

import msgspec

from cluster.worlds.ssh.addresses import SshAccess
from cluster.worlds.tape import Tape
from commands.campaign.project.copies import ProgramCopy
from commands.campaign.run.outcome import Finished
from commands.campaign.run.places import Needs, Say
from commands.campaign.systems.supported_workloads import Probe
from harness.errors import UserMistake
from harness.run_result import RunResult
from harness.scenario import Known, Scenario
from harness.store import RunFolder


class _Progress(Protocol):
    def at(self, done: int, note: str = "") -> None: ...


class Job(msgspec.Struct, frozen=True, kw_only=True):
    """A stored run to replay or to shrink, and what the command provides for that."""

    run: RunFolder
    known: Known
    progress: Callable[[str, int], AbstractContextManager[_Progress]]
    """Shows the progress of an activity with so many steps (0: unknown)."""
    prepare: Callable[[Scenario], None]
    """Makes the world of a scenario ready."""
    reach: SshAccess | None = None
    copy: ProgramCopy = ProgramCopy()
    """The copy of the user's program that runs."""


class Look(msgspec.Struct, frozen=True, kw_only=True):
    """What to look at in a replay: up to which time of the load it goes, whose system calls are
    written, and which node is left stopped for a debugger.
    """

    until_s: float | None = None
    calls_of: str | None = None
    debugged: str | None = None


class Conclusion(msgspec.Struct, frozen=True, kw_only=True):
    """The result of a replay or of shrinking: its `summary` for ``--json``, and the same
    as `text`.
    """

    summary: dict[str, Any]
    text: str
    end: Literal["confirmed", "unconfirmed", "not deterministic", "interrupted"]
    quiet_text: str = ""
    """What is printed even with ``--json --quiet``."""
    write_pages: Callable[[], object] = lambda: None
    release: Callable[[], None] | None = None
    """Ends the processes that were left stopped for a debugger."""
    results: RunResult | None = None
    """Those of the new run, whose verdict and findings are printed before `text`."""
    places: Sequence[str] = ()
    """The last lines, which say where files are."""

    @classmethod
    def of_replay(cls, again: dict[str, Any], results: RunResult | None = None) -> Conclusion:
        """Return the conclusion of `commands.campaign.run.replay.replay`."""
        same_verdict = again["valid"] == again["valid_before"]
        return cls(
            summary=again,
            text=again["words"],
            quiet_text=again["words"],
            results=results,
            end="not deterministic"
            if again["same_code"] and not again["identical"]
            else ("confirmed" if same_verdict else "unconfirmed"),
        )

    @classmethod
    def of_shrinking(
        cls, summary: dict[str, Any], text: str, write_pages: Callable[[], object]
    ) -> Conclusion:
        """Return the conclusion of shrinking in simulation."""
        identical = summary["identical"] == summary["replays"]
        return cls(
            summary=summary,
            text=text,
            end="interrupted"
            if summary["interrupted"]
            else ("confirmed" if identical else "not deterministic"),
            write_pages=write_pages,
        )


class Subject(Protocol):
    """The reference cluster, or a system. Methods raise UserMistake for what the subject cannot do.

    Those with a body are right for a subject that has nothing to add.
    """

    default_world: str
    quick_seeds: bool = False
    """Whether a simulated seed takes so little time that commands run many of them by default."""

    # Complete and check a scenario.

    def default_workload(self) -> str:
        """Return the workload of ``reprise run`` if the user names none."""

    def usual_size(self, world: str, hosts: int = 0) -> Mapping[str, Any]:
        """Return the default nodes, clients, rate and time in `world`, which has so
        many `hosts`.
        """

    def file_defaults(self) -> Mapping[str, Any]:
        """Return what a scenario file gets for missing keys, where that is not the default of
        `Scenario`.
        """
        return {}

    def with_whole_paths(self, options: dict[str, Any], folder: Path) -> dict[str, Any]:
        """Return `options` with the paths among them resolved against `folder`."""
        return options

    def check(self, scenario: Scenario) -> None:
        """Raise UserMistake if `scenario` cannot run as written, as far as that shows before a
        start.
        """

    # Run it.

    def needs_namespaces(self, world: str) -> bool:
        """Return whether this process must be root, at least in a user namespace, to run in
        `world`.
        """
        return False

    def needs(self, scenario: Scenario, say: Say) -> Needs:
        """Return what a run on real nodes needs of its place; `say` gets warnings."""

    def run_name(self, scenario: Scenario) -> str:
        """Return the name of the scenario's runs in the store."""

    def describe_nodes(self, scenario: Scenario) -> str:
        """Return what the workload runs on, for the line of progress."""

    def execute(self, scenario: Scenario, folder: RunFolder, reach: SshAccess | None) -> Finished:
        """Plan, run and judge `scenario` in its world, with its files in `folder`. Raises
        RunFailed.
        """

    # Search.

    def can_search(self, world: str) -> bool:
        """Return whether many seeds may be run in `world`."""
        return True

    def workloads(self, scenario: Scenario, probe: Probe) -> list[str]:
        """Return the workloads of a search that names none."""
        raise UserMistake("no workload: name one, or give --scenario")

    def went_through(
        self, scenario: Scenario, facts: Mapping[str, Any]
    ) -> tuple[dict[str, int], list[str]]:
        """Return what a search with these summed facts went through, and what never happened
        in it.
        """
        return {}, []

    def draw_settings(
        self, scenario: Scenario, chosen: AbstractSet[str], tape: Tape, *, wide: bool
    ) -> Scenario:
        """Return `scenario` with what one seed of a search draws; the fields `chosen` by the user
        stay.
        """
        return scenario

    def simulate(
        self,
        scenario: Scenario,
        *,
        recorded: Mapping[str, Sequence[int]] | None = None,
        interrupt: Callable[[], None] | None = None,
    ) -> Finished:
        """Plan, simulate and judge one seed of a search, see `commands.campaign.run.simulation`."""

    def simulate_into(
        self,
        scenario: Scenario,
        recorded: Mapping[str, Sequence[int]],
        folder: RunFolder,
        interrupt: Callable[[], None] | None = None,
    ) -> Finished:
        """Like `simulate`, for a run that is stored in `folder`."""
        return self.simulate(scenario, recorded=recorded, interrupt=interrupt)

    def first_different_call(self, scenario: Scenario) -> str:
        """Simulate twice and say at which system call the runs differ; ``""``: it makes no such
        calls.
        """
        return ""

    def needed_facts(self, scenario: Scenario, seeds: int) -> Mapping[str, int]:
        """Return the smallest sums of facts with which a simulated search of so many
        seeds passes.
        """
        return {}

    # Repeat a stored run.

    def replay(self, job: Job, times: int | None) -> Conclusion:
        """Repeat the run where it ran; `times` is how often, if the user says so."""

    def look_into(self, job: Job, look: Look) -> Conclusion:
        """Replay the run up to a time, and keep disks and logs, and the system calls of a node."""
        raise UserMistake("--until, --calls and --debug are for runs with --system and --world sim")

    def in_world(self, run: RunFolder, scenario: Scenario, world: str) -> Scenario:
        """Return the scenario that repeats `run`, which had `scenario`, in another `world`."""

    def shrink(self, job: Job, budget_s: float | None, jobs: int) -> Conclusion:
        """Reduce the failing run to a smaller one that fails for the same cause."""
