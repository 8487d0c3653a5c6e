"""Choose the copy of the user's program with which a stored run is repeated.

That is the one which the user gives, else the original if this user can read it, else the one that
the run has kept. A copy is a folder laid out like `Project.root`, so a scenario moves to it by its
paths alone.
"""

from __future__ import annotations

import os
import sys
import tomllib
from collections.abc import Iterator
from pathlib import Path
from typing import Any, Final, Literal

import msgspec

from reprise.cluster.masking.written import STAND_IN, variable_of
from reprise.cluster.systems.compose.record import Differences, files_of_values, restore, stand_ins
from reprise.cluster.systems.option_paths import without_folder
from reprise.commands.campaign.project.completion import completed, found_around
from reprise.commands.campaign.project.extensions import (
    add_project,
    project_folders,
    register_stored,
)
from reprise.commands.campaign.project.files import hash_of, is_readable
from reprise.commands.campaign.project.modes import restore_modes
from reprise.commands.campaign.project.private_files import is_named_like_a_key
from reprise.commands.campaign.project.systems import absolute_paths, is_file, load_system
from reprise.harness.errors import UserMistake
from reprise.harness.records.project import COPIES, Project, has_project, read_project
from reprise.harness.scenario import Scenario
from reprise.harness.store import RunFolder

_FILES_OF_A_RUN: Final = ("scenario.toml", "results.json", "nodes", "hosts", "project.json", COPIES)
_NAMES_SHOWN: Final = 5
_WORDS: Final = {
    "given": "as given",
    "original": "in its original place",
    "kept": "the copy that the run has kept",
}


class ProgramCopy(msgspec.Struct, frozen=True, kw_only=True):
    """The copy that was chosen. Without a `source` the run used no file of the user."""

    source: Literal["given", "original", "kept", ""] = ""
    system: str = ""
    """The system to run; empty: the one that the scenario names."""
    root: Path | None = None
    project: Project | None = None
    """What the run has recorded; None if it has no files of the user."""
    changed: tuple[str, ...] = ()
    """The files that are not as in the run."""
    missing: tuple[str, ...] = ()
    """Those of them that cannot be read at all."""
    left_out: tuple[str, ...] = ()
    """What the run has not stored, and is missing here or differs. Then a pass proves no fix."""
    completes: Path | None = None
    """The kept copy, if `root` is a temporary one that also has the files which were left out."""

    @property
    def file(self) -> str:
        """The file or name that stands for the program."""
        root = self.completes or self.root
        main = root / self.project.main if root and self.project else ""
        is_given = self.source == "given" and self.completes is None
        return self.system if is_given else str(main or self.system)

    @property
    def is_moved(self) -> bool:
        """Whether this copy is in another folder than the program of the run."""
        return self.project is not None and self.root != Path(self.project.root)

    @property
    def doubt(self) -> str:
        """Says what follows from `left_out`."""
        return (
            f"this proves no fix: {', '.join(self.left_out)}; "
            "supply what the run has not stored, in the shell or the current folder"
        )

    def register(self, run: RunFolder) -> None:
        """Load the workload and the nemeses of `run` from this copy, and let modules be imported
        from it. Raises UserMistake.
        """
        project, root = self.project, self.root
        if project is None or root is None:
            register_stored(run)
            return

        def moved(folder: str) -> str:
            inside = Path(folder).is_relative_to(project.root)
            return str(root / Path(folder).relative_to(project.root)) if inside else folder

        register_stored(run, {name: root / to for name, to in project.extensions.items()}, moved)
        if self.is_moved and project.python_path:
            # The original was installed for editing, or on PYTHONPATH. This copy must come first.
            folders = [str(root / name) for name in project.python_path]
            add_project([*folders, *project_folders()])
            given = os.environ.get("PYTHONPATH", "").split(os.pathsep)
            os.environ["PYTHONPATH"] = os.pathsep.join(filter(None, [*folders, *given]))

    def in_place(self, scenario: Scenario, run: RunFolder) -> Scenario:
        """Return `scenario`, which is that of `run`, with the paths of this copy."""
        recorded = read_project(run.path)
        options = scenario.options
        if recorded is not None and self.root is not None and self.root != Path(recorded.root):
            options = absolute_paths(relative_paths(options, recorded.root), self.root)
        return msgspec.structs.replace(
            scenario, system=self.system or scenario.system, options=options
        )

    def describe(self) -> list[str]:
        """Return the lines that say which program runs, and how it differs."""
        lines = [f"  program:   {self.file} ({_WORDS[self.source]})"] if self.source else []
        masked = self.project.masked if self.project and self.source == "kept" else []
        if edited := [name for name in self.changed if name not in (*self.missing, *masked)]:
            lines.append(f"  changed:   {listed(edited)}")
        if masked:
            lines.append(f"  masked:    {listed(masked)}; {STAND_IN} stands for their passwords")
        if self.missing:
            reason = "; too large or secret to be kept" if self.source == "kept" else ""
            lines.append(f"  missing:   {listed(self.missing)}{reason}")
        if self.left_out:
            lines.append(f"  warning:   {self.doubt}")
        if self.project is not None and self._names_original(self.project):
            lines.append(
                f"  warning:   it names files in {self.project.root}, which are not of this copy; "
                "write {here} or Path(__file__).parent"
            )
        return lines

    def _names_original(self, project: Project) -> bool:
        if not (self.is_moved and is_file(self.system) and is_readable(Path(self.system))):
            return False
        text = Path(self.system).read_text(errors="replace").replace(f"{self.root}/", "")
        return any(f"{project.root}/{name}" in text for name in project.files)

    def summary(self) -> dict[str, Any]:
        """Return the same for ``--json``."""
        return {
            "program_file": self.file,
            "program_source": self.source,
            "changed_files": [*self.changed],
            "left_out": [*self.left_out],
        }


