"""`Mask` finds secrets in text and bytes, however they are spelt, and puts stars there. Pure."""

from __future__ import annotations

import json
import re
from base64 import b64encode
from collections.abc import Iterable, Iterator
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
_BEFORE_A_PASSWORD = re.compile(
    rb"""(?:(?:(?i:pass(?:word|wd)?|pwd?|secret)|_TOKEN|_KEY|_AUTH)\\?["']? ?[=:] ?"""
    rb"""|(?i:password(?: is)?|requirepass|masterauth|-pass|-secret|-token| -a)["',]* +"""
    rb"""|://[^\s:/@]*:(?=[^\s/]+@)|AUTH(?:\r\n\$\d+\r\n\w+)?\r\n\$\d+\r\n)\\?["']?"""
)
_CONTEXT_BYTES = 128


class Secrets(NamedTuple):
    """What a run must not store."""

    passwords: tuple[str, ...] = ()
    values: tuple[str, ...] = ()
    """Other values from the user's surroundings, which may be secret."""

    def mask(self) -> Mask:
        """Return the mask of both."""
        return Mask([*self.passwords, *self.values])


def is_ordinary(secret: str) -> bool:
    """Return whether logs have this word anyway, as ``postgres`` or ``1``.

    Stars at each of its places would garble them, and would tell every reader the word.
    """
    return bool(_ORDINARY.fullmatch(secret))


class Mask:
    """An ordinary secret is masked only where a password is expected, any other everywhere."""

    def __init__(self, secrets: Iterable[str]) -> None:
        given = sorted({one for one in secrets if one.strip()})
        self._ordinary = [_encoded(one) for one in given if is_ordinary(one)]
        self._spellings = sorted(
            {spelling for one in given if not is_ordinary(one) for spelling in _spellings(one)}
        )
        self.reach_bytes = max(map(len, self._spellings), default=0) + _CONTEXT_BYTES
        """So many bytes on both sides of a place decide whether it is masked."""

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
        found = [span for spelling in self._spellings for span in _places(spelling, data)]
        if present := [one for one in self._ordinary if one in data]:
            found += [
                (start, start + len(one))
                for start in (before.end() for before in _BEFORE_A_PASSWORD.finditer(data))
                for one in present
                if data.startswith(one, start) and _ends_word(data, start + len(one))
            ]
        joined: list[tuple[int, int]] = []
        for start, end in sorted(found):
            if joined and start < joined[-1][1]:
                joined[-1] = (joined[-1][0], max(end, joined[-1][1]))
            else:
                joined.append((start, end))
        return joined


def _places(spelling: bytes, data: bytes) -> Iterator[tuple[int, int]]:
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
    in_urls += [re.sub(r"%\w\w", lambda code: code[0].lower(), one) for one in in_urls]
    in_json = [json.dumps(secret, ensure_ascii=is_ascii)[1:-1] for is_ascii in (True, False)]
    in_json += [
        in_json[0].replace("/", r"\/"),
        re.sub(r"[<>&]", lambda sign: rf"\u{ord(sign[0]):04x}", in_json[1]),  # as Go does
    ]
    quoted = [secret.replace("'", escaped) for escaped in ("'\"'\"'", r"'\''", "''")]
    in_python = [repr(secret)[1:-1], repr(raw)[2:-1]]
    yield from map(_encoded, [secret, *in_urls, *in_json, *quoted, *in_python])
    for shift in range(3):
        # The letters at both ends depend on the bytes around the secret too.
        first, last = (shift * 4 + 2) // 3, (shift + len(raw)) * 4 // 3
        if last - first >= _UNMISTAKABLE_BYTES:
            yield b64encode(bytes(shift) + raw)[first:last]


def _encoded(secret: str) -> bytes:
    return secret.encode(errors="surrogateescape")
