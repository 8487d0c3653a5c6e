"""Write down what the runs of a nightly plan's entry have shown: which causes of failure appeared,
in how many runs, and on which program. That record is an `Observation`. The state of each cause
(new, open, fixed) is later derived from the observations of all nights.

It is written as soon as a run shows another cause, so a night that is killed and never continued
still remembers what it has found.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from contextlib import suppress
from functools import cached_property
from pathlib import Path

import msgspec
from msgspec.structs import replace

from reprise.cluster.atomic_files import write_atomically
from reprise.commands.campaign.judge.goals import Fix, Goals
from reprise.commands.campaign.judge.run_record import COUNTED, DISK_CONTROL, REPLACED, RunRecord
from reprise.commands.campaign.judge.verdict import judge
from reprise.commands.campaign.nightly.contents import ContentsGatherer, PlanBuild
from reprise.commands.campaign.run.real_worlds import prepared_image_ids
from reprise.commands.campaign.subjects.catalogue import subject_of
from reprise.harness.checkers.run.crash_facts import fired_kinds
from reprise.harness.checkers.signature import Cause
from reprise.harness.code_version import environment, release
from reprise.harness.errors import HarnessError
from reprise.harness.records.cause_families import SampledRuns, consequences_by_cause
from reprise.harness.records.fix_evidence import Lack
from reprise.harness.records.night_causes import FAILING, KnownCause
from reprise.harness.records.night_evidence import (
    Observation,
    Sample,
    SeenCause,
    TestedProgram,
    digest,
)
from reprise.harness.records.night_memory import (
    memory_folder,
    observation_file,
    read_memory,
    read_observation,
)
from reprise.harness.records.night_plan import PlanEntry
from reprise.harness.records.night_sightings import (
    SCENARIO_KEYS,
    options_in,
    program_parts,
    seen_from,
)
from reprise.harness.records.project import read_project
from reprise.harness.records.run_names import name_in_store
from reprise.harness.records.shrunk import shrunk_for, steadiest_run
from reprise.harness.run_result import RunResult
from reprise.harness.scenario import Scenario
from reprise.harness.store import RunFolder, open_run


def causes_in(record: RunRecord, known: Sequence[KnownCause] = ()) -> list[SeenCause]:
    """Return every cause of a run, accepted or not. A weakness of a dependency needs no line.

    A `known` cause that is still open is also seen where it follows from another. Otherwise it
    would count as fixed while an earlier finding hides it.
    """
    if not record.speaks_of_program:
        return []
    hidden = [
        replace(seen_from(sign), accept_lines=cause.example.accept_lines)
        for sign in record.signs
        for cause in known
        if sign.follows and cause.state in FAILING and cause.example.has(sign.signature)
    ]
    described = {sign.signature: seen_from(sign) for sign in reversed(record.signs)}
    causes = [
        replace(
            described.get(sighting.signature, SeenCause(cause=sighting.signature)),
            is_accepted=sighting.is_accepted,
            accept_lines=() if sighting.of_dependency else (sighting.entry,),
        )
        for sighting in record.sightings
    ]
    shown = [*dict.fromkeys(seen.cause for seen in (*causes, *hidden) if not seen.is_accepted)]
    return [
        replace(seen, beside=tuple(other for other in shown if other != seen.cause))
        for seen in (*causes, *hidden)
    ]


def lack_of(
    record: RunRecord,
    cause: KnownCause,
    failed: RunResult,
    *,
    has_exact_faults: bool,
    is_neighbour: bool = False,
) -> Lack | None:
    """Return why a run says nothing about the fix of `cause`; None if it does."""
    fix = Fix(cause.example.cause, failed, has_exact_faults, is_neighbour)
    return judge(Goals(fix=fix), [record]).lack


def reproducer_of(cause: KnownCause, stores: Sequence[Path]) -> RunFolder:
    """Return the reproducer from the first of `stores` that has it. Raises HarnessError."""
    folders = [store / cause.example.run for store in stores]
    run = open_run(next((folder for folder in folders if folder.exists()), folders[-1]))
    is_shrunk = shrunk_for(run, cause.example.cause)
    return steadiest_run(run, cause.example.cause) if is_shrunk else run


def never_the_program(step: PlanEntry, store: Path) -> list[Path]:
    """Return the store and the file of accepted causes."""
    return [Path(path).resolve() for path in (store, step.accept) if path]


def with_run(sample: Sample, seed: int, *, is_hit: bool, is_clean: bool) -> Sample:
    """Return `sample` with one more run."""
    return replace(
        sample,
        runs=sample.runs + 1,
        hits=sample.hits + is_hit,
        clean=sample.clean + (is_clean and not is_hit),
        first_seed=min(sample.first_seed, seed) if sample.runs else seed,
        last_seed=max(sample.last_seed, seed),
    )


class NightObserver:
    """Observes runs of `scenario`, which is one of `step`, and writes to `file`."""

    def __init__(self, step: PlanEntry, scenario: Scenario, file: Path, store: Path) -> None:
        self._step, self._scenario, self._file = step, scenario, file
        self.options = options_in(msgspec.to_builtins(scenario))
        self.reproduced: dict[str, Sample] = {}
        self.problems: dict[str, str] = {}
        # What an interrupted attempt has seen stays seen.
        earlier = read_observation(file) if file.exists() else Observation(entry=step.name)
        self._seen = {(seen.cause, seen.is_accepted): seen for seen in earlier.seen}
        self._parts = dict(earlier.program.parts)
        self._contents = earlier.program.contents
        night = file.parents[2]
        plan = night.parent.name
        self._known = read_memory(store, plan).of_entry(step.name)
        self._open = [
            cause.example.cause
            for cause in self._known
            if cause.state in FAILING and cause.first_seen.night != night.name
        ]
        self._signs = SampledRuns()
        self._stores = [memory_folder(store, plan) / "runs", store]
        known = [self._contents, *(cause.program.contents for cause in self._known)]
        self._gatherer = ContentsGatherer(
            [*filter(None, known)],
            never_the_program(step, store),
            _written_so_far(file.parent),
            None if step.built_images is None else PlanBuild(Path(step.folder), step.built_images),
        )
        self._needs_control = False
        self._controls: list[bool] = []
        """Whether each disk control of the entry's own runs has passed."""
        self._without_evidence: Counter[str] = Counter()
        self._hits: Counter[tuple[Cause, bool]] = Counter()
        budget_s = step.budget_s if step.kind == "search" else 0.0
        self._search = Sample(source=_settings(step, scenario), budget_s=budget_s)
        if subject_of(scenario.system).quick_seeds:  # such runs are not stored if they pass
            self._parts["reference cluster"] = environment()["code"]

    @property
    def program(self) -> TestedProgram:
        """What the runs so far have tested."""
        return TestedProgram(self._parts, self.options, self._contents)

    @cached_property
    def _failures(self) -> list[tuple[KnownCause, RunResult]]:
        """The known causes whose reproducers still exist, with the results of these."""
        failures = []
        for cause in self._known:
            if cause.example.can_run:
                with suppress(HarnessError, OSError):
                    failures.append((cause, reproducer_of(cause, self._stores).read_results()))
        return failures

    def add_own_run(self, record: RunRecord) -> None:
        """Count a run of the entry itself."""
        causes = causes_in(record, self._known)
        # A single run has the verdict of its control already.
        self._needs_control |= record.needs_disk_control and self._step.kind == "search"
        if record.kind == DISK_CONTROL and record.state != REPLACED:
            self._controls.append(record.outcome == "passed")
        self._signs.add(record.signs)
        if record.state == COUNTED:
            clean = not judge(Goals(), [record]).lack and bool(fired_kinds(record.facts))
            self._search = with_run(self._search, record.seed, is_hit=False, is_clean=clean)
            for cause, failed in self._failures if clean else ():
                if lack_of(record, cause, failed, has_exact_faults=bool(self._scenario.faults)):
                    self._without_evidence[cause.signature] += 1
            self._hits.update({(seen.cause, seen.is_accepted) for seen in causes})
        for seen in causes:
            self.add_cause(seen, record.run)

    def add_cause(self, seen: SeenCause, run: str, world: str = "") -> None:
        """Note a cause of the run in the folder `run`, which is empty if it was not stored.

        A reproducer keeps its `world` when the entry has moved to another.
        """
        key = (seen.cause, seen.is_accepted)
        kept = self._seen.get(key, replace(seen, world=self._scenario.world))
        lines = tuple(dict.fromkeys([*kept.accept_lines, *seen.accept_lines]))
        if not kept.run and self.add_program(run):
            kept = replace(seen, run=name_in_store(run), world=world or self._scenario.world)
        kept = replace(kept, accept_lines=lines)
        if self._seen.get(key) != kept:
            self._seen[key] = kept
            self.write()

    def has_run_of(self, seen: SeenCause) -> bool:
        """Return whether a stored run with this cause was noted."""
        return bool(self._seen.get((seen.cause, seen.is_accepted), seen).run)

    def add_program(self, run: str) -> bool:
        """Note what the run in the folder `run` has tested. Return whether it is stored."""
        folder = RunFolder(Path(run))
        if not run or not folder.results.exists():
            return False
        results = folder.read_results()
        if results.system and results.is_cut_off and not results.first_start_ns:
            return True  # it has not seen the program, and would make it look like another one
        self._parts |= program_parts(folder)
        images = prepared_image_ids()
        for source, image in images.items():
            self._parts[f"image {source.image or source.dockerfile or source.install}"] = image
        if results.system:
            self._gatherer.add_run(results, read_project(folder.path))
            self._gatherer.add_images(images)
            self._contents = self._gatherer.contents()
        return True

    def write(self) -> None:
        """Store what was observed so far."""
        consequences = consequences_by_cause(self._signs.runs, self._open)
        seen = [
            replace(seen, hits=self._hits[key], consequences=(*consequences.get(seen.cause, ()),))
            for key, seen in self._seen.items()
        ]
        search = self._search
        if not all(self._controls) or (self._needs_control and not self._controls):
            search = replace(search, clean=0)  # the data may have moved where no fault reaches it
        observation = Observation(
            entry=self._step.name,
            release=release(),
            commit=self._step.commit,
            program=self.program,
            accept=tuple(self._scenario.accept),
            seen=tuple(seen),
            search=search if self._step.fresh and search.runs else None,
            reproduced=self.reproduced,
            without_evidence={**self._without_evidence},
            problems=self.problems,
        )
        write_atomically(self._file, msgspec.json.encode(observation))


def _written_so_far(step: Path) -> set[str]:
    """Return the files that have changed during the earlier parts of an entry's work."""
    files = step.glob(observation_file(step, "*").name)
    programs = [read_observation(file).program for file in files]
    return {name for program in programs if program.contents for name in program.contents.written}


def _settings(step: PlanEntry, scenario: Scenario) -> str:
    """Return a hash of what decides an entry's rates, apart from the program and the budget."""
    ignored = {"seed", "system", "options", "accept", *SCENARIO_KEYS}
    keys = {
        name: value for name, value in msgspec.to_builtins(scenario).items() if name not in ignored
    }
    if scenario.faults:  # such an entry is a reproducer, which another release may run differently
        keys["release"] = release()
    return digest([keys, step.kind, step.all_workloads])
