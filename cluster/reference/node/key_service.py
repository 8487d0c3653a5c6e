"""A key service encrypts a node's key-encryption key, so that its file is useless by itself.

The node asks the service once, when it starts; afterwards it needs no service. `KeyService` is all
that a node knows of one. `VaultTransit` speaks the protocol of Vault's transit engine, as OpenBao
does. Each request carries the token, so it uses no proxy and follows only the redirect of a
standby.
"""

import json
import re
import ssl
from base64 import b64decode, b64encode
from collections.abc import Mapping
from contextlib import closing
from http.client import HTTPConnection, HTTPException, HTTPSConnection
from typing import Any, Final, Protocol
from urllib.parse import SplitResult, unquote_to_bytes, urljoin, urlsplit

from reprise.cluster.reference.encryption.aes_gcm import check_key
from reprise.cluster.reference.encryption.errors import KeyServiceFailed

ADDRESS: Final = "VAULT_ADDR"
TOKEN: Final = "VAULT_TOKEN"  # noqa: S105 - the name of a variable
_CERTIFICATES: Final = "VAULT_CACERT"
_NAMESPACE: Final = "VAULT_NAMESPACE"
_TIMEOUT_S: Final = 5.0
_ANSWER_BYTES_MAX: Final = 1 << 16
_DENIED: Final = 403
_OK: Final = 200
_REDIRECTS: Final = (301, 302, 303, 307, 308)
_STANDBY: Final = 307

_TOKEN_TEXT: Final = re.compile(r"[!-~]+")
_WRAPPED: Final = re.compile(
    r"(?P<key>[\w.-]+(?:/[\w.-]+)+) (?P<text>vault:v\d+:[\w+/=]+)\s*", re.ASCII
)
"""The content of a key file: mount and name of the service's key, and what it has encrypted."""


class KeyService(Protocol):
    """Encrypts and decrypts keys with a key that never leaves the service.

    Both methods raise KeyServiceFailed with a message of one line.
    """

    def wrap(self, key: bytes) -> str:
        """Return the encrypted key as text."""

    def unwrap(self, text: str) -> bytes:
        """Return the key that `wrap` encrypted."""


