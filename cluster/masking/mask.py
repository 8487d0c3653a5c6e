"""`Mask` finds known secrets in text and bytes, also in escaped or encoded forms, and replaces them
with stars. So stored runs hold no passwords. Pure.
"""

from __future__ import annotations

import json
import re
import sys
from base64 import b64encode
from collections.abc import Callable, Iterable, Iterator
from functools import cached_property
from typing import NamedTuple
from urllib.parse import quote, quote_plus

STARS = "***"
"""Stands for a secret of any length in text, so a new password makes no new cause."""
_UNMISTAKABLE_BYTES = 8
"""A shorter secret may be a part of another word by chance."""
_ORDINARY = re.compile(
    r".{0,3}|\d{,5}|true|false|none|null|trust|default|pass(?:wd|word)?|secret|token|example|test"
    r"|admin|root|user|guest|master|replica|leader|node|server|local(?:host)?|data(?:base)?"
    r"|postgres(?:ql)?|redis|mysql|mariadb|mongo(?:db)?|etcd|rabbitmq|docker"
    r"|read|write|value|info|error|fatal|panic|fail(?:ed)?|assert(?:ion)?|invalid|timeout",
    re.IGNORECASE,
)
_LIKE_A_NAME = re.compile(r"[a-z]+(?:[-_ ][a-z]+){,2}[-_]?\d{,3}")
"""How Reprise and its users call nodes, faults and counts."""
_BEFORE_A_PASSWORD = re.compile(
    rb"""(?:(?:(?i:pass(?:word|wd)?|pwd?|secret)|_TOKEN|_KEY|_AUTH)\\?["']? ?[=:] ?"""
    rb"""|(?i:password(?: is)?|requirepass|masterauth|-pass|-secret|-token| -a)["',]* +"""
    rb"""|:(?=[^\s:@]{1,16}@(?:tcp|unix)\()|(?:mysql|mariadb)[^\n;|&]{,100}? -p"""
    rb"""|://[^\s:/@]*:(?=[^\s/]+@)|AUTH(?:\r\n\$\d+\r\n\w+)?\r\n\$\d+\r\n)\\?["']?"""
)
_HINTS = (b"pass", b"pw", b"secret", b"token", b"_key", b"auth", b" -a", b" -p", b"@")
"""That pattern is slow, and matches only in text that has one of these."""
_BASH_ESCAPES = {
    ord(sign): f"\\{letter}"
    for sign, letter in zip("\\'\a\b\x1b\f\n\r\t\v", "\\'abEfnrtv", strict=True)
}
_CONTEXT_BYTES = 128
_PIECE_BYTES = 8
_SEARCHES_MAX = 16
"""So many searches for one spelling each take about as long as one for the pieces of all."""


class Secrets(NamedTuple):
    """What a run must not store."""

    passwords: tuple[str, ...] = ()
    values: tuple[str, ...] = ()
    """Other values from the user's surroundings, which may be secret."""

    def mask(self) -> Mask:
        """Return the mask of both."""
        return Mask([*self.passwords, *self.values])

    def joined(self, other: Secrets) -> Secrets:
        """Return these secrets and the `other` ones."""
        pairs = zip(self, other, strict=True)
        return Secrets(*(tuple(sorted({*own, *more})) for own, more in pairs))


def is_ordinary(secret: str) -> bool:
    """Return whether logs have this word anyway, as ``postgres`` or ``1``.

    Stars at each occurrence would garble them, and would tell every reader the word.
    """
    return bool(_ORDINARY.fullmatch(secret))


def _may_be_a_name(secret: str) -> bool:
    return is_ordinary(secret) or bool(_LIKE_A_NAME.fullmatch(secret))


class Mask:
    """An ordinary secret is masked only where a password is expected, any other everywhere."""

    def __init__(
        self, secrets: Iterable[str], is_ordinary: Callable[[str], bool] = is_ordinary
    ) -> None:
        self._secrets = given = sorted({secret for secret in secrets if secret.strip()})
        self._ordinary = [_encoded(secret) for secret in given if is_ordinary(secret)]
        spellings = [
            form for secret in given if not is_ordinary(secret) for form in _spellings(secret)
        ]
        self._search = _Search({*spellings})
        self.is_empty = not given
        self.reach_bytes = max(map(len, spellings), default=0) + _CONTEXT_BYTES
        """So many bytes on both sides of a place decide whether it is masked."""

    @cached_property
    def outside_quotes(self) -> Mask:
        """The mask for Reprise's own words, to which a secret is ordinary if it may be a name."""
        return Mask(self._secrets, _may_be_a_name)

    def text(self, text: str) -> str:
        """Return `text` with `STARS` for each secret."""
        data = bytearray(text.encode(errors="surrogatepass"))
        spans = self.spans(bytes(data))
        for start, end in reversed(spans):
            data[start:end] = STARS.encode()
        return data.decode(errors="replace") if spans else text

    def data(self, data: bytes) -> bytes:
        """Return `data` with a star for each byte of a secret, so that offsets stay right."""
        masked = bytearray(data)
        for start, end in self.spans(data):
            masked[start:end] = b"*" * (end - start)
        return bytes(masked)

    def spans(self, data: bytes) -> list[tuple[int, int]]:
        """Return where secrets begin and end, in order; those that overlap are joined."""
        found = [
            span for spelling in self._search.present_in(data) for span in _spans_of(spelling, data)
        ]
        present = [secret for secret in self._ordinary if secret in data]
        if present and _may_name_a_password(data):
            found += [
                (start, start + len(secret))
                for start in (before.end() for before in _BEFORE_A_PASSWORD.finditer(data))
                for secret in present
                if data.startswith(secret, start) and _ends_word(data, start + len(secret))
            ]
        joined: list[tuple[int, int]] = []
        for start, end in sorted(found):
            if joined and start < joined[-1][1]:
                joined[-1] = (joined[-1][0], max(end, joined[-1][1]))
            else:
                joined.append((start, end))
        return joined