def listed(names: list[str] | tuple[str, ...]) -> str:
    """Return the first few `names`, and how many more there are."""
    more = f" and {len(names) - _NAMES_SHOWN} more" if len(names) > _NAMES_SHOWN else ""
    return ", ".join(names[:_NAMES_SHOWN]) + more


def choose_copy(run: RunFolder, given: str | None = None) -> ProgramCopy:
    """Return the copy with which `run` is repeated; `given` is the value of ``--system``.

    Raises UserMistake if there is none.
    """
    copy = _chosen(run, given)
    if copy.project is not None and copy.root is not None:
        kept = kept_copy(run.path, copy.project)
        if copy.root.resolve() == kept.resolve():
            restore_modes(copy.project, kept)
            copy = _completed(copy, copy.project, copy.root)
    project = read_project(run.path)
    if project is None:
        return msgspec.structs.replace(copy, left_out=(*_options_left_out(run),))
    changed, left_out = Differences([], [])
    if project.deployment:
        try:
            changed, left_out = restore(project.deployment, Path(copy.system))
        except (ValueError, OSError) as error:
            lacks = f"; missing: {listed(copy.missing)}" if copy.missing else ""
            raise UserMistake(f"{copy.file}: {error}{lacks}") from None
    left_out += [*_files_left_out(copy, project), *_options_left_out(run)]
    return msgspec.structs.replace(copy, changed=(*copy.changed, *changed), left_out=(*left_out,))


def _completed(copy: ProgramCopy, project: Project, kept: Path) -> ProgramCopy:
    """Return the `kept` copy of a compose project with what it lacks from its surroundings."""
    if project.deployment is None or not Path(copy.system).is_relative_to(kept):
        return copy
    found = found_around(project, copy.missing)
    texts = stand_ins(project.deployment, Path(copy.system))
    missing = tuple(name for name in copy.missing if name not in found)
    written = {name: texts[kept / name] for name in missing if kept / name in texts}
    if not found and not written:
        return copy
    root = completed(kept, project, found, written)
    whole = _copy(copy.source, root, str(root / Path(copy.system).relative_to(kept)), project)
    return msgspec.structs.replace(whole, missing=missing, completes=kept)


