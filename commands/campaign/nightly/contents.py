"""Identify the program that an entry of a nightly plan has tested. `Contents` has the hashes of its
files, installed programs and images; they are gathered from the records of its runs, and from the
disk. Nights compare them to tell whether the program has changed.
"""

from __future__ import annotations

import os
import re
import time
from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from functools import cache
from pathlib import Path
from typing import Final, NamedTuple

from reprise.cluster.systems.compose.deployment import BUILT
from reprise.cluster.systems.compose.image_content import content_of
from reprise.cluster.worlds.hosts.docker.system_image import ImageSource
from reprise.commands.campaign.project.files import hash_of, is_readable, was_written
from reprise.commands.campaign.project.libraries import LIBRARY, PROGRAM
from reprise.commands.campaign.project.packages import (
    module_name,
    package_hash,
    package_of,
    release_of,
)
from reprise.commands.campaign.project.references import FILES_MAX, script_of
from reprise.commands.campaign.project.tracked import is_document, tracked_files
from reprise.harness.records.night_contents import TRACKED, Contents
from reprise.harness.records.night_evidence import digest
from reprise.harness.records.night_sightings import parts_in_results
from reprise.harness.records.project import Project
from reprise.harness.run_result import RunResult

_MINOR_VERSION: Final = re.compile(r"(?<=\.so\.)(\d+)[.\d]*$")
_STRAY: Final = re.compile(r"^[.#]|(~|\.bak|\.orig|\.rej)$")
"""Hidden files, and what editors and merges leave behind. They count only if a node opens them."""


def tracked_hash(folder: Path, ignored: Sequence[Path]) -> str:
    """Return one hash of the tracked files around `folder`; ``""`` if there are none."""
    hashes = [
        (os.fsencode(name), hash_of(file))
        for name, file in tracked_files(folder).items()
        if not any(map(file.is_relative_to, ignored))
    ]
    return digest(hashes) if hashes else ""


class PlanBuild(NamedTuple):
    """The folder in which the plan's build has run, and the ids of the images that it has made."""

    folder: Path
    images: frozenset[str]


