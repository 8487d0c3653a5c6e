"""How `HttpClient` classifies what a scripted server on the loopback does."""

import socket
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from types import SimpleNamespace

import httpx
import pytest

from reprise import BadReply, Fail, HttpClient, Missing
from reprise.cluster.systems.http_client import UnknownOutcome

pytestmark = pytest.mark.slow

JSON = "Content-Type: application/json\r\n"
LINES = "Content-Type: application/x-ndjson\r\n"


def reply(status, body="", headers=""):
    return f"HTTP/1.1 {status} X\r\n{headers}Content-Length: {len(body)}\r\n\r\n{body}"


def client_of(server, life=None):
    return HttpClient(
        SimpleNamespace(address="127.0.0.1", port=server.getsockname()[1], _incarnation_token=life),
        timeout_s=5,
    )


def answer_once(server, text):
    with server.accept()[0] as connection:
        connection.recv(10_000)
        connection.sendall(text.encode())


@pytest.mark.parametrize(
    ("text", "outcome"),
    [
        (reply(200, "[1]", JSON), [1]),
        (reply(200, "fine"), "fine"),
        (reply(204), None),
        (reply(404), "absent"),
        ("HTTP/1.0 200 OK\r\n\r\n[1]", [1]),
        (reply(200, "1\n2\n", LINES), [1, 2]),
        (reply(200, "1\n", LINES), [1]),
        (reply(200, "", LINES), []),
        (reply(200, "{}\n{}\n", JSON), [{}, {}]),
        (reply(200, "[\n1\n]", JSON), [1]),
        (reply(200, "1\n{\n", LINES), BadReply),
        (reply(409), Fail),
        (reply(410), Missing),
        (reply(408), UnknownOutcome),
        (reply(503), UnknownOutcome),
        (reply(307, headers="Location: /again\r\n"), UnknownOutcome),
        ("", httpx.TransportError),
        (reply(200, "[1]", JSON)[:-1], httpx.TransportError),
        (f"HTTP/1.0 200 OK\r\n{JSON}\r\n[1", UnknownOutcome),
        ("HTTP/1.0 200 OK\r\n\r\n", UnknownOutcome),
        (reply(200, "[1", JSON), BadReply),
    ],
)
def test_each_reply_has_its_outcome_and_nothing_is_sent_again(text, outcome):
    """Only a refusal is a failure, and only a whole reply can be a wrong one."""
    with (
        socket.create_server(("127.0.0.1", 0)) as server,
        closing(client_of(server)) as client,
        ThreadPoolExecutor() as pool,
    ):
        server.settimeout(5)
        pool.submit(answer_once, server, text)
        if isinstance(outcome, type):
            with pytest.raises(outcome):
                client.get("/")
        else:
            assert client.get("/", answers={404: "absent"}) == outcome
        server.setblocking(False)
        with pytest.raises(BlockingIOError):
            server.accept()


def test_a_request_without_a_connection_has_failed():
    """The port is ours, and does not listen."""
    with socket.socket() as deaf:
        deaf.bind(("127.0.0.1", 0))
        with closing(client_of(deaf)) as client, pytest.raises(Fail, match="was not sent"):
            client.post("/", {})


@pytest.mark.parametrize(
    ("text", "lives", "is_known"),
    [
        ("HTTP/1.0 200 OK\r\n\r\n12", [1, 1], True),
        ("HTTP/1.0 200 OK\r\n\r\n12", [1, None], False),
        ("HTTP/1.0 200 OK\r\n\r\n", [1, 2], False),
        (reply(200, "12"), [1, None], True),
    ],
)
def test_a_reply_without_a_length_is_unknown_if_its_node_crashed(text, lives, is_known):
    """The node may have been about to send 123."""
    with (
        socket.create_server(("127.0.0.1", 0)) as server,
        closing(client_of(server, iter(lives).__next__)) as client,
        ThreadPoolExecutor() as pool,
    ):
        server.settimeout(5)
        pool.submit(answer_once, server, text)
        if is_known:
            assert client.post("/") == 12
        else:
            with pytest.raises(UnknownOutcome, match="the node ended"):
                client.post("/")


@pytest.mark.parametrize("count", [0, 1, 2])
def test_declared_lines_are_a_list_for_any_number_of_rows(count):
    """The server calls them JSON."""
    with (
        socket.create_server(("127.0.0.1", 0)) as server,
        closing(client_of(server)) as client,
        ThreadPoolExecutor() as pool,
    ):
        server.settimeout(5)
        pool.submit(answer_once, server, reply(200, "{}\n" * count, JSON))

        assert client.get("/", lines=True) == [{}] * count
