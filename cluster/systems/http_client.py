"""`HttpClient` helps users to write the client of a system that speaks JSON over HTTP.

It never retries, and it separates definite failures from unknown outcomes, as a history needs.
"""

from __future__ import annotations

import re
import time
from collections.abc import Collection, Mapping
from contextlib import suppress
from functools import cache
from json import loads
from typing import TYPE_CHECKING, Any, Final

from reprise.cluster.masking.active_masks import cut_to
from reprise.cluster.systems.replies import decoding
from reprise.cluster.systems.system import Fail, Missing, Node

if TYPE_CHECKING:
    import ssl

    import httpx

_BODY_SHOWN: Final = 200
_TIMEOUTS: Final = (408, 499)
"""Proxies also send these for a request that they have passed on."""
_OF_LINES: Final = re.compile(r"ndjson|ldjson|jsonl|json-?lines|json-seq|stream\+json")
"""The content types that have one document in each line."""
_NOTICED_S: Final = 0.05
"""A client may see that a node has ended before the run does."""


class UnknownOutcome(Exception):
    """The status of a reply does not tell whether the request took effect."""


class HttpClient:
    """A connection to one node, which sends each request once and follows no redirect.

    A request that was not sent, or whose status is among `refusals`, raises `Fail`. After any other
    error, the outcome is unknown. Keep it in an attribute of your client, or derive from it.
    """

    refusals: Collection[int] = frozenset(range(400, 500)).difference(_TIMEOUTS)
    """The statuses with which the application says that a request had no effect."""
    missing: Collection[int] = (404, 410)
    """Those of them with which it says that it lacks what was asked for. They raise `Missing`."""

    def __init__(
        self,
        node: Node,
        *,
        port: int | None = None,
        headers: Mapping[str, str] | None = None,
        timeout_s: float = 60.0,
    ) -> None:
        """The system's timeouts end an operation; `timeout_s` frees the thread that still waits."""
        import httpx  # noqa: PLC0415 - slow to import

        self._incarnation_of_node = getattr(node, "_incarnation_token", None)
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
        lines: bool = False,
    ) -> Any:
        """Send a request, and return the reply's JSON; None if it is empty, else its text.

        `answers` has results for statuses that are no errors here, such as ``{404: None}``.
        With `lines`, the body is JSON Lines whatever its content type, so one row is a list too.
        A complete 2xx reply that claims to be JSON, and is not, is a finding.
        """
        incarnation = self._incarnation_of_node() if self._incarnation_of_node else None
        try:
            reply = self._http.request(method, path, json=json, params=params, headers=headers)
        except self._not_sent as error:
            raise Fail(f"{method} {path} was not sent: {error}") from error
        if answers and reply.status_code in answers:
            return answers[reply.status_code]
        if reply.is_success:
            return self._result_of(
                reply, incarnation, _rows(reply) if lines else _json_lines(reply)
            )
        message = f"{method} {path}: {reply.status_code} {cut_to(reply.text, _BODY_SHOWN)}"
        if reply.status_code not in self.refusals:
            raise UnknownOutcome(message)
        raise Missing(message) if reply.status_code in self.missing else Fail(message)

    def _result_of(
        self, reply: httpx.Response, incarnation: object, lines: list[Any] | None
    ) -> Any:
        """Return the body of a success whose request began in this `incarnation` of the node."""
        result = _decoded(reply) if lines is None else lines
        if self._incarnation_of_node and not _has_length(reply) and reply.status_code != 204:
            if lines is not None or type(result) in (int, float):  # a part looks like the whole
                time.sleep(_NOTICED_S)
            if incarnation is None or self._incarnation_of_node() != incarnation:
                raise UnknownOutcome("the reply has no length, and the node ended meanwhile")
        return result

    def close(self) -> None:
        """Close the connection."""
        self._http.close()


def _has_length(reply: httpx.Response) -> bool:
    """Without one, the end of the connection ends the body, and a crash may have cut it short."""
    return "content-length" in reply.headers or "transfer-encoding" in reply.headers


def _lines(reply: httpx.Response) -> list[bytes]:
    return [line for line in reply.content.replace(b"\x1e", b"").splitlines() if line.strip()]


def _rows(reply: httpx.Response) -> list[Any]:
    """Return the documents of a body that must be JSON Lines."""
    if _has_length(reply):
        with decoding(reply.content):
            return [*map(loads, _lines(reply))]
    try:
        return [*map(loads, _lines(reply))]
    except ValueError as error:
        raise UnknownOutcome("the reply has no length, and one of its lines is no JSON") from error


def _json_lines(reply: httpx.Response) -> list[Any] | None:
    """Return the documents of a body in JSON Lines, which some servers call JSON; else None."""
    content_type = reply.headers.get("content-type", "").lower()
    lines = _lines(reply)
    if _OF_LINES.search(content_type) or ("json" in content_type and len(lines) > 1):
        with suppress(ValueError):
            return [*map(loads, lines)]
    return None


def _decoded(reply: httpx.Response) -> Any:
    """Return the body of a success as one document."""
    headers = reply.headers
    is_json = "json" in headers.get("content-type", "")
    is_whole = _has_length(reply)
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
    body = cut_to(reply.text, _BODY_SHOWN)
    raise UnknownOutcome(f"the reply has no length, and is no JSON: {body!r}")


@cache
def _without_certificates() -> ssl.SSLContext:
    """Return a context that trusts nobody. httpx would load all certificates for each client."""
    import ssl  # noqa: PLC0415 - slow to import

    return ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
