"""The client of NATS, with a server that goes away or refuses."""

import asyncio
import socket
from types import SimpleNamespace
from unittest.mock import AsyncMock

import pytest
from nats.errors import Error
from nats.js.errors import APIError

from reprise.cluster.systems.nats import NatsClient, first_answer


@pytest.mark.slow
@pytest.mark.parametrize("is_cancelled", [False, True])
def test_a_connection_that_is_given_up_during_the_greeting_is_closed(is_cancelled):
    """Otherwise a search would leave a socket open at some of its kills."""

    async def give_up(listener):
        loop, client = asyncio.get_running_loop(), NatsClient()
        node = SimpleNamespace(address="127.0.0.1", port=listener.getsockname()[1])
        connecting = asyncio.create_task(client.connect(node))
        accepted, _ = await loop.sock_accept(listener)
        with accepted:
            if is_cancelled:
                accepted.send(b"INFO {}\r\n")
                await loop.sock_recv(accepted, 1)
                connecting.cancel()
            else:
                accepted.shutdown(socket.SHUT_WR)
            with pytest.raises(asyncio.CancelledError if is_cancelled else Error):
                await connecting
            async with asyncio.timeout(10):  # the read ends only if the client has closed
                while await loop.sock_recv(accepted, 4096):
                    pass

    with socket.create_server(("127.0.0.1", 0)) as listener:
        listener.settimeout(0)
        asyncio.run(give_up(listener))


@pytest.mark.parametrize(
    ("error", "words"),
    [
        (APIError(description="no suitable peers"), "no suitable peers"),
        (TimeoutError, "did not answer"),
    ],
)
def test_a_setup_that_times_out_gives_the_last_error(error, words):
    """A bare timeout would not tell why the server refused."""
    client = NatsClient.__new__(NatsClient)
    client.stream = SimpleNamespace(add_stream=AsyncMock(side_effect=error))

    with pytest.raises(TimeoutError, match=words):
        asyncio.run(client.setup(3, 0))


@pytest.mark.slow
def test_a_refused_connection_fails_without_a_pause(monkeypatch):
    """Each start of a node would otherwise be noticed up to 2 s late."""
    pauses = AsyncMock()
    monkeypatch.setattr(asyncio, "sleep", pauses)
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        node = SimpleNamespace(address="127.0.0.1", port=closed.getsockname()[1])
        with pytest.raises(Error, match="no servers"):
            asyncio.run(NatsClient().connect(node))

    assert not any(call.args[0] for call in pauses.await_args_list)


@pytest.mark.parametrize("answered", [0, 2])
def test_a_request_is_repeated_until_any_is_answered(answered, monkeypatch):
    """The first may have been dropped, or be slow. None is left behind."""
    monkeypatch.setattr("reprise.cluster.systems.nats._AGAIN_S", 0)
    replies = []

    async def ask():
        replies.append(reply := asyncio.get_running_loop().create_future())
        if len(replies) == 3:
            replies[answered].set_exception(APIError(description="no suitable peers"))
        await reply

    with pytest.raises(APIError, match="no suitable peers"):
        asyncio.run(first_answer(ask))
    assert all(reply.done() for reply in replies)
