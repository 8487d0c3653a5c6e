"""Send the summary of a nightly run to an address that the plan names, as chats expect it.

Any part of the address may be a secret, so no message repeats it.
"""

from __future__ import annotations

import re
import ssl
import string
import urllib.error
import urllib.request
from base64 import b64encode
from http import HTTPStatus
from http.client import HTTPException, InvalidURL
from typing import Any
from urllib.parse import quote, unquote_to_bytes, urlsplit

import msgspec

TIMEOUT_S = 10.0

_DISCORD = re.compile(r"/api(/v\d+)?/webhooks/\d+/[^/]+(/slack)?/?")
_DISCORD_CHARACTERS_MAX = 2000
_TEAMS = re.compile(r".*/workflows/[^/]+/triggers/[^/]+/paths/invoke/?")
_BAD_ADDRESS = (
    "the address of the webhook, or of the proxy, is not valid; correct it, "
    "and write characters such as / and # in a password as %2F and %23"
)


def post_summary(address: str, summary: str) -> str:
    """Send ``{"text": summary}`` by POST. Return why it failed, or an empty string.

    ``user:password@`` becomes basic authentication. A redirect is a failure: it may lead to a login
    page, which answers 200 and posts nothing.
    """
    try:
        opener = urllib.request.build_opener(_NoRedirect)
        with opener.open(_request(address, summary), timeout=TIMEOUT_S):
            return ""
    except urllib.error.HTTPError as error:
        error.close()
        if HTTPStatus.MULTIPLE_CHOICES <= error.code < HTTPStatus.BAD_REQUEST:
            return f"it answered {error.code}, a redirect; write the final address into the plan"
        return f"it answered {error.code}"
    except (OSError, HTTPException, ValueError) as error:
        return _reason(error.reason if isinstance(error, urllib.error.URLError) else error)


class _NoRedirect(urllib.request.HTTPRedirectHandler):
    """urllib would repeat a POST as a GET without its body."""

    def redirect_request(self, *_: Any, **__: Any) -> None:
        return None


def _request(address: str, summary: str) -> urllib.request.Request:
    """Raise ValueError if `address` is not valid."""
    parts = urlsplit(address)
    login, _, host = parts.netloc.rpartition("@")
    if parts.scheme not in ("http", "https") or not parts.hostname or parts.port == 0:
        raise ValueError
    headers = {"Content-Type": "application/json", "User-Agent": "reprise"}
    if login:
        user, _, password = login.partition(":")
        pair = unquote_to_bytes(f"{user}:{password}")
        headers["Authorization"] = f"Basic {b64encode(pair).decode()}"
    path, query = (quote(part, safe=string.punctuation) for part in (parts.path, parts.query))
    return urllib.request.Request(  # noqa: S310 - http and https only
        parts._replace(netloc=host, path=path, query=query).geturl(),
        data=msgspec.json.encode(_message(parts.path, summary)),
        headers=headers,
        method="POST",
    )


def _message(path: str, summary: str) -> dict[str, Any]:
    """Return the body for the chat whose webhooks have such a `path`."""
    summary = _harmless(summary)
    if _DISCORD.fullmatch(path):
        if len(summary) > _DISCORD_CHARACTERS_MAX:
            more = f"\n(cut: the summary has {len(summary):,} characters)"
            summary = summary[: _DISCORD_CHARACTERS_MAX - len(more)] + more
        return {"text": summary, "content": summary, "allowed_mentions": {"parse": []}}
    if _TEAMS.fullmatch(path):
        lines = [line for line in summary.splitlines() if line.strip()]
        body = [
            {"type": "TextBlock", "text": one, "wrap": True, "spacing": "None"} for one in lines
        ]
        card = {"type": "AdaptiveCard", "version": "1.4", "body": body}
        attachment = {"contentType": "application/vnd.microsoft.card.adaptive", "content": card}
        return {"text": summary, "type": "message", "attachments": [attachment]}
    return {"text": summary}


def _harmless(text: str) -> str:
    """Return `text`, which quotes logs and plans, without anything that mentions or hides a link.

    Chats escape in different ways, or not at all. All begin mentions and links with ``<``, ``@`` or
    ``[text](``, so the first gets a character that looks alike, and the others an invisible space.
    """
    return re.sub(r"@|\](?=[(\[:])", "\\g<0>\u200b", text.replace("<", "\u2039"))


def _reason(error: object) -> str:
    """Return fixed words or those of the operating system: those of Python's errors quote the
    address.
    """
    if isinstance(error, TimeoutError):
        return f"it did not answer in {TIMEOUT_S:g} s"
    if isinstance(error, ssl.SSLCertVerificationError):
        return "its certificate is not trusted; name the file of its authority in SSL_CERT_FILE"
    if isinstance(error, OSError):
        return error.strerror or "the connection was refused or closed"
    if isinstance(error, HTTPException) and not isinstance(error, InvalidURL):
        return "its answer is not HTTP"
    return _BAD_ADDRESS
