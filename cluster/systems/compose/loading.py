"""Loads a compose file into a `Deployment`, once in each process, and caches the answers of Compose
and Docker.

Compose 1 needs a second to start, and images that are unpacked need no Docker.
"""

from __future__ import annotations

import os
import re
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from hashlib import sha256
from pathlib import Path
from typing import Any

import msgspec

from reprise.cluster.atomic_files import write_atomically
from reprise.cluster.systems.compose.deployment import Deployment
from reprise.cluster.systems.compose.engine import NoDocker, images_of, resolved
from reprise.cluster.systems.compose.left_out import left_out, without_left_out
from reprise.cluster.systems.compose.logins import password_files
from reprise.cluster.systems.compose.privacy import (
    private_overrides,
    refuse_secrets_in_settings,
    sorted_out,
)
from reprise.cluster.systems.compose.reader import check, deployment_of
from reprise.cluster.systems.compose.settings import check_settings
from reprise.cluster.systems.compose.surroundings import CHOOSE_SERVICES, PROJECT_NAME, Surroundings
from reprise.cluster.systems.compose.used_files import used_files
from reprise.cluster.user_cache import cache_folder

_REMEMBERED_MAX = 100
_READS_OTHER_FILES = re.compile(r"\b(env_file|extends|include|label_file)\b|\\\n")
_WITHOUT_DOCKER = "Docker cannot be asked, so the images are those of the last run"

_read: dict[Path, tuple[str, Deployment]] = {}
"""Each with its `_Answers.inputs`."""
_given: list[Deployment] = []


class _Answers(msgspec.Struct, frozen=True):
    inputs: str
    """A hash of the file, its ``.env`` and the variables that they may name."""
    project: dict[str, Any]
    images: dict[str, Any]


def use_only(deployment: Deployment | None) -> None:
    """Let `deployment` stand for every file: inside a simulation Docker cannot be asked."""
    _given[:] = [deployment] if deployment else []


def forget_deployments() -> None:
    """Read each file again at its next use: its sources or images may have changed."""
    _read.clear()


def load_deployment(path: Path) -> Deployment:
    """Return what the file at an absolute `path` means. Raises ValueError and OSError."""
    if _given:
        return _given[0]
    around = Surroundings(path)
    files = [path, *filter(Path.is_file, [*around.parts[1:], path.with_name(".env")])]
    text = "\n".join(file.read_text(errors="replace") for file in files)
    words = {*re.findall(r"\w+", text), *CHOOSE_SERVICES, "COMPOSE_ENV_FILES"}
    shell = sorted(variable for variable in os.environ.items() if variable[0] in words)
    inputs = _hash((text, shell, around.project))
    if path not in _read or _read[path][0] != inputs:
        _read[path] = (inputs, _deployment(path, around, text, inputs))
    return _read[path][1]


def _deployment(path: Path, around: Surroundings, text: str, inputs: str) -> Deployment:
    file = cache_folder() / "compose" / _hash(path)
    last, notes = _remembered(file), []
    is_known = last.inputs == inputs and not _READS_OTHER_FILES.search(text)
    with _masking_errors(around, {"services": {}}):
        whole = last.project if is_known else {**resolved(around)}
    project = without_left_out(whole)
    with _masking_errors(around, project):
        check(project)
        try:
            images = images_of(project)
        except NoDocker:
            if _image_keys(project) != _image_keys(without_left_out(last.project)):
                raise
            images, notes = last.images, [_WITHOUT_DOCKER]
        found = deployment_of(project, images)
    _remember(file, _Answers(inputs, whole, images))
    if gone := left_out(whole):
        notes.append(f"left out: {', '.join(gone)}")
    missing = sorted(
        {host_path for host_path in found.host_paths() if not Path(host_path).exists()}
    )
    notes += [f"{host_path} does not exist, so an empty folder is mounted" for host_path in missing]
    files, private_files = used_files(around, project, found.host_paths())
    taken, secrets = sorted_out(around, whole, found.containers)
    private_files += private_overrides(around, secrets)
    private_files += map(str, password_files(found.containers.values()))
    variables = {name: os.environ.get(name) for name in sorted(around.names)}
    refuse_secrets_in_settings(around, taken)
    variables[PROJECT_NAME] = around.project
    with _masking_errors(around, project):
        check_settings(found)
    return msgspec.structs.replace(
        found,
        notes=(*found.notes, *notes),
        variables=variables,
        files=tuple(files),
        private_files=tuple(private_files),
        taken=taken,
        secrets=secrets,
    )


@contextmanager
def _masking_errors(around: Surroundings, project: dict[str, Any]) -> Iterator[None]:
    """Compose and builds quote values in their errors, and a night stores those."""
    try:
        yield
    except ValueError as error:
        _, secrets = sorted_out(around, project, {})
        raise type(error)(secrets.mask().text(str(error))) from None


def _image_keys(project: dict[str, Any]) -> dict[str, object]:
    return {
        name: (service.get("image"), service.get("build"))
        for name, service in project["services"].items()
    }


def _remembered(file: Path) -> _Answers:
    try:
        return msgspec.json.decode(file.read_bytes(), type=_Answers)
    except (OSError, msgspec.DecodeError):
        return _Answers("", {"services": {}}, {})


def _remember(file: Path, answers: _Answers) -> None:
    with suppress(OSError):  # it only saves time
        file.parent.mkdir(mode=0o700, parents=True, exist_ok=True)  # variables may be secret
        write_atomically(file, msgspec.json.encode(answers))
        for old in sorted(file.parent.iterdir(), key=os.path.getmtime)[:-_REMEMBERED_MAX]:
            old.unlink()


def _hash(value: object) -> str:
    return sha256(ascii(value).encode()).hexdigest()[:32]
