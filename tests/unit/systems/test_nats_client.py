"""The client of NATS, with a server that goes away or refuses."""

import asyncio
import socket
from types import SimpleNamespace
from unittest.mock import AsyncMock

import pytest
from nats.errors import Error
from nats.js.errors import APIError

from reprise.cluster.systems.nats import NatsClient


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
