"""Decides which values of environment variables, from the shell or from a file such as ``.env``,
count as secrets and are replaced with stars in a stored run.

Most of these variables have nothing to do with the program. Stars for a value that its output has
anyway would hide nothing, and would make the causes of a run depend on the shell.
"""

from __future__ import annotations

import os
import re
from collections.abc import Collection, Iterable

from reprise.cluster.masking.mask import Secrets, is_ordinary
from reprise.cluster.masking.recognition import (
    is_generated,
    is_harmless,
    is_key,
    keys_in,
    passwords_of,
    suggests_a_secret,
)
from reprise.cluster.masking.standard_variables import is_standard

_NAMES_A_SETTING = re.compile(
    r".*_(MODE|METHOD|TYPE|BACKEND|PROVIDER|PREFIX|NAME|USER|USERNAME|ENABLED|TTL|SIZE|COUNT)$"
    r"|(SORT|PARTITION|PRIMARY|ROUTING|CACHE)_KEY|MAX_(KEYS|TOKENS)"
    r"|KEY(BOARD|MAP|SPACE|WORD)|AUTHOR(?!I)|BYPASS|PASSIVE|VALKEY|KEYCLOAK"
)
"""The parts of a name that only seem to speak of a secret, as in ``AUTH_MODE``."""
_COMMON = re.compile(r".{,5}|[a-z_]{1,14}\.[a-z]{1,8}|x86_64|aarch64")
"""Such as ``utf8`` and ``journal.log``."""
_ADDRESS = re.compile(
    r"([a-z]+://)?(\d{1,3}(\.\d{1,3}){3}|\[[\da-f:]+\]|localhost|n\d+|[a-z-]{1,20}\d?(?=:\d))"
    r"(:\d{1,5})?(/\d{,2})?"
)


def is_public(name: str, value: str) -> bool:
    """Return whether a variable is a standard one, or has only paths that exist."""
    if is_standard(name, value):
        return not ("://" in value and passwords_of({"": value}))
    if suggests_a_secret(name) and "/" not in value:  # a password may be the name of a folder
        return False
    return all(map(os.path.exists, filter(None, value.split(os.pathsep))))


def secrets_among(variables: Iterable[tuple[str, str]], shown: Collection[str] = ()) -> Secrets:
    """Return the secrets in these names and values. A run stores the words `shown` anyway."""
    passwords: set[str] = set()
    values: set[str] = set()
    for name, padded in variables:
        value = padded.strip()
        if _is_setting(name, value) or is_public(name, value):
            continue
        passwords.update(passwords_of({name: value}))
        if value in shown and not suggests_a_secret(name):
            continue
        passwords.update(keys_in(value))
        if is_key(name, value) or is_generated(value):
            passwords.add(value)
        elif not is_ordinary(value):
            values.add(value)
    # A throwaway password is often the project's name, which is in each path and traceback.
    names = {secret for secret in passwords | values if secret in shown and is_harmless("", secret)}
    return Secrets(tuple(sorted(passwords - names)), tuple(sorted(values - passwords - names)))


def _is_setting(name: str, value: str) -> bool:
    name = _NAMES_A_SETTING.sub("", name.upper())
    if suggests_a_secret(name):
        return False
    are_addresses = all(map(_ADDRESS.fullmatch, re.split(r"[\s,;=]+", value)))
    return are_addresses or is_harmless(name, value) or bool(_COMMON.fullmatch(value))
