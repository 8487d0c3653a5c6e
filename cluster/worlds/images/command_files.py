"""Finds the *test commands* in the images and mounts of a compose project: executables that were
written for Antithesis, and that Reprise can run as the workload.
"""

from __future__ import annotations

import os

from reprise.cluster.systems.compose.antithesis import FOLDER, HELPER, with_commands
from reprise.cluster.systems.compose.deployment import Container, Deployment
from reprise.cluster.worlds.images.cache import images_for
from reprise.cluster.worlds.images.given_files import GivenFiles


def with_test_commands(deployment: Deployment) -> Deployment:
    """Return `deployment` with its templates. Raises ValueError, OSError and WorldFailed."""
    if deployment.templates is not None:
        return deployment
    lasting = {
        node: container for node, container in deployment.containers.items() if not container.is_job
    }
    images = images_for(lasting)
    files = {
        node: command_files(container, images[node].root) for node, container in lasting.items()
    }
    return with_commands(deployment, files)


def command_files(container: Container, root: str) -> dict[str, bool]:
    """Return whether each file ``template/name`` is executable; the image is unpacked at `root`."""
    files = GivenFiles(container, root)

    def names_in(folder: str) -> list[str]:
        host_path, folder = files.host_path_of(folder), files.without_links(folder)
        own = os.listdir(host_path) if os.path.isdir(host_path) else []
        mounted = [
            target[len(folder) :].split("/")[1]
            for target in files.binds
            if target.startswith(f"{folder}/")
        ]
        return sorted({*own, *mounted})

    paths = [
        f"{template}/{name}"
        for template in names_in(FOLDER)
        if not template.startswith(HELPER)
        for name in names_in(f"{FOLDER}/{template}")
    ]
    host_paths = {path: files.host_path_of(f"{FOLDER}/{path}") for path in paths}
    return {
        path: os.path.isfile(host_path) and bool(os.stat(host_path).st_mode & 0o111)
        for path, host_path in host_paths.items()
        if not os.path.isdir(host_path)
    }