class VaultTransit:
    """The key `key` (such as ``transit/reprise``) of the service in the environment."""

    def __init__(self, key: str, environment: Mapping[str, str]) -> None:
        """Raise KeyServiceFailed if address or token are missing, or the token cannot be sent."""
        missing = [name for name in (ADDRESS, TOKEN) if not environment.get(name)]
        if missing:
            raise KeyServiceFailed(f"the key service needs {' and '.join(missing)}")
        if not _TOKEN_TEXT.fullmatch(environment[TOKEN]):  # http.client would print the token
            raise KeyServiceFailed(
                f"{TOKEN} has a space, a line end or another character that no token has; "
                "correct it"
            )
        self._mount, _, self._name = key.rpartition("/")
        self._url = environment[ADDRESS].strip()
        self._address = _shown(self._url)
        self._headers = {"X-Vault-Token": environment[TOKEN]}
        if environment.get(_NAMESPACE):
            self._headers["X-Vault-Namespace"] = environment[_NAMESPACE]
        self._certificates = environment.get(_CERTIFICATES)

    def wrap(self, key: bytes) -> str:
        return str(self._ask("encrypt", "plaintext", b64encode(key).decode(), "ciphertext"))

    def unwrap(self, text: str) -> bytes:
        answer = self._ask("decrypt", "ciphertext", text, "plaintext")
        try:
            return b64decode(answer, validate=True)
        except (ValueError, TypeError):
            raise KeyServiceFailed(f"{self._address} answered with no key") from None

    def _ask(self, method: str, given: str, value: str, wanted: str) -> Any:
        """Return the field `wanted` of the answer."""
        body = json.dumps({given: value})
        path = f"/v1/{self._mount}/{method}/{self._name}"
        status, content = self._send(path, body)
        if status == _DENIED:
            raise KeyServiceFailed(
                f"the key service {self._address} refuses the token in {TOKEN} for {path}"
            )
        try:
            answer = json.loads(content)
            if status == _OK:
                return answer["data"][wanted]
            reason = "; ".join(map(str, answer["errors"])) or "no reason given"
        except (ValueError, KeyError, TypeError):
            reason = f"no valid answer; correct {ADDRESS}"
        raise KeyServiceFailed(
            f"the key service {self._address} cannot {method} with {self._mount}/{self._name} "
            f"(status {status}): {' '.join(reason.split())}"
        )

    def _send(self, path: str, body: str) -> tuple[int, bytes]:
        """Return status and content of the answer, that of the active node if a standby
        names it.
        """
        first = _parsed(self._url)
        if first is None:
            raise KeyServiceFailed(
                f"the key service {self._address} cannot be reached: it is no http address; "
                f"correct {ADDRESS}"
            )
        first = first._replace(path=first.path.rstrip("/") + path, query="")
        status, location, content = self._post(first, body)
        target = _parsed(location, _shown(first.geturl()))
        if status == _STANDBY and target and _may_follow(first, target, path):
            status, location, content = self._post(target, body)
        if status in _REDIRECTS:
            raise KeyServiceFailed(
                f"the key service {self._address} redirects to {_shown(location)!r} (status "
                f"{status}), "
                f"where the token is not sent; if that is the active node, name it in {ADDRESS}"
            )
        return status, content

    def _post(self, url: SplitResult, body: str) -> tuple[int, str, bytes]:
        """Return status, location and content of the answer."""
        headers = dict(self._headers)
        if url.username:
            login = unquote_to_bytes(f"{url.username}:{url.password or ''}")
            headers["Authorization"] = f"Basic {b64encode(login).decode()}"
        address = _shown(f"{url.scheme}://{url.netloc}")
        try:
            with closing(self._connection(url)) as connection:
                connection.request("POST", url.path, body, headers)
                with closing(connection.getresponse()) as response:
                    content = response.read(_ANSWER_BYTES_MAX)
        except TimeoutError:
            raise KeyServiceFailed(
                f"the key service {address} did not answer in {_TIMEOUT_S:.0f} s; try again"
            ) from None
        except ssl.SSLCertVerificationError as error:
            raise KeyServiceFailed(
                f"the certificate of the key service {address} is not trusted: "
                f"{error.verify_message}; name the file of its authority in {_CERTIFICATES}"
            ) from None
        except (OSError, HTTPException, ValueError) as error:
            raise KeyServiceFailed(
                f"the key service {address} cannot be reached: {' '.join(str(error).split())}; "
                f"start it, or correct {ADDRESS}"
            ) from None
        return response.status, response.getheader("Location", ""), content

    def _connection(self, url: SplitResult) -> HTTPConnection:
        host = str(url.hostname)
        if url.scheme == "http":
            return HTTPConnection(host, url.port or 80, timeout=_TIMEOUT_S)
        try:
            context = ssl.create_default_context(cafile=self._certificates)
        except OSError as error:
            raise KeyServiceFailed(
                f"{_CERTIFICATES} names no file of certificates: {self._certificates} ({error})"
            ) from None
        return HTTPSConnection(host, url.port or 443, timeout=_TIMEOUT_S, context=context)


def _parsed(url: str, base: str = "") -> SplitResult | None:
    """Return the parts of an http or https address, which may be relative to `base`."""
    try:
        parts = urlsplit(urljoin(base, url))
        valid = url and parts.scheme in ("http", "https") and parts.hostname and parts.port != 0
    except ValueError:  # its text may quote a password
        return None
    return parts if valid else None


def _shown(url: str) -> str:
    """Return `url` without user, password and query."""
    return re.sub(r"^(\w+://)?.*@", r"\1", url, flags=re.DOTALL).partition("?")[0]


def _may_follow(first: SplitResult, target: SplitResult, path: str) -> bool:
    """Return whether the token may go to `target`: the same call, and to another host only
    by TLS.
    """
    if not target.path.endswith(path):
        return False
    if first.scheme == "https":
        return target.scheme == "https"
    return target.hostname == first.hostname


def wrap_text(key: bytes, name: str, environment: Mapping[str, str]) -> str:
    """Return the content of a key file whose key the service has encrypted with its key `name`.

    Raise KeyServiceFailed.
    """
    text = f"{name} {VaultTransit(name, environment).wrap(key)}"
    if not _WRAPPED.fullmatch(text):
        raise KeyServiceFailed(f"{name!r} is no key of a transit engine; write transit/NAME")
    return text


def unwrap_text(text: str, environment: Mapping[str, str]) -> bytes | None:
    """Return the key in the content of such a file; None for any other text.

    Raise KeyServiceFailed or BadKeySize.
    """
    found = _WRAPPED.fullmatch(text)
    if found is None:
        return None
    key = VaultTransit(found["key"], environment).unwrap(found["text"])
    check_key(key)
    return key
