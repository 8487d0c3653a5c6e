"""Stores with a run what its compose project took from outside its files: the values of variables
and the identity of images. A replay restores these values, and reports what differs.
"""

from __future__ import annotations

import os
from collections.abc import Iterable
from contextlib import suppress
from functools import cache
from hashlib import pbkdf2_hmac
from pathlib import Path
from typing import NamedTuple

import msgspec
from msgspec.structs import replace

from reprise.cluster.systems.compose.deployment import BUILT, Deployment, ExternalValue
from reprise.cluster.systems.compose.engine import NoDocker, inspected
from reprise.cluster.systems.compose.loading import load_deployment
from reprise.cluster.systems.compose.privacy import sorted_out
from reprise.cluster.systems.compose.surroundings import (
    DOT_ENV,
    PROJECT_NAME,
    Surroundings,
    name_copy,
    text_of,
)

_HASH_ROUNDS = 20_000
"""Makes each guess at a password cost some milliseconds."""


class DeploymentRecord(msgspec.Struct, frozen=True):
    """The part of a deployment that is not in its files."""

    file: str
    """The compose file, relative to the folder of the system's file; ``""``: it is that file."""
    images: dict[str, str]
    """Name -> id."""
    variables: dict[str, str | None]
    """Those of the shell that may be stored; None: it was not set."""
    taken: list[ExternalValue] = []


class Differences(NamedTuple):
    """How a deployment differs from that of a run."""

    changed: list[str]
    """Images and stored variables."""
    left_out: list[str]
    """Says of each value that was not stored whether it is missing or differs."""


def record_of(deployment: Deployment, system: Path) -> DeploymentRecord:
    """Return the record for a run of the file `system`."""
    file = os.path.relpath(deployment.files[0], system.parent)
    hidden = {variable.name for variable in deployment.taken if not variable.is_stored}
    shell = deployment.variables.items()
    return DeploymentRecord(
        "" if file == system.name else file,
        {container.image: container.image_id for container in deployment.containers.values()},
        {name: value for name, value in shell if value is None or name not in hidden},
        [
            variable if variable.is_stored else replace(variable, value=_hash(variable))
            for variable in deployment.taken
        ],
    )


def compose_file(record: DeploymentRecord, system: Path) -> Path:
    """Return the compose file of the file `system`."""
    return system.parent / record.file if record.file else system


def files_of_values(record: DeploymentRecord) -> set[str]:
    """Return the names of the files whose values `restore` compares one by one."""
    return {
        Path(variable.env_file or variable.secret_file or DOT_ENV).name for variable in record.taken
    }


def stand_ins(record: DeploymentRecord, system: Path) -> dict[Path, str]:
    """Return a text for each ``env_file``: the stored values, and the others from the shell."""
    around = Surroundings(compose_file(record, system))
    recorded = [variable.env_file for variable in record.taken if variable.env_file]
    texts = dict.fromkeys([*around.env_files, *recorded], "")
    for variable in record.taken:
        value = variable.value if variable.is_stored else os.environ.get(variable.name)
        if variable.env_file in texts and value is not None:
            escaped = value.replace("'", "\\'")
            texts[variable.env_file] += f"{variable.name}='{escaped}'\n"
    return {Path(os.path.normpath(around.folder / name)): text for name, text in texts.items()}


def restore(record: DeploymentRecord, system: Path) -> Differences:
    """Give this process the variables of a stored run, unless it has its own; return what differs
    from that run. Raises ValueError, also for an image that is missing, and OSError.
    """
    file = compose_file(record, system)
    if not file.is_file() or file.suffix in (".py", ".toml"):
        return Differences([], [])  # the run is repeated with another kind of system
    around = _restore_variables(record, file)
    text = "\n".join(map(text_of, around.merged))
    for name, image_id in record.images.items():
        with suppress(NoDocker):  # loading tells whether it is needed
            if not name.startswith(BUILT) and name in text.split() and not inspected(name):
                raise ValueError(
                    f"the image {name} of this run is missing ({_short(image_id)}); "
                    "build, load or pull it"
                )
    try:
        deployment = load_deployment(file)
    except ValueError as error:
        known, _ = sorted_out(around, {"services": {}}, {})
        lacks = _left_out(
            [variable for variable in record.taken if not variable.secret_file], known, around
        )
        raise ValueError("; ".join([str(error), *lacks])) from None
    now = record_of(deployment, system)
    changed = [
        f"the image {name} (was {_short(was)}, is {_short(now.images[name])})"
        for name, was in record.images.items()
        if now.images.get(name, was) != was
    ]
    changed += _changed_variables(record, deployment)
    return Differences(changed, _left_out(record.taken, deployment.taken, around))


def _restore_variables(record: DeploymentRecord, file: Path) -> Surroundings:
    variables = {name: value for name, value in record.variables.items() if value is not None}
    if PROJECT_NAME in variables:
        name_copy(file, variables[PROJECT_NAME])
    around = Surroundings(file)
    if not around.dot_env:  # else it holds as it is: its edit may be the fix
        filled = (
            variable for variable in record.taken if variable.is_stored and not variable.env_file
        )
        variables |= {variable.name: variable.value for variable in filled}
    # COMPOSE_FILE may bring further files, which name further variables.
    while missing := (variables.keys() & around.names) - os.environ.keys():
        os.environ.update({name: variables[name] for name in sorted(missing)})
        around = Surroundings(file)
    return around


def _changed_variables(record: DeploymentRecord, deployment: Deployment) -> list[str]:
    """A value that has only moved between ``.env`` and the shell is no change."""
    values = {variable.label: variable.value for variable in deployment.taken}
    stored = [variable for variable in record.taken if variable.is_stored]
    compared = {variable.label for variable in record.taken}
    return [
        variable.label for variable in stored if values.get(variable.label) != variable.value
    ] + [
        f"${name}"
        for name, was in record.variables.items()
        if deployment.variables.get(name, was) != was and f"${name}" not in compared
    ]


def _left_out(
    before: Iterable[ExternalValue], now: Iterable[ExternalValue], around: Surroundings
) -> list[str]:
    by_label = {variable.label: variable for variable in now}
    found = []
    for was in before:
        if was.is_stored:  # its edit may be the fix, but the loss of its file is none
            if was.env_file in around.env_files and not (around.folder / was.env_file).exists():
                found.append(f"{was.label} is missing")
        elif was.label in by_label:
            if _hash(by_label[was.label]) != was.value:
                found.append(f"{was.label} differs")
        elif was.secret_file or was.env_file or was.name in around.names:
            found.append(f"{was.label} is missing")
    return found


@cache
def _hash(taken: ExternalValue) -> str:
    value = taken.value.encode(errors="surrogateescape")
    return pbkdf2_hmac("sha256", value, f"reprise {taken.name}".encode(), _HASH_ROUNDS, 4).hex()


def _short(image_id: str) -> str:
    return image_id.rpartition(":")[2][:12]
