"""Lists the user's files that a compose file needs, so that a stored run can keep copies for its
replay. Of those that may hold secrets, it keeps only a hash.
"""

from __future__ import annotations

import os
import re
from collections.abc import Iterable, Sequence
from pathlib import Path

from reprise.cluster.systems.compose.host_files import BuildContext, paths_in
from reprise.cluster.systems.compose.keys import Keys
from reprise.cluster.systems.compose.left_out import LEAVE_OUT
from reprise.cluster.systems.compose.privacy import secret_files
from reprise.cluster.systems.compose.recipes import further_folders
from reprise.cluster.systems.compose.surroundings import DOT_ENV, Surroundings, text_of

_WORD = re.compile(r"(?<![\w./-])[\w.][\w./-]*")
_COMMENT = re.compile(r"(?:^|\s)#.*")


def used_files(
    around: Surroundings, project: Keys, mounts: Sequence[str]
) -> tuple[list[str], list[str]]:
    """Return the files, the compose file first; and those of which a run keeps only the hash."""
    path = around.parts[0]
    services = [*project["services"].values(), *project.get(LEAVE_OUT, {}).values()]
    builds = {str(service.get("build")): service.get("build") for service in services}
    contexts = [BuildContext(build) for build in builds.values() if build]
    for build in filter(None, builds.values()):
        contexts += [
            BuildContext({"context": further}) for further in further_folders(build).values()
        ]
    given = {
        *around.parts,
        *map(Path, mounts),
        *(recipe for each in contexts for recipe in each.recipes),
    }
    needed, ignored, public = set[Path](), set[Path](), {*around.parts}
    for context in contexts:
        public.update(context.recipes)
        for file in paths_in(context.folder):
            (ignored if context.may_ignore(file) else public).add(file)
            if context.may_send(file):
                needed.add(file)
    for mount in map(Path, mounts):
        files = {*paths_in(mount)} if mount.is_relative_to(path.parent) else set()
        # A mount of the whole project does not say that its ignored files are meant.
        is_whole = any(context.folder.is_relative_to(mount) for context in contexts)
        (needed if is_whole else public).update(files)
    words = _WORD.findall(_COMMENT.sub("", "\n".join(map(text_of, around.merged))))
    named = {Path(os.path.normpath(path.parent / word)) for word in words} - ignored
    secret = {path.parent / name for name in (DOT_ENV, *around.env_files)}
    for secret_path in (*around.secret_files, *secret_files(project).values()):
        secret.update(paths_in(secret_path))
    private = secret | ((needed & ignored) - public) | _links_out_of(public, given)
    further = _existing((needed | public | named | secret) - {path})
    return [str(path), *further], _existing(private)


def _links_out_of(public: set[Path], given: set[Path]) -> set[Path]:
    """Docker is sent a link and not the file behind it, unless the link itself is `given`."""
    links = {file for file in public - given if file.is_symlink()}
    inside = {os.path.realpath(file) for file in public - links} if links else set()
    return {link for link in links if os.path.realpath(link) not in inside}


def _existing(files: Iterable[Path]) -> list[str]:
    return sorted({*map(os.path.normpath, filter(os.path.isfile, files))})
