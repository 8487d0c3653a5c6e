"""Choose the `Subject` of a scenario, through which commands use the program under test: a user's
system, or the reference cluster (Reprise's own Raft store). No other code tells the two apart. The
reference cluster is imported only for a scenario that tests it.
"""

from __future__ import annotations

import tomllib
from collections.abc import Iterator, Mapping
from collections.abc import Set as AbstractSet
from pathlib import Path
from typing import Any

import msgspec

from reprise.commands.campaign.project.copies import stored_in_place
from reprise.commands.campaign.subjects.interface import Subject
from reprise.commands.campaign.subjects.system import SystemUnderTest
from reprise.commands.campaign.systems.validation import found_system
from reprise.harness.scenario import REFERENCE, Scenario
from reprise.harness.store import RunFolder
from reprise.harness.toml_reader import read_toml


class SeededBugs(AbstractSet[str]):
    """The names of the bugs of the reference cluster, which is imported when they are read."""

    def __iter__(self) -> Iterator[str]:
        from reprise.cluster.reference.bugs.catalogue import CATALOGUE

        return iter(CATALOGUE)

    def __contains__(self, name: object) -> bool:
        return any(name == bug for bug in self)

    def __len__(self) -> int:
        return sum(1 for _ in self)


def subject_of(system: str | None, sizes: Mapping[str, Mapping[str, Any]] | None = None) -> Subject:
    """Return the subject for the key ``system`` of a scenario, None if it has none. A system is
    not loaded yet.

    `sizes` replace the default sizes of the reference cluster by world.
    """
    if system is None or system == REFERENCE:
        from reprise.commands.campaign.subjects.reference.subject import ReferenceCluster

        return ReferenceCluster(sizes)
    return SystemUnderTest(system)


def subject_of_run(run: RunFolder) -> Subject:
    """Return what a stored run tested."""
    try:
        return subject_of(str(tomllib.loads(run.read_scenario()).get("system", REFERENCE)))
    except tomllib.TOMLDecodeError:
        return subject_of(None)  # `load_scenario` reports the mistake


def scenario_from_file(scenario: Scenario, path: Path, instead: str | None = None) -> Scenario:
    """Return the scenario in the file `path`, with the defaults of its subject where it has no
    value.

    A system's file is found beside the scenario, and paths in its options are relative to it.
    If the system `instead` is to run it, the defaults are that one's. Raises UserMistake.
    """
    scenario = stored_in_place(scenario, path)
    system = found_system(scenario.system, path.parent)
    subject = subject_of(system if instead is None else instead)
    defaults = subject.file_defaults()
    given = read_toml(path) if defaults else {}
    missing = {field: value for field, value in defaults.items() if field not in given}
    options = subject.with_whole_paths(scenario.options, path.parent)
    return msgspec.structs.replace(scenario, **missing, system=system, options=options)
