"""The commands that a file names decide what the client of the protocol ``redis`` can do."""

import asyncio
import json
from pathlib import Path

import pytest

from reprise import redis_client_with
from reprise.cluster.systems.compose.composed import composed
from reprise.cluster.systems.compose.reader import deployment_of
from reprise.cluster.systems.described import described
from reprise.cluster.systems.redis_client import ErrorReply
from reprise.cluster.systems.refused_commands import CommandRefused
from reprise.cluster.systems.system import Fail, Node
from reprise.commands.campaign.systems.known_client import known_methods
from reprise.workloads.on_systems import ON_SYSTEMS, can_run

NODE = Node("n1", number=1, address="", port=0, data=Path(), folder=Path(), runs=lambda _: None)


def system(commands, program="mine", protocol="redis"):
    text = f'[system]\ncommand = ["{program}"]\nprotocol = "{protocol}"\n'
    return described(f"{text}redis_commands = {json.dumps(commands)}", Path("db.toml"))()


def abilities(found):
    methods = known_methods(found)
    workloads = {name for name in ON_SYSTEMS if can_run(name, methods)} - {"register", "set"}
    return " ".join(sorted(workloads | methods & {"add", "cas", "delete", "rewrite_log"}))


def scripted(commands, reply):
    """Return a client whose server answers with `reply(*words)`."""

    class Scripted(redis_client_with(commands)):
        async def connect(self): ...

        async def ask(self, *words):
            if isinstance(answer := reply(*words), Exception):
                raise answer
            return answer

        async def ask_at_once(self, commands):
            return [await self.ask(*words) for words in commands][-1]

    return Scripted(NODE)


@pytest.mark.parametrize(
    ("commands", "program", "expected"),
    [
        ("", "mine", ""),
        ("get SET incrby DEL", "mine", "counter delete"),
        ("SADD SMEMBERS EVAL", "mine", "add cas"),
        ("RPUSH LRANGE", "mine", "add"),
        ("RPUSH LPOP", "mine", "queue"),
        ("RPUSH LRANGE MULTI EXEC WATCH", "mine", "add append cas"),
        ("", "redis-server", "add append cas counter queue rewrite_log"),
        ("INCRBY", "redis-server", "counter rewrite_log"),
    ],
)
def test_the_commands_decide_which_workloads_run(commands, program, expected):
    """Without any, the program decides."""
    assert abilities(system(commands.split(), program)) == expected


def test_a_compose_file_names_commands_too():
    """The key stands beside the protocol."""
    settings = {"protocol": "redis", "redis_commands": ["INCRBY"]}
    project = {"services": {"db": {"image": "box", "command": "serve", "x-reprise": settings}}}
    deployment = deployment_of(project, {"db": {"Id": "box", "Config": {}}})
    assert abilities(composed(deployment, Path("/app/compose.yaml"))()) == "counter"


@pytest.mark.parametrize(
    ("commands", "protocol", "says"),
    [
        (["RPUSH"], "redis", "'RPUSH' needs further commands; add LRANGE, or LPOP, or remove it"),
        (["MULTI", "EXEC"], "redis", "add RPUSH and LRANGE, or WATCH, or remove it"),
        (["INCR"], "redis", "no workload sends 'INCR'; remove it; allowed: .*INCRBY"),
        ("SADD", "redis", "allowed: a list of texts"),
        (["DEL"], "etcd", "needs the protocol redis"),
    ],
)
def test_a_wrong_list_is_refused_with_what_to_do(commands, protocol, says):
    """The message begins with the key, by which its line is found."""
    with pytest.raises(ValueError, match=f"^redis_commands: .*{says}"):
        system(commands, protocol=protocol)


@pytest.mark.parametrize("answer", [ErrorReply("ERR what?"), ConnectionResetError(), "PONG"])
def test_a_command_that_the_server_lacks_is_named(answer):
    """Small servers refuse in their own words, hang up, or give one answer to everything."""
    client = scripted(["DEL"], lambda name, *_: "OK" if name == "SET" else answer)
    with pytest.raises(CommandRefused, match=r"'DEL'.*remove it from this list"):
        asyncio.run(client.setup())


@pytest.mark.parametrize(
    "replies",
    [[Fail("READONLY")], ["OK", Fail("MOVED"), Fail("MOVED")], ["OK", Fail("TRYAGAIN"), "OK", 1]],
)
def test_a_node_that_does_not_lead_refuses_no_command(replies):
    """It is a replica, or has lost the lead for good or for a moment."""
    left = iter(replies)
    asyncio.run(scripted(["DEL"], lambda *_: next(left)).setup())
    assert not [*left]


@pytest.mark.parametrize(
    ("found", "outcome", "sent"),
    [(b"2", [], "WATCH GET MULTI EXEC"), (b"1", None, "WATCH GET MULTI SET EXEC")],
)
def test_a_watched_cas_fails_for_another_value_and_for_a_write_in_between(found, outcome, sent):
    """Either way the watch is ended."""
    names = []

    def reply(name, *_):
        names.append(name)
        return {"GET": found, "EXEC": outcome}.get(name, "OK")

    with pytest.raises(Fail):
        asyncio.run(scripted(["WATCH", "MULTI", "EXEC"], reply).cas("k", 1, 3))
    assert names == sent.split()
