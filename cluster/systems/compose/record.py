"""What a stored run remembers of its deployment, and how a later one differs."""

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

from reprise.cluster.systems.compose.deployment import BUILT, Deployment, Taken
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
    taken: list[Taken] = []


class Differences(NamedTuple):
    """How a deployment differs from that of a run."""

    changed: list[str]
    """Images and stored variables."""
    left_out: list[str]
    """Says of each value that was not stored whether it is missing or differs."""


def record_of(deployment: Deployment, system: Path) -> DeploymentRecord:
    """Return the record for a run of the file `system`."""
    file = os.path.relpath(deployment.files[0], system.parent)
    hidden = {one.name for one in deployment.taken if not one.is_stored}
    shell = deployment.variables.items()
    return DeploymentRecord(
        "" if file == system.name else file,
        {one.image: one.image_id for one in deployment.containers.values()},
        {name: value for name, value in shell if value is None or name not in hidden},
        [one if one.is_stored else replace(one, value=_hash(one)) for one in deployment.taken],
    )


def compose_file(record: DeploymentRecord, system: Path) -> Path:
    """Return the compose file of the file `system`."""
    return system.parent / record.file if record.file else system


def files_of_values(record: DeploymentRecord) -> set[str]:
    """Return the names of the files whose values `restore` compares one by one."""
    return {Path(one.env_file or one.secret_file or DOT_ENV).name for one in record.taken}


def stand_ins(record: DeploymentRecord, system: Path) -> dict[Path, str]:
    """Return a text for each ``env_file``: the stored values, and the others from the shell."""
    around = Surroundings(compose_file(record, system))
    recorded = [one.env_file for one in record.taken if one.env_file]
    texts = dict.fromkeys([*around.env_files, *recorded], "")
    for one in record.taken:
        value = one.value if one.is_stored else os.environ.get(one.name)
        if one.env_file in texts and value is not None:
            escaped = value.replace("'", "\\'")
            texts[one.env_file] += f"{one.name}='{escaped}'\n"
    return {Path(os.path.normpath(around.folder / name)): text for name, text in texts.items()}


def restore(record: DeploymentRecord, system: Path) -> Differences:
    """Give this process the variables of a run, unless it has its own; return what differs from
    the run. Raises ValueError, also for an image that is missing, and OSError.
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
        lacks = _left_out([one for one in record.taken if not one.secret_file], known, around)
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
        filled = (one for one in record.taken if one.is_stored and not one.env_file)
        variables |= {one.name: one.value for one in filled}
    # COMPOSE_FILE may bring further files, which name further variables.
    while missing := (variables.keys() & around.names) - os.environ.keys():
        os.environ.update({name: variables[name] for name in sorted(missing)})
        around = Surroundings(file)
    return around


def _changed_variables(record: DeploymentRecord, deployment: Deployment) -> list[str]:
    """A value that has only moved between ``.env`` and the shell is no change."""
    values = {one.label: one.value for one in deployment.taken}
    stored = [one for one in record.taken if one.is_stored]
    compared = {one.label for one in record.taken}
    return [one.label for one in stored if values.get(one.label) != one.value] + [
        f"${name}"
        for name, was in record.variables.items()
        if deployment.variables.get(name, was) != was and f"${name}" not in compared
    ]


def _left_out(before: Iterable[Taken], now: Iterable[Taken], around: Surroundings) -> list[str]:
    by_label = {one.label: one for one in now}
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
def _hash(taken: Taken) -> str:
    value = taken.value.encode(errors="surrogateescape")
    return pbkdf2_hmac("sha256", value, f"reprise {taken.name}".encode(), _HASH_ROUNDS, 4).hex()


def _short(image_id: str) -> str:
    return image_id.rpartition(":")[2][:12]
