"""The interface `Repeating`, through which ``reprise replay`` and ``reprise shrink`` work on a
stored run, whether it tested a user's system or the reference cluster. A command passes in a
`RepeatJob`, and gets a `Conclusion` to print.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import AbstractContextManager
from typing import TYPE_CHECKING, Any, Literal, Protocol

import msgspec

from reprise.cluster.worlds.hosts.ssh.addresses import SshAccess
from reprise.commands.campaign.project.copies import ProgramCopy
from reprise.commands.campaign.run.real_worlds import ignore
from reprise.commands.campaign.shrink.result_folder import ShrunkFolder
from reprise.commands.campaign.shrink.wording import describe_shrunk
from reprise.harness.errors import UserMistake, allowed_names
from reprise.harness.run_result import RunResult
from reprise.harness.scenario import Known, Scenario
from reprise.harness.store import RunFolder, open_run
from reprise.reports.crash_lines import main_crash_lines

if TYPE_CHECKING:
    from reprise.cluster.worlds.hosts.simulator.simulator import PdbConnection


class _Progress(Protocol):
    def at(self, done: int, note: str = "") -> None: ...


class RepeatJob(msgspec.Struct, frozen=True, kw_only=True):
    """A stored run to replay or to shrink, and what the command provides for that."""

    run: RunFolder
    known: Known
    progress: Callable[[str, int], AbstractContextManager[_Progress]]
    """Shows the progress of an activity with so many steps (0: unknown)."""
    prepare: Callable[[Scenario], None]
    """Makes the world of a scenario ready."""
    say: Callable[[str], None] = ignore
    """Prints a line that is no result."""
    reach: SshAccess | None = None
    copy: ProgramCopy = ProgramCopy()
    """The copy of the user's program that runs."""
    cause: str = ""
    """The signature to look for, see `chosen_cause`; by default that of the main cause."""
    compare_s: float = 0.0
    """The time after shrinking a simulated system in which to find its `steadiest_run`."""


class ReplayInspection(msgspec.Struct, frozen=True, kw_only=True):
    """What to look at in a replay: up to which time of the load it goes, whose system calls are
    written, and which node is left stopped for a debugger.
    """

    until_s: float | None = None
    calls_of: str | None = None
    debugged: str | None = None
    """``""`` if the user has named no node."""
    no_pdb: bool = False
    """Whether a node that runs Python is left to gdb and py-spy, like any other."""

    def check(self, results: RunResult, others: Sequence[str]) -> None:
        """Raise UserMistake unless the run has this time, and these nodes or `others`."""
        nodes = [*results.nodes, *others]
        for option, node in (("--calls", self.calls_of), ("--debug", self.debugged or None)):
            if node is not None and node not in nodes:
                raise UserMistake(
                    f"{option}: {node!r} is no node of the run; {allowed_names(node, nodes)}"
                )
        if self.until_s is not None and self.until_s * 1e9 > results.duration_ns:
            raise UserMistake(f"--until: the run has ended after {results.duration_ns / 1e9:.3f} s")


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
    pdb: PdbConnection | None = None
    """Of a stopped node that runs Python."""
    results: RunResult | None = None
    """Those of the new run, whose verdict and findings are printed before `text`."""
    location_lines: Sequence[str] = ()
    """The last lines, which say where files are."""

    @classmethod
    def of_replay(cls, again: dict[str, Any], results: RunResult | None = None) -> Conclusion:
        """Return the conclusion of `commands.campaign.run.replay.replay`."""
        is_alike = again["valid"] == again["valid_before"] and not again.get("other_causes")
        return cls(
            summary=again,
            text=again["words"],
            quiet_text=again["words"],
            results=results,
            end="not deterministic"
            if again["same_code"] and not again["identical"]
            else ("confirmed" if is_alike else "unconfirmed"),
        )

    @classmethod
    def of_shrinking(cls, summary: dict[str, Any], shrunk: ShrunkFolder) -> Conclusion:
        """Return the conclusion of shrinking in simulation."""
        from reprise.reports.loading import write_report  # noqa: PLC0415 - workers need no pages
        from reprise.reports.shrink_page import write_shrink_page  # noqa: PLC0415 - workers need no pages

        def write_pages() -> None:
            write_report(shrunk.run)
            if summary["passing"]:
                write_report(open_run(shrunk.passing))
            write_report(open_run(shrunk.run.path.parent))  # it points to the shrunk run now
            write_shrink_page(shrunk)  # it links to the reports that exist

        identical = summary["identical"] == summary["replays"]
        return cls(
            summary=summary,
            text=describe_shrunk(summary),
            end="interrupted"
            if summary["interrupted"]
            else ("confirmed" if identical else "not deterministic"),
            write_pages=write_pages,
            location_lines=main_crash_lines(shrunk.run),
        )


class Repeating(Protocol):
    """Replays and shrinks the runs of one subject. Methods raise UserMistake for what the subject
    cannot do.
    """

    def replay(self, job: RepeatJob, times: int | None) -> Conclusion:
        """Repeat the run where it ran; `times` is how often, if the user says so."""

    def look_into(self, job: RepeatJob, look: ReplayInspection) -> Conclusion:
        """Replay the run up to a time, and keep disks and logs, and the system calls of a node."""
        raise UserMistake("--until, --calls and --debug are for runs with --world sim")

    def in_world(self, run: RunFolder, scenario: Scenario, world: str) -> Scenario:
        """Return the scenario that repeats `run`, which had `scenario`, in another `world`."""

    def shrink(self, job: RepeatJob, budget_s: float | None, jobs: int) -> Conclusion:
        """Reduce the failing run to a smaller one that fails for the same cause."""
