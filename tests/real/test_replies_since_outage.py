"""The network tells whether a node has got bytes from another since an outage."""

import pytest
from hosts_lab import logged, on_hosts
from simulator_lab import python, start

pytestmark = [pytest.mark.slow, pytest.mark.real]

SERVER = """
import socket
server = socket.create_server(("", 7000))
print("listens")
while True:
    server.accept()[0].send(b"!")
"""
CLIENT = "import socket, sys; socket.create_connection((sys.argv[1], 7000)).recv(1)"


async def touches(hosts):
    server, client, network = hosts.hosts["n1"], hosts.hosts["n2"], hosts.network

    async def after_a_request():
        await start(client, hosts.command(python(CLIENT, server.address), ""))
        await client.wait(20)
        return network.has_lost_touch("n2", "n1")

    await start(server, hosts.command(python(SERVER), ""))
    await logged(server, "listens")
    network.watch_replies("n1")
    unused, answered = network.has_lost_touch("n2", "n1"), await after_a_request()
    await server.kill()
    network.watch_replies("n1")
    return {"unused": unused, "answered": answered, "reset": await after_a_request()}


@pytest.mark.long("variants", gate=["sim"])
@pytest.mark.parametrize("world", ["sim", "local", "docker"])
def test_only_a_client_that_gets_no_more_bytes_has_lost_touch(world, tmp_path, require):
    """A reset is no reply, and a node that has never asked is no client."""
    seen = on_hosts(world, tmp_path, require, touches)

    assert seen == {"unused": False, "answered": False, "reset": True}