def _options_left_out(run: RunFolder) -> list[str]:
    """Say which options still have a stand-in for their password."""
    try:
        options = tomllib.loads(run.read_scenario()).get("options", {})
    except tomllib.TOMLDecodeError:
        return []  # `load_scenario` reports the mistake
    masked = [name for name in options if STAND_IN in str(options[name])]
    return [
        f"${variable_of(name)} is missing for the option {name}"
        for name in masked
        if variable_of(name) not in os.environ
    ]


def _files_left_out(copy: ProgramCopy, project: Project) -> list[str]:
    """Say which files are missing that the run has not kept, and which keys differ.

    Any other file that differs may be the fix.
    """
    by_value = files_of_values(project.deployment) if project.deployment else ()
    found = []
    for name in copy.changed:
        if Path(name).name in by_value:
            continue
        if name not in copy.missing:
            found += [f"{name} differs"] if is_named_like_a_key(name) else []
        elif copy.source == "kept" or name in project.private:
            found.append(f"{name} is missing")
    return found


def _chosen(run: RunFolder, given: str | None) -> ProgramCopy:
    system, project = _system_of(run), read_project(run.path)
    if given is not None:
        for name in (system, given):
            if not is_file(name):
                load_system(
                    name,
                    "--system: the reference cluster and a system cannot repeat each other's runs",
                )
        return _given(run, given, system, project)
    if project is None:
        return _without_record(run, system)
    roots: dict[Any, Path] = {"original": Path(project.root), "kept": kept_copy(run.path, project)}
    original, kept = (_copy(source, root, system, project) for source, root in roots.items())
    if _is_usable(original, kept):
        return original
    if is_readable(roots["kept"] / project.main):
        return kept
    others = [name for name in project.files if name != project.main]
    if is_file(system) and all(is_readable(run.path / name) for name in others):
        # A run that passed has only the system's file, beside which a user may put the others.
        return _without_record(run, system)
    if not is_file(system) and project.main in project.extensions.values():
        return ProgramCopy()  # the folder of the run has workloads and nemeses
    raise _gone(run, str(roots["original"] / project.main), system)


def copy_in(root: Path, run: RunFolder, project: Project) -> ProgramCopy:
    """Return the copy in the folder `root`, such as another checkout, for a run with `project`."""
    if is_file(system := _system_of(run)):
        return choose_copy(run, str(root / project.main))
    return _copy("original", root, system, project)


def original_or_kept(folder: Path, project: Project) -> ProgramCopy:
    """Return the copy for a `folder` without a scenario, such as that of a crash state."""
    original = _copy("original", Path(project.root), "", project)
    kept = _copy("kept", folder / COPIES, "", project)
    if _is_usable(original, kept) or project.main in kept.missing:
        return original
    restore_modes(project, folder / COPIES)
    return kept


def stored_in_place(scenario: Scenario, file: Path) -> Scenario:
    """Return `scenario`, which stands in `file`. If that is the scenario of a stored run, it gets
    the copy of the program that a replay would run.
    """
    run = RunFolder(file.absolute().parent)
    if file.name != run.scenario.name or not has_project(run.path):
        return scenario
    copy = choose_copy(run)
    if copy.left_out:
        sys.stderr.write(f"reprise: {copy.doubt}\n")
    return copy.in_place(scenario, run)


def kept_copy(run: Path, project: Project) -> Path:
    """Return the folder with the copies of a run. A shrunk or replayed run shares that of the run
    around it if it ran from there or had the same files, so there is one copy to edit.
    """
    if has_project(run.parent) and (around := read_project(run.parent)):
        shared = kept_copy(run.parent, around)
        is_same = Path(project.root) == shared or project.files.items() <= around.files.items()
        if is_same and is_readable(shared / project.main):
            return shared
    return run / COPIES


