"""`HttpClient`: JSON over HTTP, with the outcomes that a history needs."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from functools import cache
from typing import TYPE_CHECKING, Any, Final

from cluster.systems.missing_library import with_remedy
from cluster.systems.replies import decoding
from cluster.systems.system import Fail, Node

if TYPE_CHECKING:
    import ssl

    import httpx

_BODY_SHOWN: Final = 200
_TIMEOUTS: Final = (408, 499)
"""Proxies also send these for a request that they have passed on."""


class UnknownOutcome(Exception):
    """The status of a reply does not tell whether the request took effect."""


class HttpClient:
    """A connection to one node, which sends each request once and follows no redirect.

    A request that was not sent, or whose status is among `refusals`, raises `Fail`. After any other
    error, the outcome is unknown. Keep it in an attribute of your client, or derive from it.
    """

    refusals: Collection[int] = frozenset(range(400, 500)).difference(_TIMEOUTS)
    """The statuses with which the application says that a request had no effect."""

    def __init__(
        self,
        node: Node,
        *,
        port: int | None = None,
        headers: Mapping[str, str] | None = None,
        timeout_s: float = 60.0,
    ) -> None:
        """The system's timeouts end an operation; `timeout_s` frees the thread that still waits."""
        with with_remedy():
            import httpx  # noqa: PLC0415 - an extra, and slow to import

        self._not_sent = (httpx.ConnectError, httpx.ConnectTimeout)
        self._http = httpx.Client(
            base_url=httpx.URL(scheme="http", host=node.address, port=port or node.port),
            headers=headers,
            timeout=timeout_s,
            trust_env=False,  # a proxy might repeat requests, and cannot reach the nodes
            verify=_without_certificates(),
        )

    def get(self, path: str, **options: Any) -> Any:
        """Send a GET; see `request`."""
        return self.request("GET", path, **options)

    def post(self, path: str, json: Any = None, **options: Any) -> Any:
        """Send a POST; see `request`."""
        return self.request("POST", path, json, **options)

    def request(
        self,
        method: str,
        path: str,
        json: Any = None,
        *,
        params: Mapping[str, Any] | None = None,
        headers: Mapping[str, str] | None = None,
        answers: Mapping[int, Any] | None = None,
    ) -> Any:
        """Send a request, and return the reply's JSON; None if it is empty, else its text.

        `answers` has results for statuses that are no errors here, such as ``{404: None}``.
        """
        try:
            reply = self._http.request(method, path, json=json, params=params, headers=headers)
        except self._not_sent as error:
            raise Fail(f"{method} {path} was not sent: {error}") from error
        if answers and reply.status_code in answers:
            return answers[reply.status_code]
        if reply.is_success:
            return _decoded(reply)
        words = f"{method} {path}: {reply.status_code} {reply.text[:_BODY_SHOWN]}"
        raise Fail(words) if reply.status_code in self.refusals else UnknownOutcome(words)

    def close(self) -> None:
        """Close the connection."""
        self._http.close()


def _decoded(reply: httpx.Response) -> Any:
    """Return the body of a success."""
    headers = reply.headers
    is_json = "json" in headers.get("content-type", "")
    # Without these, the end of the connection ends the body, and a crash may have cut it short.
    is_whole = "content-length" in headers or "transfer-encoding" in headers
    if not reply.content:
        expects_body = is_json or reply.request.method == "GET"
        if is_whole or reply.status_code == 204 or not expects_body:
            return None
    elif is_whole and is_json:
        with decoding(reply.content):
            return reply.json()
    try:
        return reply.json()
    except ValueError:
        if is_whole:
            return reply.text
    raise UnknownOutcome(f"the reply has no length, and is no JSON: {reply.text[:_BODY_SHOWN]!r}")


@cache
def _without_certificates() -> ssl.SSLContext:
    """Return a context that trusts nobody. httpx would load all certificates for each client."""
    import ssl  # noqa: PLC0415 - slow to import

    return ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
