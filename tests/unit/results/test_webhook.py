"""The webhook of a night: "sent" only if it was, no secret in any message or file, and each chat's
format.
"""

from __future__ import annotations

import json
import re
import threading
import tomllib
from base64 import b64encode
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

import pytest

from reprise.commands.campaign.nightly.webhook import post_summary
from reprise.harness.records.night_folder import open_night


class Chat(BaseHTTPRequestHandler):
    """Keeps what is posted. ``/301`` redirects, ``/echo`` repeats the request line, any GET
    succeeds.
    """

    def do_POST(self):
        body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        if self.path.startswith("/echo"):
            self.wfile.write(self.raw_requestline)
        elif self.path[1:].isdigit():
            self.answer(int(self.path[1:]))
        else:
            self.server.posts.append((self.path, self.headers["Authorization"], body))
            self.answer(204)

    def do_GET(self):
        self.answer(200)

    def answer(self, status):
        self.send_response(status)
        self.send_header("Location", "/SECRET")
        self.end_headers()

    def log_message(self, *_):
        """Say nothing."""


@pytest.fixture
def chat(monkeypatch):
    """The server's host and port, and what it was sent."""
    monkeypatch.setenv("no_proxy", "*")
    with HTTPServer(("127.0.0.1", 0), Chat) as server:
        server.posts = []
        thread = threading.Thread(target=server.serve_forever, args=(0.01,))
        thread.start()
        yield f"127.0.0.1:{server.server_port}", server.posts
        server.shutdown()
        thread.join()


@pytest.mark.parametrize("status", [301, 302, 303, 307, 308])
def test_a_redirect_does_not_count_as_sent(chat, status):
    """The reason says what to do, and does not name the new address."""
    host, posts = chat
    reason = post_summary(f"http://{host}/{status}", "night")

    assert reason == f"it answered {status}, a redirect; give the final address"
    assert posts == []


@pytest.mark.parametrize(
    ("login", "sent"),
    [
        ("me:pw", "me:pw"),
        ("me:a%2Fb@c:ü", "me:a/b@c:ü"),
        ("me:[\u2100", "me:[\u2100"),
        ("token", "token:"),
    ],
)
def test_a_password_in_the_address_becomes_basic_authentication(chat, login, sent):
    """Path and query arrive too, also with letters outside ASCII."""
    host, posts = chat

    assert post_summary(f"http://{login}@{host}/hook/ü%20?key=a%3D&b", "night") == ""
    basic = f"Basic {b64encode(sent.encode()).decode()}"
    assert posts == [("/hook/%C3%BC%20?key=a%3D&b", basic, {"text": "night"})]


@pytest.mark.parametrize(
    "address",
    [
        "http://me:SECRET@{host}/500",
        "http://127.0.0.1:SECRET/x@{host}/hook",
        "http://127.0.0.1:SECRET#x@{host}/hook",
        "http://me:SECRET@[{host}/hook",
        "http://me:SECRET\x01@{host}/hook",
        "http://me:SECRET@/hook",
        "http://{host}/echo/SECRET",
        "https://me:SECRET@{host}/SECRET",
    ],
)
def test_no_reason_repeats_a_secret(chat, address):
    """Whatever is wrong with the address or the answer; each reason is one line."""
    reason = post_summary(address.format(host=chat[0]), "night")

    assert len(reason.splitlines()) == 1
    assert "secret" not in reason.lower()


def test_a_socks_proxy_in_the_environment_does_not_stop_the_summary(chat, monkeypatch):
    """The proxy is for other hosts, but httpx prepares for it before it looks at the address."""
    host, posts = chat
    monkeypatch.setenv("all_proxy", f"socks5://{host}")
    monkeypatch.setenv("no_proxy", "127.0.0.1")

    assert post_summary(f"http://{host}/hook", "night") == ""
    assert posts == [("/hook", None, {"text": "night"})]


