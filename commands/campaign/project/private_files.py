"""Decide which files of the user are private, such as keys and files with passwords. A failing run
copies the user's program into its folder, but never these files, because stores of runs get
uploaded.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Sequence
from fnmatch import fnmatch
from functools import cache
from pathlib import Path
from typing import Final

from reprise.cluster.masking.mask import Mask, Secrets, is_ordinary
from reprise.cluster.masking.recognition import is_generated
from reprise.cluster.systems.compose.deployment import Deployment
from reprise.cluster.systems.compose.surroundings import text_of
from reprise.cluster.systems.secrets_around import FILES_OF_VARIABLES
from reprise.cluster.worlds.masked_folder import spans_in
from reprise.commands.campaign.project.files import hash_of
from reprise.commands.campaign.project.masked_copies import text_in

_OF_KEYS: Final = (
    *(".netrc", ".pgpass", ".npmrc", ".pypirc", ".git-credentials"),
    *("*.key", "*.pem", "*.p12", "*.jks", "id_*sa", "id_ed25519"),
)
_OF_LOGINS: Final = re.compile(
    r"(?i)(.*[._-])?(credentials?|secrets?|passwords?|token|service[_-]?account)"
    r"(([._-].*)?\.(json|ya?ml|toml|ini|cfg|conf|txt|properties))?"
)
"""Data files that nodes open. Source files with such names are parts of the program."""


def is_named_like_a_key(file: str) -> bool:
    """Return whether the name of a file says that it has keys or logins."""
    return any(fnmatch(Path(file).name, pattern) for pattern in _OF_KEYS)


def keys_of(secrets: Secrets, main: Path) -> list[str]:
    """Return the passwords that no file has by chance, and that the kept file `main` lacks."""
    keys = [*filter(is_generated, secrets.passwords)]
    written = text_of(main) if keys else ""
    return [key for key in keys if key not in written]


def private_among(
    files: Sequence[Path],
    deployment: Deployment | None,
    keys: Sequence[str] = (),
    *,
    replaceable: Collection[str] = (),
) -> list[Path]:
    """Return the `files` that are named like secrets, are private to `deployment`, or have one of
    its passwords or of the `keys` in them. A link counts as the file to which it leads.

    In a text, the keys that are `replaceable` do not count.
    """
    declared = {Path(file).resolve() for file in deployment.private_files} if deployment else set()
    passwords = _passwords_from_outside(deployment) if deployment else tuple(keys)
    in_texts = passwords if deployment else tuple(key for key in keys if key not in replaceable)

    def has_password(file: Path) -> bool:
        wanted = in_texts if in_texts != passwords and text_in(file) else passwords
        return bool(wanted) and _contains(file, hash_of(file), wanted)

    return [
        file
        for file in files
        if file.resolve() in declared
        or any(map(has_private_name, (file, file.resolve())))
        or has_password(file)
    ]


def has_private_name(file: Path) -> bool:
    """Return whether a file is named like one with keys, logins or variables."""
    if _OF_LOGINS.fullmatch(file.name):
        return True
    return any(fnmatch(file.name, pattern) for pattern in (*FILES_OF_VARIABLES, *_OF_KEYS))


def _passwords_from_outside(deployment: Deployment) -> tuple[str, ...]:
    """One that stands in the compose file is kept with that anyway."""
    written = text_of(Path(deployment.files[0]))
    taken = [variable.value for variable in deployment.taken if not variable.is_stored]
    outside = "\n".join([*taken, *deployment.secrets.values])
    known = deployment.secrets.passwords
    return tuple(
        file for file in known if file in outside and not (file in written or is_ordinary(file))
    )


@cache
def _contains(file: Path, _version: str, passwords: tuple[str, ...]) -> bool:
    with file.open("rb") as opened:
        return any(spans_in(opened.fileno(), _mask_of(passwords)))


_mask_of = cache(Mask)
