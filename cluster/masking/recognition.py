"""Guesses which variables, arguments and files hold passwords, by their names and their forms.
These values are then masked in stored runs. Pure.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterable, Iterator, Mapping
from urllib.parse import unquote

_NAME_END = (
    r"(?:pass(?:word|wd|phrase)s?|(?<!by)pass|pw|(?<=[_.-])pwd|secret|(?:master|cli_)auth"
    r"|(?<!cluster[_-])token|(?:api|access|secret|private|master|encryption)[_-]?key)"
)
"""How the name of a password ends. The cluster token of etcd is only a label."""
_NAMES_A_PASSWORD = re.compile(rf"{_NAME_END}[_\d]*$", re.IGNORECASE)
_SUGGESTS_A_SECRET = re.compile(
    r"PASS|SECRET|TOKEN|KEY|CRED|AUTH|PRIVATE|SALT|PEPPER|COOKIE|LICEN[SC]E|PHRASE|SIGNATURE"
    r"|PWD?(?![A-Z])|(?<![A-Z])(?:PIN|PAT|PSK|T?OTP|JWT|HMAC|DSN)(?![A-Z])",
    re.IGNORECASE,
)
_NUMBER = re.compile(r"[-+v]?\d{1,12}(?:\.\d{1,6}){0,3}(?i:[kmgt]i?b?|[num]?s|min|[bhd%])?")
_WORD = re.compile(r"[A-Z]?[a-z]{1,14}(?:[-_ ][a-z]{1,11})?|[A-Z]{1,14}(?:[-_ ][A-Z]{1,11})?")
"""A setting may have two parts, as ``allkeys-lru`` and ``read committed``."""
_KEY = re.compile(r"(?!/)[\w+/-]{16,}=*")
"""A generated key, or a line of one."""
_IN_A_URL = re.compile(r"://[^\s:/@]*:([^\s/]+)@|://([^\s:/@]{16,})@")
_NAMED = re.compile(
    rf"""(?:{_NAME_END}(?:["']? ?= ?|["']: ?|: )|--(?!no-|skip-)[\w-]*{_NAME_END} +(?!-))"""
    r"""(?:"([^"]+)"|'([^']+)'|([^\s"'&;,]+))""",
    re.IGNORECASE,
)
_IN_A_GO_DSN = re.compile(r"(?<![\w.-])[\w.-]+:(?!//)(\S{1,256})@(?:(?:tcp[46]?|unix)\(|/\w)")
"""As in ``user:password@tcp(db:3306)/shop``."""
_AFTER_AN_OPTION = re.compile(
    r"(?:(?<![\w/=-])|(?<=bin/))"
    r"(?:(?:mysql|mariadb)(?:-?(?:admin|dump|check|import|sh))?(?: [^;|&\n]*?)? -p"
    r"|(?:redis|valkey)-cli(?: [^;|&\n]*?)? -a +)"
    r"""(?:"([^"]+)"|'([^']+)'|([^\s"'&;|]+))"""
)
_GENERATED_MIN = 12
_MIXED = re.compile(r"\d[A-Za-z]+\d|[A-Za-z]\d+[A-Za-z]|[a-z][A-Z]{2}|[A-Z]{3}[a-z]|[A-Za-z]\d{4}")
_REFERENCE = re.compile(r"\$(?:[({].*|[A-Z_]+|\d)|/[a-z]+/.*")
"""A variable that a shell fills in, or the file in which the password stands."""


def is_harmless(name: str, value: str) -> bool:
    """Return whether `value` is a number or a plain word, and its `name` suggests no secret."""
    is_plain = _NUMBER.fullmatch(value) or _WORD.fullmatch(value)
    return not value or (bool(is_plain) and not _SUGGESTS_A_SECRET.search(name))


def suggests_a_secret(name: str) -> bool:
    """Return whether a variable of this name may hold a secret, however plain its value is."""
    return bool(_SUGGESTS_A_SECRET.search(name))


def names_a_password(name: str) -> bool:
    """Return whether a variable or a setting of this name holds a password, a token or a key."""
    return bool(_NAMES_A_PASSWORD.search(name))


def is_generated(value: str) -> bool:
    """Return whether `value` is so long and mixed that no file has it by chance."""
    return len(value) >= _GENERATED_MIN and " " not in value and bool(_MIXED.search(value))


def keys_in(value: str) -> list[str]:
    """Return the parts that a program may show alone: a line of a key, the token of a header."""
    parts = _KEY.findall(value) + re.findall(r"[\w+-]{16,}", value)
    return [*filter(is_generated, parts)]


def is_key(name: str, value: str) -> bool:
    """Return whether `value` looks generated, and its `name` suggests a secret."""
    return bool(_SUGGESTS_A_SECRET.search(name) and _KEY.fullmatch(value))


def passwords_of(variables: Mapping[str, str], command: Iterable[str] = ()) -> list[str]:
    """Return the passwords in the variables and the command of a program."""
    found = [value for name, value in variables.items() if names_a_password(name)]
    words = [*command]
    line = shlex.join(words).replace(" '-p", " -p'")  # the quotes belong to the password
    for text in (*variables.values(), *words, line):
        found += _passwords_in(text)
    return [password for password in found if password and not _REFERENCE.fullmatch(password)]


def passwords_of_file(text: str) -> list[str]:
    """Return the passwords in a secret file: all of it, and parts that a program may show alone."""
    words = [line.strip() for line in text.splitlines() if re.fullmatch(r"\s*\S{8,}\s*", line)]
    keys = [key for key in _KEY.findall(text) if not re.fullmatch(r"[a-z_-]+|[A-Z_-]+=?", key)]
    return [text.strip(), *words, *keys, *_passwords_in(text)]


def _passwords_in(text: str) -> Iterator[str]:
    for pattern in (_IN_A_URL, _IN_A_GO_DSN, _NAMED, _AFTER_AN_OPTION):
        for password in map("".join, pattern.findall(text)):
            yield from (password, unquote(password))