class _Search:
    """Looks for many spellings at once, since a shell may have hundreds and a log is long.

    The data is cut into pieces of eight bytes. A long spelling covers a whole piece wherever it
    stands, so it is searched for only if one of its own pieces is among them.
    """

    def __init__(self, spellings: set[bytes]) -> None:
        long = {spelling for spelling in spellings if len(spelling) >= 2 * _PIECE_BYTES - 1}
        indexed = long if len(long) > _SEARCHES_MAX else set()
        self._others = spellings - indexed
        self._by_piece: dict[int, list[bytes]] = {}
        for spelling in indexed:
            for start in range(_PIECE_BYTES):
                piece = int.from_bytes(spelling[start : start + _PIECE_BYTES], sys.byteorder)
                self._by_piece.setdefault(piece, []).append(spelling)
        self._pieces = frozenset(self._by_piece)

    def present_in(self, data: bytes) -> list[bytes]:
        """Return the spellings that `data` contains."""
        possible = self._others
        if self._pieces:
            pieces = memoryview(data)[: len(data) - len(data) % _PIECE_BYTES].cast("Q")
            shared = self._pieces.intersection(pieces)
            possible = possible.union(*(self._by_piece[piece] for piece in shared))
        return [spelling for spelling in possible if spelling in data]


def _may_name_a_password(data: bytes) -> bool:
    lower = data.lower()
    return any(hint in lower for hint in _HINTS)


def _spans_of(spelling: bytes, data: bytes) -> Iterator[tuple[int, int]]:
    is_unmistakable = len(spelling) >= _UNMISTAKABLE_BYTES and not spelling.isdigit()
    start = -1
    while (start := data.find(spelling, start + 1)) >= 0:
        end = start + len(spelling)
        if is_unmistakable or (_begins_word(data, start) and _ends_word(data, end)):
            yield start, end


def _begins_word(data: bytes, at: int) -> bool:
    """A word may follow an escaped character, a colour, or an option as in ``mysql -pWORD``."""
    before = data[max(0, at - 3) : at]
    return not before[-1:].isalnum() or bool(re.search(rb"(?:\\[nrt]|%\w\w|\dm| -\w)$", before))


def _ends_word(data: bytes, at: int) -> bool:
    return not data[at : at + 1].isalnum()


def _spellings(secret: str) -> Iterator[bytes]:
    """Yield `secret` as it stands in URLs, JSON, Python, shells, SQL and base64."""
    raw = _encoded(secret)
    in_urls = [quote_plus(raw), *(quote(raw, safe) for safe in ("", "/", "!*'()", "$&+,;="))]
    in_urls += [re.sub(r"%\w\w", lambda code: code[0].lower(), encoded) for encoded in in_urls]
    in_json = [json.dumps(secret, ensure_ascii=is_ascii)[1:-1] for is_ascii in (True, False)]
    in_json += [
        in_json[0].replace("/", r"\/"),
        re.sub(r"[<>&]", lambda sign: rf"\u{ord(sign[0]):04x}", in_json[1]),  # as Go does
    ]
    quoted = [*_in_shells(secret), secret.replace("'", "''")]
    in_python = [repr(secret)[1:-1], repr(raw)[2:-1]]
    # A logger escapes its message again, which may have the secret in JSON or as Python shows it.
    twice = [
        escaped
        for once in (*in_json, *in_python)
        for escaped in (json.dumps(once)[1:-1], repr(once)[1:-1])
    ]
    yield from map(_encoded, [secret, *in_urls, *in_json, *quoted, *in_python, *twice])
    for shift in range(3):
        # The letters at both ends depend on the bytes around the secret too.
        first, last = (shift * 4 + 2) // 3, (shift + len(raw)) * 4 // 3
        if last - first >= _UNMISTAKABLE_BYTES:
            yield b64encode(bytes(shift) + raw)[first:last]


def _in_shells(secret: str) -> Iterator[str]:
    """Yield `secret` as ``set -x``, ``export -p`` and ``printf %q`` quote it."""
    yield secret.replace("'", "'\"'\"'")
    yield secret.replace("'", r"'\''")
    yield re.sub("'+", "'\"\\g<0>\"'", secret).removesuffix("'")  # as dash does
    yield re.sub(r'[$`"\\]', r"\\\g<0>", secret)
    yield re.sub(r"""[ !"$&'()*,;<>?[\\\]^`{|}]|^[#~]|(?<=[=:])~""", r"\\\g<0>", secret)
    # Bash writes $'...' if a character is not printable, which depends on its locale.
    escaped = secret.translate(_BASH_ESCAPES)
    yield escaped
    yield "".join(chr(byte) if 32 <= byte < 127 else f"\\{byte:03o}" for byte in _encoded(escaped))


def _encoded(secret: str) -> bytes:
    return secret.encode(errors="surrogateescape")
