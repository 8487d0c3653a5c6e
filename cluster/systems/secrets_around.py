"""Collects the passwords and tokens that a program under test may get from the shell, from files
such as ``.env`` and from its description. A run masks them in all that it stores.
"""

from __future__ import annotations

import inspect
import os
import re
import sys
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from pathlib import Path

from reprise.cluster.masking.mask import Secrets
from reprise.cluster.masking.recognition import is_generated, passwords_of
from reprise.cluster.masking.variables import secrets_among
from reprise.cluster.masking.written import (
    CONFIGURATIONS,
    passwords_in_option,
    passwords_written_in,
)
from reprise.cluster.systems.attributes import HOOKS
from reprise.cluster.systems.compose.deployment import deployment_in, secrets_of
from reprise.cluster.systems.compose.surroundings import text_of, variables_in

FILES_OF_VARIABLES = (".env*", "*.env")
_SAMPLES = (".example", ".sample", ".template", ".dist")
_CONFIGURATIONS_MAX, _CONFIGURATION_BYTES_MAX = 100, 1 << 17
"""So many files are read before each run. Others are searched only when a run keeps them."""


def secrets_around(
    folder: Path | None = None,
    written: str = "",
    *,
    kept: Collection[str] = (),
    with_shell: bool = True,
) -> Secrets:
    """Return the secrets of the shell, and of the files of variables here, in `folder`, and above
    both up to the root of their repository.

    `written` is the user's description of the program, which is stored and may name further files.
    The variables `kept` are no secrets.
    """
    folders = {Path.cwd(), (folder or Path()).absolute()}
    words = {*re.findall(r"[\w.:/@+-]+", written), *re.findall(r"\w+", written)}
    variables = [*os.environ.items()] if with_shell else []
    variables += _variables_in(folders, words)
    variables += _variables_in(_above(folders))
    in_paths = {part for path in (*folders, Path(sys.prefix)) for part in path.parts}
    listed = {value for name, value in variables if name in kept}
    others = [(name, value) for name, value in variables if value not in listed]
    return secrets_among(others, words | in_paths)


def kept_variables(system: object) -> list[str]:
    """Return the variables that a system, or its compose file, lists as no secrets."""
    deployment = deployment_in(system)
    in_file = deployment.settings.get("keep_variables", ()) if deployment else ()
    return [*(getattr(system, "keep_variables", None) or ()), *in_file]


def secrets_of_system(system: object, *, with_shell: bool = True) -> Secrets:
    """Return all that is known to be secret before a system, or its class, starts a node."""
    kept = kept_variables(system)
    if deployment := deployment_in(system):
        # Its files are sorted out already, but its clients have the whole shell.
        kept += deployment.variables
        shown = {variable.value for variable in deployment.taken if variable.is_stored} | {
            *deployment.containers
        }
        around = [*os.environ.items()] if with_shell else []
        if deployment.files:
            folder = Path(deployment.files[0]).parent
            around += _variables_in(_above([folder]))
            shown |= {*folder.parts}
        others = [pair for pair in around if pair[0] not in kept]
        return secrets_of(system).joined(secrets_among(others, shown))
    found = secrets_around(*_source_of(system), kept=kept, with_shell=with_shell)
    return found.joined(Secrets((*_described_passwords(system), *written_passwords(system))))


def written_passwords(system: object) -> list[str]:
    """Return the passwords in the options of a system, in its file, and in the configurations
    beside that. A run masks them from its start, and gives its copies a stand-in for them.
    """
    folder, written = _source_of(system)
    options = getattr(system, "options", {})
    found = [word for name in options for word in passwords_in_option(name, options[name])]
    return [*found, *passwords_beside(folder, written)]


def passwords_beside(folder: Path | None, written: str = "") -> list[str]:
    """Return the passwords in the configurations of `folder`, and in the source code `written`."""
    entries = sorted(folder.glob("*")) if folder else []
    # The names count too: a password may be the name of a folder.
    texts = {**dict.fromkeys(map(str, entries), ""), "_.py": written}
    for file in [file for file in entries if file.suffix in CONFIGURATIONS][:_CONFIGURATIONS_MAX]:
        with suppress(OSError):
            if file.stat().st_size <= _CONFIGURATION_BYTES_MAX:
                texts[str(file)] = text_of(file)
    return passwords_written_in(texts)


def secrets_in_simulation(system: object) -> Secrets:
    """Return the secrets for simulated programs, which do not see the shell, though a build may put
    its keys in a file.

    Its other values could match by chance, and would change a replay in another shell.
    """
    keys = filter(is_generated, secrets_of_system(system).passwords)
    return secrets_of_system(system, with_shell=False).joined(Secrets(tuple(keys)))


def secrets_of_start(
    system: object, command: Sequence[str], environment: Mapping[str, str]
) -> Secrets:
    """Return the passwords in the command and the variables with which a node starts."""
    kept = getattr(system, "keep_variables", None) or ()
    variables = {**os.environ, **environment}
    listed = {name: variables[name] for name in kept if name in variables}
    found = {*passwords_of(environment, command)} - {*listed.values(), *passwords_of(listed)}
    return Secrets(tuple(sorted(found)))


def _source_of(system: object) -> tuple[Path | None, str]:
    """Return the folder of a system's file, and what is written in that file."""
    if isinstance(here := getattr(system, "here", None), Path):
        return here, " ".join(map(repr, _descriptions(system)))
    with suppress(TypeError, OSError):  # a class without a file
        file = Path(inspect.getfile(system if isinstance(system, type) else type(system)))
        return file.parent, text_of(file)
    return None, ""


def _descriptions(system: object) -> list[object]:
    """Return the tables of a system in TOML."""
    services = getattr(system, "services", None)
    further = services.values() if isinstance(services, Mapping) else ()
    return [
        table for service in (system, *further) if (table := getattr(service, "description", None))
    ]


def _described_passwords(system: object) -> Iterator[str]:
    for table in _descriptions(system):
        yield from passwords_of(getattr(table, "login", {}), getattr(table, "client", ()))
        for hook in HOOKS:
            for command in getattr(table, hook, ()):
                yield from passwords_of({}, command)


def _above(folders: Collection[Path]) -> set[Path]:
    """Libraries look for ``.env`` upwards. Outside a repository nothing says where to stop."""
    found: set[Path] = set()
    for folder in folders:
        way = [folder.resolve(), *folder.resolve().parents]
        root = next((at for at, folder in enumerate(way) if os.path.exists(folder / ".git")), 0)  # noqa: PTH110 - it never raises
        found.update(way[1 : root + 1])
    return found


def _variables_in(folders: Collection[Path], words: Collection[str] = ()) -> list[tuple[str, str]]:
    # What follows ``{here}`` looks like an absolute path.
    named = [way for word in words if ".env" in word for way in (word, word.lstrip("/"))]
    found = {folder / way for folder in folders for way in named}
    for pattern in FILES_OF_VARIABLES:
        found.update(*(folder.glob(pattern) for folder in folders))
    files = [file for file in filter(os.path.isfile, found) if file.suffix not in _SAMPLES]
    return [pair for file in files for pair in variables_in(file, {}, set()).items()]
