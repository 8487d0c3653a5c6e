"""Which files of the user a run never copies: stores get uploaded."""

from __future__ import annotations

from collections.abc import Sequence
from fnmatch import fnmatch
from functools import cache
from pathlib import Path
from typing import Final

from cluster.masking.mask import Mask, is_ordinary
from cluster.systems.compose.deployment import Deployment
from cluster.systems.compose.surroundings import text_of
from cluster.worlds.masked_folder import spans_in
from commands.campaign.project.files import hash_of

_OF_VARIABLES: Final = (".env*", "*.env")
_OF_KEYS: Final = (
    *(".netrc", ".pgpass", ".npmrc", ".pypirc", ".git-credentials"),
    *("*.key", "*.pem", "*.p12", "*.jks", "id_*sa", "id_ed25519"),
)


def is_named_like_a_key(file: str) -> bool:
    """Return whether the name of a file says that it has keys or logins."""
    return any(fnmatch(Path(file).name, pattern) for pattern in _OF_KEYS)


def private_among(files: Sequence[Path], deployment: Deployment | None) -> list[Path]:
    """Return the `files` that are named like secrets, are private to `deployment`, or have one of
    its passwords in them. A link counts as the file to which it leads.
    """
    declared = {Path(one).resolve() for one in deployment.private_files} if deployment else set()
    passwords = _passwords_from_outside(deployment) if deployment else ()
    return [
        file
        for file in files
        if file.resolve() in declared
        or any(map(_has_private_name, (file, file.resolve())))
        or (passwords and _contains(file, hash_of(file), passwords))
    ]


def _has_private_name(file: Path) -> bool:
    return any(fnmatch(file.name, pattern) for pattern in (*_OF_VARIABLES, *_OF_KEYS))


def _passwords_from_outside(deployment: Deployment) -> tuple[str, ...]:
    """One that stands in the compose file is kept with that anyway."""
    written = text_of(Path(deployment.files[0]))
    taken = [one.value for one in deployment.taken if not one.is_stored]
    outside = "\n".join([*taken, *deployment.secrets.values])
    known = deployment.secrets.passwords
    return tuple(
        one for one in known if one in outside and not (one in written or is_ordinary(one))
    )


@cache
def _contains(file: Path, _version: str, passwords: tuple[str, ...]) -> bool:
    with file.open("rb") as opened:
        return any(spans_in(opened.fileno(), _mask_of(passwords)))


_mask_of = cache(Mask)
