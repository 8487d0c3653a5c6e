"""The plan of a nightly run, as it is after its TOML file has been read and validated. Data only.

A plan is a list of *entries*, each with a budget of time and an expected verdict. An entry is a
search over many seeds, single runs, or an exploration of one program's crash states.
"""

from typing import Literal

import msgspec

from reprise.harness.records.night_evidence import Commit
from reprise.harness.scenario import Scenario

Expected = Literal["valid", "invalid", "unknown"]


class Explore(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """The options of ``explore --run``."""

    run: str
    check: str
    prepare: str = ""
    depth: Literal[1, 2] = 1
    errors: bool = False
    only: Literal["kills"] | None = None
    accept: str = ""
    exempt: tuple[str, ...] = ()
    names: Literal["ext4", "posix"] = "ext4"
    zeros: bool = True


class PlanEntry(msgspec.Struct, frozen=True, kw_only=True):
    """A checked entry with its scenarios, one for each world."""

    name: str
    kind: Literal["search", "run", "explore"]
    budget_s: float
    expect: Expected
    keep_going: bool
    fresh: bool
    """Whether its first seed comes from the nightly run, because the plan names none."""
    scenarios: tuple[Scenario, ...]
    chosen: frozenset[str] | None = None
    """The fields of the scenario that the plan sets; None if a scenario file sets all."""
    explore: Explore | None = None
    """In place of scenarios."""
    folder: str = ""
    """That of the plan, in which the commands of `explore` run."""
    all_workloads: bool = False
    """Whether it searches all workloads that the client supports, in place of the scenario's."""
    accept: str = ""
    """The path of its file of accepted causes."""
    is_accept_shared: bool = False
    """Whether that is the file of the whole plan."""
    accepts_all: bool = False
    """Whether all its causes are added to that file."""
    is_optional: bool = False
    """Whether it is skipped on a machine that cannot run its one world."""
    commit: Commit = Commit()
    edited_commit: str = ""
    """If that is dirty: a commit of the files as they are, to which no branch leads."""
    why_no_commit: str = ""
    built_images: frozenset[str] | None = None
    """The ids of the images that the plan's build has made tonight; None without a build."""


class NightPlan(msgspec.Struct, frozen=True, kw_only=True):
    """A checked plan. `text` is the file as read; a nightly run continues only with the
    same text.
    """

    name: str
    text: str
    steps: tuple[PlanEntry, ...]
    shrink_s: float = 0.0
    bisect_s: float | None = None
    """The time for all bisections; None if the plan leaves that to the night."""
    keep_s: float = 0.0
    """0: nights and their runs are kept for ever."""
    build: str = ""
    """The shell command that builds the user's program."""
    keep_variables: frozenset[str] = frozenset()
    """Those that the system of an entry lists as no secrets."""