def name_of_copy(system: str) -> str:
    """Return the name of a system's file in the folder of a run, which has files of its own."""
    name = Path(system).name
    return f"system-{name}" if name in _FILES_OF_A_RUN else name


def relative_paths(options: Any, root: str) -> Any:
    """Return `options` with ``./`` in place of `root` in their paths; `absolute_paths`
    undoes it.
    """
    if isinstance(options, dict):
        return {name: relative_paths(value, root) for name, value in options.items()}
    if isinstance(options, list):
        return [relative_paths(value, root) for value in options]
    if not isinstance(options, str):
        return options
    return without_folder(options, root)


def _system_of(run: RunFolder) -> str:
    usual = Scenario(workload="").system
    try:
        return str(tomllib.loads(run.read_scenario()).get("system", usual))
    except tomllib.TOMLDecodeError:
        return usual  # `load_scenario` reports the mistake


def _copy(source: Any, root: Path, system: str, project: Project) -> ProgramCopy:
    """Return the copy in `root`; `system` is that of the run, or the file that was given."""
    paths = {name: root / name for name in project.files}
    if is_file(system):
        system = system if source == "given" else str(root / project.main)
        paths[project.main] = Path(system)
    hashes = {name: hash_of(path) for name, path in paths.items()}
    changed = tuple(name for name in hashes if hashes[name] != project.files.get(name))
    return ProgramCopy(
        source=source,
        system=system,
        root=root,
        project=project,
        changed=changed,
        missing=tuple(name for name in changed if not hashes[name]),
    )


def _is_usable(original: ProgramCopy, kept: ProgramCopy) -> bool:
    """Return whether the original can run.

    A file may be missing because an edit has made it unnecessary. If nothing was edited, as after a
    cleaning of the build folder, or if the file is there but closed, the kept copy is better.
    """
    assert original.root is not None, "both have a record"
    assert original.project is not None, "both have a record"
    if original.project.main in original.missing:
        return False
    only_kept = [name for name in original.missing if name not in kept.missing]
    is_closed = any(_is_closed(original.root / name) for name in only_kept)
    return not only_kept or (original.changed != original.missing and not is_closed)


def _is_closed(path: Path) -> bool:
    try:
        path.open("rb").close()
    except OSError as error:
        return isinstance(error, PermissionError)
    return False


def _given(run: RunFolder, given: str, system: str, project: Project | None) -> ProgramCopy:
    if is_file(given) and not is_readable(Path(given)):
        load_system(given)  # says what is wrong with it
    given = os.path.abspath(given) if is_file(given) else given  # noqa: PTH100 - also removes ".."
    if is_file(given) and is_file(system) and project is not None:
        folders = [*Path(given).parents]
        root = folders[min(project.main.count("/"), len(folders) - 1)].resolve()
        return _copy("given", root, given, project)
    others = ProgramCopy() if is_file(system) else choose_copy(run)
    changed = others.changed if given == system or is_file(system) else ("the system",)
    return msgspec.structs.replace(others, source="given", system=given, changed=changed)


def _without_record(run: RunFolder, system: str) -> ProgramCopy:
    """Return the original of a system's file, or its copy in the folder of the run."""
    if not is_file(system):
        return ProgramCopy()
    for source, file in _places(run, system):
        if is_readable(file):
            return ProgramCopy(source=source, system=str(file.absolute()))
    raise _gone(run, system, system)


def _places(run: RunFolder, system: str) -> Iterator[tuple[Any, Path]]:
    if Path(system).is_absolute():
        yield "original", Path(system)
    yield "kept", run.path / name_of_copy(system)
    yield "original", Path(system)


def _gone(run: RunFolder, file: str, system: str) -> UserMistake:
    remedy = "give your copy with --system FILE" if is_file(system) else "put your copy there"
    return UserMistake(f"{run.path}: cannot read {file}, and the run has no copy of it; {remedy}")