@pytest.mark.parametrize("end", ["", "/slack"])
def test_discord_gets_at_most_2000_characters(chat, end):
    """In the field of either of its formats, with a note that the summary was cut."""
    host, posts = chat
    post_summary(f"http://{host}/api/webhooks/12/token{end}", "x" * 3000)
    [(_, _, body)] = posts

    assert body["content"] == body["text"]
    assert len(body["text"]) == 2000
    assert body["text"].endswith("x\n(cut: the summary has 3,000 characters)")


@pytest.mark.parametrize(
    "summary",
    ["x" * 9000, "a\n" * 3000, '"' * 9000, "\U0001f4a5" * 3000],
    ids=["long", "many-lines", "escapes", "wide"],
)
@pytest.mark.parametrize("path", ["/hooks/1/token", "/workflows/a/triggers/b/paths/invoke"])
def test_no_post_is_too_long_for_rocket_chat_or_teams(chat, path, summary):
    """The first counts the characters of JavaScript, and the second the bytes of the message."""
    host, posts = chat
    post_summary(f"http://{host}{path}", summary)
    [(_, _, body)] = posts

    assert len(body["text"].encode("utf-16-le")) // 2 <= 5000
    assert len(json.dumps(body, ensure_ascii=False).encode()) < 28_000
    assert body["text"].startswith(summary[:100])
    assert "(cut: " in body["text"]


@pytest.mark.parametrize(
    "path", ["/hooks/1", "/api/webhooks/12/token", "/workflows/a/triggers/b/paths/invoke"]
)
def test_the_log_of_a_node_mentions_nobody_and_hides_no_link(chat, path):
    """That holds for every field of every chat's format, and the words can still be read."""
    host, posts = chat
    markup = ["<!channel>", "@everyone", "<@U1>", "@here", "<users/all>", "<at>", "[page](/evil)"]
    post_summary(f"http://{host}{path}", f"panic: {' '.join(markup)}")
    sent = json.dumps(posts[0][2], ensure_ascii=False)

    assert [mark for mark in markup if mark in sent] == []
    assert "@everyone" in sent.replace("\u200b", "")


def test_a_workflow_of_teams_gets_an_adaptive_card(chat):
    """With a block for each line."""
    host, posts = chat
    post_summary(f"http://{host}/workflows/ab/triggers/manual/paths/invoke?sig=1", "one\ntwo")
    [attachment] = posts[0][2]["attachments"]

    assert attachment["contentType"] == "application/vnd.microsoft.card.adaptive"
    assert attachment["content"]["type"] == "AdaptiveCard"
    assert [block["text"] for block in attachment["content"]["body"]] == ["one", "two"]


@pytest.mark.parametrize(
    "line",
    [
        'webhook = "https://me:SECRET@chat.example"',
        "'webhook'='https://chat.example/SECRET' # SECRET",
        'webhook = """\nhttps://chat.example/SECRET"""',
        '# webhook = "https://chat.example/SECRET"',
    ],
)
def test_the_folder_of_a_night_does_not_keep_the_webhook(tmp_path, line):
    """Its copy of the plan is still TOML, and the night still continues."""
    plan = f'{line}\nname = "n"\n'
    night = open_night(tmp_path, "n", plan, 0, "first")

    assert "SECRET" not in night.plan.read_text()
    assert tomllib.loads(night.plan.read_text())["name"] == "n"
    assert open_night(tmp_path, "n", plan, 1, "second").path == night.path


def test_the_example_workflow_runs_on_node_24_and_allows_user_namespaces():
    """Version 6 of each of its actions is made for Node 24."""
    workflow = (Path(__file__).parents[3] / "examples" / "github-nightly.yml").read_text()

    assert min(map(int, re.findall(r"uses: \S+@v(\d+)", workflow))) >= 6
    assert "kernel.apparmor_restrict_unprivileged_userns=0" in workflow
