"""Send the summary of a nightly run to the address of a webhook, as chats expect it.

Any part of the address may be a secret, so no message repeats it.
"""

from __future__ import annotations

import re
import ssl
from typing import Any

import httpx

TIMEOUT_S = 10.0

_DISCORD = re.compile(r"/api(/v\d+)?/webhooks/\d+/[^/]+(/slack)?/?")
_DISCORD_BYTES_MAX = 2000
_BYTES_MAX, _LINES_MAX = 4000, 100
"""Rocket.Chat refuses more than 5,000 characters, and its address looks like any other. Teams drops
a message above 28 kB, which has the text twice, and a block for each line.
"""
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
        url = httpx.URL(address)
        answer = httpx.post(
            url,
            json=_message(url.path, summary),
            headers={"User-Agent": "reprise"},
            timeout=TIMEOUT_S,
            verify=ssl.create_default_context(),  # a company's authority is in the machine's list
        )
    except (httpx.HTTPError, httpx.InvalidURL, ValueError) as error:
        return _reason(error)
    if httpx.codes.is_redirect(answer.status_code):
        return f"it answered {answer.status_code}, a redirect; give the final address"
    return "" if answer.is_success else f"it answered {answer.status_code}"


def _message(path: str, summary: str) -> dict[str, Any]:
    """Return the body for the chat whose webhooks have such a `path`."""
    is_discord = _DISCORD.fullmatch(path)
    summary = _cut(_harmless(summary), _DISCORD_BYTES_MAX if is_discord else _BYTES_MAX)
    if is_discord:
        return {"text": summary, "content": summary, "allowed_mentions": {"parse": []}}
    if _TEAMS.fullmatch(path):
        lines = [line for line in summary.splitlines() if line.strip()]
        body = [
            {"type": "TextBlock", "text": line, "wrap": True, "spacing": "None"} for line in lines
        ]
        card = {"type": "AdaptiveCard", "version": "1.4", "body": body}
        attachment = {"contentType": "application/vnd.microsoft.card.adaptive", "content": card}
        return {"text": summary, "type": "message", "attachments": [attachment]}
    return {"text": summary}


def _cut(summary: str, bytes_max: int) -> str:
    """Return the beginning of a long `summary`. However a chat counts, no text has more characters
    than bytes.
    """
    lines = summary.splitlines()
    if len(summary.encode()) <= bytes_max and len(lines) <= _LINES_MAX:
        return summary
    note = f"\n(cut: the summary has {len(summary):,} characters)"
    beginning = "\n".join(lines[:_LINES_MAX]).encode()[: bytes_max - len(note)]
    return beginning.decode(errors="ignore") + note


def _harmless(text: str) -> str:
    """Return `text`, which quotes logs and plans, without anything that mentions or hides a link.

    Chats escape in different ways, or not at all. All begin mentions and links with ``<``, ``@`` or
    ``[text](``, so the first gets a character that looks alike, and the others an invisible space.
    """
    return re.sub(r"@|\](?=[(\[:])", "\\g<0>\u200b", text.replace("<", "\u2039"))


def _reason(error: Exception) -> str:
    """Return fixed messages or those of the operating system: the others may quote the address."""
    match error:
        case httpx.TimeoutException():
            return f"it did not answer in {TIMEOUT_S:g} s"
        case httpx.NetworkError() if "CERTIFICATE_VERIFY_FAILED" in str(error):
            return "its certificate is not trusted; name the file of its authority in SSL_CERT_FILE"
        case httpx.NetworkError():
            return str(error).partition("] ")[2] or "the connection was refused or closed"
        case httpx.ProxyError():
            return "the proxy has refused the connection"
        case httpx.RemoteProtocolError():
            return "its answer is not HTTP"
    return _BAD_ADDRESS
