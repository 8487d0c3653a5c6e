"""Finds files that containers will have, and the test commands among them."""

from __future__ import annotations

import os
from functools import partial

from cluster.systems.compose.antithesis import FOLDER, HELPER, with_commands
from cluster.systems.compose.deployment import Container, Deployment
from cluster.worlds.images.cache import images_for
from cluster.worlds.linux.entering import without_links


def with_test_commands(deployment: Deployment) -> Deployment:
    """Return `deployment` with its templates. Raises ValueError, OSError and WorldFailed."""
    if deployment.templates is not None:
        return deployment
    lasting = {node: one for node, one in deployment.containers.items() if not one.is_job}
    images = images_for(lasting)
    files = {node: command_files(one, images[node].root) for node, one in lasting.items()}
    return with_commands(deployment, files)


def command_files(container: Container, root: str) -> dict[str, bool]:
    """Return whether each file ``template/name`` is executable; the image is unpacked at `root`."""
    binds = _binds_of(container)
    place_of = partial(_place_of, root, binds)

    def names_in(folder: str) -> list[str]:
        folder = without_links(folder, place_of)
        own = os.listdir(place_of(folder)) if os.path.isdir(place_of(folder)) else []
        mounted = [
            one[len(folder) :].split("/")[1] for one in binds if one.startswith(f"{folder}/")
        ]
        return sorted({*own, *mounted})

    paths = [
        f"{template}/{name}"
        for template in names_in(FOLDER)
        if not template.startswith(HELPER)
        for name in names_in(f"{FOLDER}/{template}")
    ]
    places = {path: place_on_this_machine(container, root, f"{FOLDER}/{path}") for path in paths}
    return {
        path: os.path.isfile(place) and bool(os.stat(place).st_mode & 0o111)
        for path, place in places.items()
        if not os.path.isdir(place)
    }


def place_on_this_machine(container: Container, root: str, path: str) -> str:
    """Return where the file is that `container` gets at `path`; its image is unpacked at `root`."""
    place_of = partial(_place_of, root, _binds_of(container))
    return place_of(without_links(path, place_of))


def _binds_of(container: Container) -> dict[str, str]:
    return {one.target: one.source for one in container.mounts if one.kind == "bind"}


def _place_of(root: str, binds: dict[str, str], path: str) -> str:
    for target in reversed(binds):
        if f"{path}/".startswith(f"{target}/"):
            return os.path.realpath(binds[target]) + path.removeprefix(target)
    return root + path
