"""Registers on a majority, without a leader. Each operation has two rounds of messages: it asks for
the newest version, and then stores one.
"""

import asyncio
import json
import os
import sys
from contextlib import suppress

ADDRESS, MISTAKE, *PEERS = sys.argv[1:]
PORT, ROUND_S = 7000, 0.3
NOTHING = [[0, ""], None]

stored, rounds = {}, {}
log = os.open("log", os.O_RDWR | os.O_CREAT | os.O_APPEND)


def store(key, entry):
    if entry[0] > stored.get(key, NOTHING)[0]:
        os.write(log, b"\n" + json.dumps([key, entry]).encode())
        stored[key] = entry
    return stored.get(key, NOTHING)


class Peers(asyncio.DatagramProtocol):
    """Carries out the rounds of this node, and answers those of the others."""

    def connection_made(self, transport):
        self.transport = transport

    def datagram_received(self, data, sender):
        name, key, entry = json.loads(data)
        if key is not None:
            self.transport.sendto(json.dumps([name, None, store(key, entry)]).encode(), sender)
        elif name in rounds and not rounds[name].done():
            rounds[name].set_result(entry)

    async def round(self, key, entry):
        """Store `entry` here and on one of the two peers; return the newest that these have."""
        name = os.urandom(8).hex()
        rounds[name] = asyncio.Future()
        store(key, entry)
        for peer in PEERS:
            self.transport.sendto(json.dumps([name, key, entry]).encode(), (peer, PORT))
        return store(key, await asyncio.wait_for(rounds[name], ROUND_S))

    async def answer(self, key, *value):
        try:
            entry = await self.round(key, NOTHING)
        except TimeoutError:
            return "failed"
        if value:
            entry = [[entry[0][0] + 1, ADDRESS], *value]
        try:
            await self.round(key, entry)
        except TimeoutError:
            return "failed" if MISTAKE == "a half-done write has failed" else "unknown"
        return entry[1]

    async def serve(self, reader, writer):
        with suppress(OSError):
            async for line in reader:
                writer.write(json.dumps(await self.answer(*json.loads(line))).encode() + b"\n")


async def main():
    stored.update(map(json.loads, os.read(log, 1 << 24).split(b"\n")[1:]))
    _, peers = await asyncio.get_running_loop().create_datagram_endpoint(Peers, (ADDRESS, PORT))
    await (await asyncio.start_server(peers.serve, ADDRESS, PORT)).serve_forever()


asyncio.run(main())
