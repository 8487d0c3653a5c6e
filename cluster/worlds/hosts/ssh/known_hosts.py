"""Decides whether the key that a host shows is known, with the rules of OpenSSH.

See sshd(8), "SSH_KNOWN_HOSTS FILE FORMAT": lists of patterns, hashed names, and the markers
``@cert-authority`` and ``@revoked``. Pure.
"""

from __future__ import annotations

import hmac
import re
import struct
from base64 import b64decode, b64encode
from collections.abc import Iterable, Iterator
from typing import Literal

import msgspec

KeyVerdict = Literal["known", "unknown", "changed", "revoked"]

_Line = tuple[str, str, bytes]
"""Marker, hosts, and the key in the wire format of SSH."""


class KnownKeys(msgspec.Struct, frozen=True, kw_only=True):
    """What known_hosts files say of one host; keys are in the wire format of SSH."""

    name: str
    """The name that a certificate of the host must have."""
    keys: tuple[bytes, ...] = ()
    keys_without_port: tuple[bytes, ...] = ()
    """Keys of the same host at port 22: OpenSSH accepts them at other ports too."""
    authorities: tuple[bytes, ...] = ()
    revoked: tuple[bytes, ...] = ()

    def sort_algorithms(self, offered: Iterable[str]) -> tuple[str, ...]:
        """Sort signature algorithms: first those for which a key or an authority is known."""
        kinds = {_kind(key) for key in (*self.keys, *self.keys_without_port)}

        def rank(name: str) -> int:
            if "-cert-" in name:
                return 0 if self.authorities else 3
            return 1 if re.sub("^rsa-sha2-.*", "ssh-rsa", name) in kinds else 2

        return tuple(sorted(offered, key=rank))

    def judge(self, key: bytes, certificate: bytes, now_s: float) -> KeyVerdict:
        """Judge the key of a host, and the certificate in which it came (``b""``: in none)."""
        signer = _signer(certificate, self.name, now_s) if certificate else b""
        if {key, signer} & {*self.revoked}:
            return "revoked"
        if signer in self.authorities or key in (*self.keys, *self.keys_without_port):
            return "known"
        return "changed" if _kind(key) in map(_kind, self.keys) else "unknown"


def known_keys(text: str, host: str, port: int = 22, alias: str = "") -> KnownKeys:
    """Return what `text`, the lines of known_hosts files, says of a host.

    `alias` is the option ``HostKeyAlias``, a name that replaces host and port.
    """
    plain = (alias or host).lower()
    name = plain if alias or port == 22 else f"[{plain}]:{port}"
    lines = [*_lines(text)]

    def keys(marker: str, *names: str) -> tuple[bytes, ...]:
        return tuple(
            key
            for its_marker, hosts, key in lines
            if its_marker == marker and any(_matches(hosts, each) for each in names)
        )

    return KnownKeys(
        name=plain,
        keys=keys("", name),
        keys_without_port=keys("", plain) if name != plain else (),
        authorities=keys("@cert-authority", name, plain),
        revoked=keys("@revoked", name, plain),
    )


def _lines(text: str) -> Iterator[_Line]:
    """Yield the lines with a key; others are skipped, as by OpenSSH."""
    for line in text.splitlines():
        fields = line.split()
        marker = fields.pop(0) if fields and fields[0].startswith("@") else ""
        if len(fields) < 3 or fields[0].startswith("#"):
            continue
        try:
            key = b64decode(fields[2], validate=True)
            if fields[0].startswith("|1|"):
                b64decode(fields[0].split("|")[2])
            if _kind(key) == fields[1]:
                yield marker, fields[0], key
        except (ValueError, struct.error):
            continue


def _kind(key: bytes) -> str:
    """Return the type of a key, its first field."""
    (length,) = struct.unpack_from(">I", key)
    return key[4 : 4 + length].decode("ascii")


def _matches(hosts: str, name: str) -> bool:
    """Return whether the first field of a line means `name`."""
    if hosts.startswith("|1|"):
        salt, _, digest = hosts.removeprefix("|1|").partition("|")
        hashed = hmac.digest(b64decode(salt), name.encode(), "sha1")
        return b64encode(hashed).decode() == digest
    found = False
    for pattern in hosts.lower().split(","):
        text = re.escape(pattern.removeprefix("!")).replace(r"\*", ".*").replace(r"\?", ".")
        if re.fullmatch(text, name):
            if pattern.startswith("!"):
                return False
            found = True
    return found


def _signer(certificate: bytes, name: str, now_s: float) -> bytes:
    """Return the key that signed the certificate, or ``b""`` if it is not valid for host `name`."""
    from cryptography.exceptions import InvalidSignature  # noqa: PLC0415 - an extra
    from cryptography.hazmat.primitives import serialization  # noqa: PLC0415 - as above

    line = f"{_kind(certificate)} {b64encode(certificate).decode()}"
    try:
        found = serialization.load_ssh_public_identity(line.encode())
        if not isinstance(found, serialization.SSHCertificate):
            return b""
        found.verify_cert_signature()
    except (InvalidSignature, ValueError):
        return b""
    names = [principal.decode(errors="replace") for principal in found.valid_principals]
    if (
        found.type is not serialization.SSHCertificateType.HOST
        or not found.valid_after <= now_s < found.valid_before
        or found.critical_options
        or (names and not _matches(",".join(names), name))
    ):
        return b""
    public = found.signature_key().public_bytes(
        serialization.Encoding.OpenSSH, serialization.PublicFormat.OpenSSH
    )
    return b64decode(public.split()[1])
