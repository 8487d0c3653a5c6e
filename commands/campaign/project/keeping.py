"""Record which files of the user took part in a run, with their hashes, and copy them into the
run's folder if it did not pass. These files are the run's *project*. With the copy, a failure can
be replayed after the program has changed, or on another machine. Passwords in the copies are
masked.
"""

from __future__ import annotations

import os
import shutil
import sys
import tempfile
from collections.abc import Iterable, Sequence
from pathlib import Path

import msgspec

from reprise.cluster.masking.mask import Secrets
from reprise.cluster.masking.recognition import is_generated
from reprise.cluster.masking.written import passwords_in_option
from reprise.cluster.systems.compose.deployment import Deployment
from reprise.cluster.systems.compose.record import record_of
from reprise.cluster.systems.compose.settings import python_client
from reprise.commands.campaign.project.extensions import extension_files
from reprise.commands.campaign.project.files import (
    hash_of,
    is_cache,
    is_installed,
    is_readable,
    source_of,
    was_written,
)
from reprise.commands.campaign.project.libraries import installed_among
from reprise.commands.campaign.project.masked_copies import (
    BYTES_MAX,
    copy_masked,
    is_closed,
    is_full_of_passwords,
    passwords_in_files,
)
from reprise.commands.campaign.project.modes import restore_modes
from reprise.commands.campaign.project.private_files import keys_of, private_among
from reprise.commands.campaign.project.references import FILES_MAX, References
from reprise.commands.campaign.project.systems import is_file
from reprise.harness.records.project import (
    COPIES,
    Project,
    has_project,
    read_project,
    write_project,
)
from reprise.harness.scenario import Scenario
from reprise.harness.store import RunFolder, hide_from_pytest


class UsedFiles(msgspec.Struct, frozen=True, kw_only=True):
    """What a run is known to have used."""

    commands: Sequence[Sequence[str]] = ()
    """The commands of nodes and clients, each followed by the values of its variables."""
    opened: Sequence[str] = ()
    """The files that a simulation saw executed or opened."""
    watched: Sequence[str] = ()
    """The files that nodes in real time have opened. `opened` and `watched` may name folders."""
    is_observed: bool = False
    """Whether all files are known that nodes have opened."""
    began_ns: int = 0
    """When the run began, by `time.time_ns`."""
    deployment: Deployment | None = None
    secrets: Secrets = Secrets()
    """A file that has one of their keys is not copied; a build may have put it there."""


def keep_project(scenario: Scenario, used: UsedFiles, run: RunFolder, *, copies: bool) -> Secrets:
    """Write the record of the files that a run of `scenario` has `used`, and `copies` of them.

    Return the passwords in these files, which a program may have shown.
    """
    shutil.rmtree(run.path / COPIES, ignore_errors=True)
    project = project_of(scenario, used, run.path)
    if project is None:
        return Secrets()
    known = _passwords_in_options(scenario)
    return store_project(project, run.path, known, like=run.scenario, copies=copies)


def _passwords_in_options(scenario: Scenario) -> list[str]:
    return [word for item in scenario.options.items() for word in passwords_in_option(*item)]


def store_project(
    project: Project, run: Path, known: Sequence[str] = (), *, like: Path, copies: bool = True
) -> Secrets:
    """Write the record of `project` to the folder `run`, and return the passwords in its files.

    The `copies` have the mode of the file `like`, and neither these passwords nor the `known` ones.
    """
    root = Path(project.root)
    closed, passwords = _closed_in(project, like), passwords_in_project(project, like)
    dumps = [name for name in project.files if is_full_of_passwords(root / name)]
    project = msgspec.structs.replace(project, private=sorted({*project.private, *closed, *dumps}))
    masked = []
    for name in names_to_copy(project) if copies else ():
        (copy := run / COPIES / name).parent.mkdir(parents=True, exist_ok=True)
        copy_masked(root / name, copy, [*filter(is_generated, known), *passwords])
        # Whoever can read the run can replay it, and its owner can edit the copy.
        shutil.copymode(like, copy)
        masked += [name] if hash_of(copy) != hash_of(root / name) else []
    write_project(run, msgspec.structs.replace(project, masked=masked))
    if copies:
        restore_modes(project, run / COPIES)
        hide_from_pytest(run)
    return Secrets(tuple(passwords))


def passwords_in_project(project: Project, like: Path) -> list[str]:
    """Return the passwords in the files of `project`, for a run whose files have the mode of the
    file `like`.
    """
    root = Path(project.root)
    closed = [root / name for name in _closed_in(project, like)]
    return passwords_in_files([root / name for name in project.files], closed)


def _closed_in(project: Project, like: Path) -> list[str]:
    root = Path(project.root)
    return [name for name in project.files if is_closed(root / name, root, like)]