class ContentsGatherer:
    """Gathers over the runs of one part of an entry's work."""

    def __init__(
        self,
        known: Sequence[Contents],
        ignored: Sequence[Path],
        written: Iterable[str] = (),
        build: PlanBuild | None = None,
    ) -> None:
        """The files of `known` programs are looked at again, even if no run opens them tonight.
        Nothing in the `ignored` paths counts, nor what was `written` tonight or changes later.
        """
        self._ignored, self._build = ignored, build
        # A build that finds its image in the cache makes none, so earlier nights tell too.
        self._built = {name for contents in known for name in contents.built if build}
        self._known_files = {name for contents in known for name in contents.files}
        self._written = {*written}
        self._began_ns = time.time_ns()
        self._files: dict[str, str] = {}
        self._folders: dict[str, list[str]] = {}
        self._packages: dict[Path, str] = {}
        self._installed: dict[str, str] = {}
        self._others: dict[str, str] = {}
        self._content_of = cache(content_of)
        self._tracked_hash = cache(lambda folder: tracked_hash(folder, ignored))

    def contents(self) -> Contents:
        """Return what the runs so far have used."""
        tops = sorted(top for top, found in self._packages.items() if found)
        hashes = defaultdict(set)  # two environments may have a package of one name
        for top in tops:
            hashes[module_name(top)].add(self._packages[top])
        return Contents(
            files={
                name: content for name, content in self._files.items() if name not in self._written
            },
            folders={**self._folders},
            written=sorted(self._written),
            packages={name: " ".join(sorted(found)) for name, found in hashes.items()},
            releases={module_name(top): release_of(top) for top in tops},
            installed={**self._installed},
            others={**self._others},
            built=sorted(self._built),
        )

    def add_run(self, results: RunResult, project: Project | None) -> None:
        """Add what a run has stored about its program."""
        for name, part in parts_in_results(results).items():
            if name.startswith((PROGRAM, LIBRARY)):
                self._installed[name.partition(" ")[2]] = part
            elif not name.startswith("image "):
                self._others[f"the version of the {name}"] = part
        if project is None:
            return
        home = Path(project.root, project.main).parent
        self._add_files(project, home)
        self._add_installed(map(Path, project.installed))
        tracked = "" if project.is_observed else self._tracked_hash(home)
        if tracked:
            self._others[TRACKED] = tracked
        for name, image in project.deployment.images.items() if project.deployment else ():
            if not (tracked and name.startswith(BUILT)):
                self._add_named_image(name, image)

    def add_images(self, ids: Mapping[ImageSource, str]) -> None:
        """Add the images of a system. Each build gives another id, so its sources count instead."""
        built = set()
        for source, image in ids.items():
            if source.image:
                self._add_named_image(source.image, image)
            elif source.dockerfile:
                sources = self._tracked_hash(Path(source.dockerfile).parent)
                built.add(sources or self._content_of(image))
        if built:
            self._others["the sources of built images"] = digest(sorted(built))

    def _add_named_image(self, name: str, image: str) -> None:
        build = self._build
        is_built = build is not None and (image in build.images or name in self._built)
        if build and is_built and (sources := self._tracked_hash(build.folder)):
            self._built.add(name)
            self._others["the sources of the plan's build"] = sources
        else:
            self._others[f"the image {name}"] = self._content_of(image)

    def _add_files(self, project: Project, home: Path) -> None:
        root = Path(project.root)
        self._written |= {os.path.relpath(root / name, home) for name in project.written}
        used = {root / name: found for name, found in project.files.items()}
        listed = [Path(os.path.normpath(root / name)) for name in project.listed]
        further = {Path(os.path.normpath(home / name)) for name in self._known_files}
        # Python lists each folder in which it looks for a module, whatever else lies there.
        of_modules = {folder for file in used if file.suffix == ".py" for folder in file.parents}
        for folder in {*listed} - of_modules - {home, *home.parents}:
            names = [name for name in _names_in(folder) or () if not _STRAY.search(name)]
            if not any(_is_module(folder / name) for name in names):
                further |= {folder / name for name in names if not is_document(Path(name))}
        ignored = [path for path in self._ignored if not home.is_relative_to(path)]
        files = [path for path in {*used, *further} if not any(map(path.is_relative_to, ignored))]
        for file in files:
            if was_written(file, self._began_ns):
                self._written.add(os.path.relpath(file, home))
            elif found := used.get(file) or hash_of(file):
                self._files[os.path.relpath(file, home)] = found
        top = Path(os.path.commonpath([root, *files]))
        around = {folder for file in files for folder in file.parents if folder.is_relative_to(top)}
        for folder in {*around, *listed}:
            if (present := _names_in(folder)) is not None:
                self._folders[os.path.relpath(folder, home)] = present

    def _add_installed(self, paths: Iterable[Path]) -> None:
        for path in paths:
            if package_of(path):
                if path not in self._packages:
                    self._packages[path] = package_hash(path)
            elif found := hash_of(path):
                self._installed[_MINOR_VERSION.sub(r"\1", str(path))] = found
                if (path.parent.parent / "pyvenv.cfg").exists() and script_of(path)[:2] == b"#!":
                    # It names the folder of its environment, which another checkout does not share.
                    self._installed.pop(path.name, None)


def _is_module(path: Path) -> bool:
    return path.suffix == ".py" or is_readable(path / "__init__.py")


def _names_in(folder: Path) -> list[str] | None:
    """Return None for a folder that cannot be read, or has too many names to be a program's."""
    with suppress(OSError):
        names = sorted(child.name for child in folder.iterdir() if child.name.isprintable())
        return names if len(names) <= FILES_MAX else None
    return None
