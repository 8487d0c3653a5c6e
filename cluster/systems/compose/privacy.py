"""Decides which of the values that a compose file takes from outside (the shell, ``.env``, each
``env_file`` and secret files) a stored run may keep, and which it must mask.
"""

from __future__ import annotations

import os
import re
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path

from reprise.cluster.masking.mask import Secrets, is_ordinary
from reprise.cluster.masking.recognition import is_harmless, is_key, passwords_of, passwords_of_file
from reprise.cluster.masking.variables import is_public
from reprise.cluster.systems.compose.deployment import Container, ExternalValue
from reprise.cluster.systems.compose.keys import SETTINGS, Keys
from reprise.cluster.systems.compose.logins import login_of
from reprise.cluster.systems.compose.settings import KEEP_VARIABLES
from reprise.cluster.systems.compose.surroundings import (
    CHOOSE_SERVICES,
    PROJECT_NAME,
    Surroundings,
    text_of,
)

_SECRET_CHARACTERS_MAX = 1 << 14
"""So much of a secret file is searched for passwords."""
_MASKED_KEYS = ("user", "password", "database", "client", "ready", "setup", "after_start", "repair")
"""The other keys of ``x-reprise`` become names of folders, groups and checkers."""


def secret_files(project: Keys) -> dict[str, Path]:
    """Return the files of the table ``secrets``, by their names there."""
    table = project.get("secrets") or {}
    return {name: Path(keys["file"]) for name, keys in table.items() if "file" in (keys or {})}


def sorted_out(
    around: Surroundings, project: Keys, containers: Mapping[str, Container]
) -> tuple[tuple[ExternalValue, ...], Secrets]:
    """Return what a resolved `project` has taken from `around` it, and the secrets of its runs."""
    listed = _listed(project)
    shell = {name: os.environ[name] for name in sorted(around.names) if name in os.environ}
    tables = [shell, around.dot_env, *around.env_files.values()]
    # Versions of Compose differ in how they read quotes and dollars; a container has the result.
    unsure = {name for table in tables for name in table if {*table[name]} & {*"$\\'\"#"}}
    tables += [
        {name: value for name, value in container.environment.items() if name in unsure}
        for container in containers.values()
    ]
    pairs = [pair for table in tables for pair in table.items()]
    files = {name: text_of(file) for name, file in secret_files(project).items()}

    passwords = {*_passwords_in_use(project, containers)}
    passwords.update(value for name, value in pairs if is_key(name, value))
    passwords.update(*map(passwords_of, tables))
    passwords.update(_passwords_of_overrides(around))
    passwords.update(*(passwords_of_file(text[:_SECRET_CHARACTERS_MAX]) for text in files.values()))

    def is_stored(name: str, value: str) -> bool:
        if name in (*listed, *CHOOSE_SERVICES, PROJECT_NAME):
            return True
        is_plain = is_harmless(name, value) or is_public(name, value)
        return is_plain and (value not in passwords or is_ordinary(value))

    filled = {name: value for name, value in around.dot_env.items() if name in around.names} | shell
    taken = [
        ExternalValue(name=name, env_file=file, value=value, is_stored=is_stored(name, value))
        for file, table in {"": filled, **around.env_files}.items()
        for name, value in table.items()
    ]
    for name, file in secret_files(project).items():
        if os.path.isfile(file):  # noqa: PTH113 - never raises
            taken.append(ExternalValue(name=name, secret_file=file.name, value=files[name]))
    # Stars for the name of a node or an image would hide nothing.
    shown = {"", *containers, *(service.get("image") for service in project["services"].values())}
    shown.update(value for name, value in pairs if name in listed)
    values = {value for name, value in pairs if not is_stored(name, value)}
    values = {value for value in values if not _has_only_addresses(value, containers)}
    return tuple(taken), Secrets(tuple(sorted(passwords - shown)), tuple(sorted(values - shown)))


def private_overrides(around: Surroundings, secrets: Secrets) -> list[str]:
    """Return the merged files that add a password; people keep their own logins there."""
    public = text_of(around.parts[0])
    added = [
        password
        for password in secrets.passwords
        if password not in public and not is_ordinary(password)
    ]
    return [
        str(file)
        for file in around.merged
        if any(password in text_of(file).replace("$$", "$") for password in added)
        and file != around.parts[0]
    ]


def _passwords_of_overrides(around: Surroundings) -> Iterator[str]:
    for file in {*around.merged} - {around.parts[0]}:
        for name, value in around.written_in(file):
            yield from [value] if is_key(name, value) else passwords_of({name: value})


def refuse_secrets_in_settings(around: Surroundings, taken: Sequence[ExternalValue]) -> None:
    """Raise ValueError if a value that must not be stored is in a key that a run shows."""
    hidden = {variable.label for variable in taken if not variable.is_stored}
    for key, name in around.named_in_settings():
        if key not in _MASKED_KEYS and f"${name}" in hidden:
            raise ValueError(
                f"{SETTINGS}: {key} is stored with a run, but ${name} may be secret; if it is "
                f"not, add `{KEEP_VARIABLES}: [{name}]` to {SETTINGS} at the top"
            )


def _has_only_addresses(value: str, containers: Mapping[str, Container]) -> bool:
    """Stars for the address of one node would give an error about it a cause of its own."""
    names = {
        name
        for container in containers.values()
        for name in (*container.names, *container.generated_names, container.address)
        if name
    }
    return names.issuperset(re.split(r"[\s,;=]+", re.sub(r"\b[a-z]+://|:\d{1,5}\b/?", "", value)))


def _listed(project: Keys) -> list[str]:
    """Return the variables that the user lets a run store; `check_settings` reports mistakes."""
    settings = project.get(SETTINGS)
    listed = settings.get(KEEP_VARIABLES) if isinstance(settings, dict) else None
    return listed if isinstance(listed, list) else []


def _passwords_in_use(project: Keys, containers: Mapping[str, Container]) -> Iterator[str]:
    for container in containers.values():
        yield str(login_of(container, str(container.settings.get("protocol"))).get("password", ""))
        yield from passwords_of(container.environment, container.command)
        yield from passwords_of({}, container.health.command if container.health else ())
    for service in project["services"].values():
        arguments = service.get("build", {}).get("args", {})
        yield from passwords_of({name: str(value or "") for name, value in arguments.items()})