def project_of(scenario: Scenario, used: UsedFiles, run: Path) -> Project | None:
    """Return the project of a run in the folder `run`; None if it used no file of the user."""
    extensions = {name: _resolved(file) for name, file in extension_files(scenario).items()}
    own = [
        *([_resolved(scenario.system)] if is_file(scenario.system) else []),
        *extensions.values(),
    ]
    options = [word for value in scenario.options.values() for word in _words(value)]
    main = next(filter(is_readable, own), None) or _first_named(options)
    if main is None or not _has_plain_name(main):
        return None
    found = References(main.parent, filter(None, sys.path))
    for file in (*own, *map(Path, used.opened)):
        found.add(file)
    for command in (*used.commands, options):
        found.add_command(command)
    if deployment := used.deployment:
        for container in deployment.containers.values():
            if client := python_client(container.settings):
                found.add(_resolved(str(Path(deployment.files[0]).parent / client)))
    found.follow()
    # These are not followed: a container cannot reach a file that it was not given.
    for name in used.deployment.files if used.deployment else ():
        found.add(name)
    named = {*found.files}
    for file in _only_read(used.watched, used, main, run):
        found.add(file)
    files = [file for file in found.files if _belongs(file, main) and not file.is_relative_to(run)]
    read = [] if used.deployment else _only_read([*used.opened, *used.watched], used, main, run)
    folders = [path for path in read if os.path.isdir(path) and _belongs(path, main)]  # noqa: PTH112 - never raises
    listed = [folder for folder in folders if not is_installed(folder / "file", main.parent)]
    written = _written([*files, *map(Path, used.watched)], used, main, run) - {*own}
    root = Path(os.path.commonpath([file.parent for file in (main, *files)]))

    others = sorted({*files} - {main})
    keys, in_options = keys_of(used.secrets, main), _passwords_in_options(scenario)
    # Text gets a stand-in for a password that is written in the project anyway.
    in_project = {*in_options, *passwords_in_files(files)} if keys else set()
    private = private_among(others, used.deployment, keys, replaceable=in_project)

    def relative(path: Path) -> str:
        return path.relative_to(root).as_posix()

    return Project(
        root=str(root),
        place=_place(root),
        main=relative(main),
        files={relative(file): hash_of(file) for file in sorted({main, *files})},
        private=[*map(relative, private)],
        executable=[relative(file) for file in sorted({main, *files}) if os.access(file, os.X_OK)],
        extensions={name: relative(file) for name, file in extensions.items() if file in files},
        python_path=[
            relative(folder) for folder in found.python_path_used if folder.is_relative_to(root)
        ],
        deployment=record_of(used.deployment, Path(scenario.system)) if used.deployment else None,
        is_observed=used.is_observed and len(found.files) < FILES_MAX,
        only_watched=sorted(relative(file) for file in files if file not in named),
        listed=[os.path.relpath(folder, root) for folder in listed],
        written=sorted(os.path.relpath(file, root) for file in written),
        installed=installed_among({*read} - {*files}),
    )


def _only_read(names: Iterable[str], used: UsedFiles, main: Path, run: Path) -> list[Path]:
    """Return the paths among `names` that are neither caches nor made by the run."""
    of_run = f"{run.resolve()}/"
    paths = {source_of(Path(os.path.normpath(name))) for name in names}
    return [
        path
        for path in sorted(paths)
        if not f"{path}/".startswith(of_run)
        and not was_written(path, used.began_ns)
        and (is_installed(path, main.parent) or not is_cache(Path(os.path.relpath(path, main))))
    ]


def _written(paths: Iterable[Path], used: UsedFiles, main: Path, run: Path) -> set[Path]:
    """Return the files of the project among `paths` that have changed during the run."""
    changed = [path for path in paths if was_written(path, used.began_ns) and is_readable(path)]
    return {
        file
        for file in changed
        if _belongs(file, main)
        and not file.is_relative_to(run.resolve())
        and not is_cache(Path(os.path.relpath(file, main)))
    }


def _resolved(file: str | Path) -> Path:
    return Path(file).absolute().parent.resolve() / Path(file).name


def _words(value: object) -> list[str]:
    """Return the strings in the value of an option."""
    if isinstance(value, dict):
        return _words([*value.values()])
    if isinstance(value, list):
        return [word for item in value for word in _words(item)]
    return [value] if isinstance(value, str) else []


def _first_named(arguments: Sequence[str]) -> Path | None:
    """Return the first file of the user in `arguments`, such as a Maelstrom node's program."""
    found = References(Path.cwd(), ())
    found.add_command(arguments)
    return next(iter(found.files), None)


def _belongs(file: Path, main: Path) -> bool:
    """Return whether `file` is of the same project as `main`: they share more than a folder that
    has all kinds of things, such as /tmp or the user's home.
    """
    shared = Path(os.path.commonpath([file, main]))
    general = (os.path.expanduser("~"), tempfile.gettempdir(), "/var/tmp")  # noqa: PTH111, S108 - only names
    in_project = len(shared.parts) > 2 and str(shared) not in general
    return _has_plain_name(file) and (in_project or file.is_relative_to(main.parent))


def _has_plain_name(file: Path) -> bool:
    """Return whether the name is text: JSON cannot hold one that is not UTF-8."""
    return str(file).isprintable()


def _place(root: Path) -> str:
    """Return `Project.place`. A kept copy has that of its original."""
    for folder in (root, *root.parents):
        if folder.name == COPIES and has_project(folder.parent):
            original = read_project(folder.parent)
            return (Path(original.place if original else ".") / root.relative_to(folder)).as_posix()
        if os.path.exists(folder / ".git"):  # noqa: PTH110 - never raises
            return root.relative_to(folder).as_posix()
    return root.relative_to(Path.cwd()).as_posix() if root.is_relative_to(Path.cwd()) else "."


def names_to_copy(project: Project) -> list[str]:
    """Return the files of `project` that are not private, as far as there is room."""
    root, names = Path(project.root), sorted(project.files.keys() - project.private)
    sizes = {name: (root / name).stat().st_size for name in names if is_readable(root / name)}
    chosen, total = [], 0
    for name in sorted(sizes, key=lambda name: sizes[name]):
        total += sizes[name]
        if total <= BYTES_MAX:
            chosen.append(name)
    return chosen
