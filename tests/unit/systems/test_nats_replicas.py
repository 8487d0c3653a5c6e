"""What NATS promises in which release, and how its client reads the copy of one server."""

import asyncio
from types import SimpleNamespace as Fields
from unittest.mock import AsyncMock, Mock

import pytest

from reprise.cluster.systems.nats import Nats, NatsClient
from reprise.cluster.weakness import known_as
from reprise.commands.campaign.systems.options import system_with_options
from reprise.harness.scenario import Scenario


def system_with(folder, releases, *, world="local", kind=Nats, **options):
    versions = {}
    for release in releases.split():
        (program := folder / release).write_text(f"#!/bin/sh\necho nats-server: v{release}\n")
        program.chmod(0o755)
        versions[release] = str(program)
    options |= {"versions": versions}
    scenario = Scenario(workload="set", system="nats", world=world, options=options)
    return system_with_options(kind, scenario)


@pytest.mark.parametrize(
    ("releases", "how", "exception"),
    [
        ("2.11.2", {}, ""),
        ("2.10.23", {"world": "sim"}, ""),
        ("2.10.7", {}, "before 2.10.23"),
        ("2.9.10", {}, "before 2.10"),
        ("2.9.10 2.11.2", {}, "before 2.10"),
        ("2.11.2", {"world": "docker"}, "before 2.10"),
        ("2.11.2", {"sync_interval": "2m"}, "promise with sync_interval=2m)"),
    ],
)
def test_it_loses_power_exactly_where_it_promises_to_survive_that(
    tmp_path, releases, how, exception
):
    """A container may have another release than this machine."""
    system = system_with(tmp_path, releases, **how)

    assert ("power" in system.faults) is ("exceeds" not in system.source) is (not exception)
    assert exception in system.source
    is_known = known_as("set: lost; after: a power loss", system.known_weaknesses)
    assert bool(is_known) is exception.startswith("before")


def test_a_subclass_keeps_the_faults_that_it_names(tmp_path):
    """Its release would survive more."""
    kind = type("Own", (Nats,), {"faults": ("kill",)})

    assert system_with(tmp_path, "2.11.2", kind=kind).faults == ("kill",)


def client_at(server, placements, copies):
    """Each new consumer gets to the next of `placements`, and has the subjects of that copy."""

    def consumer(place):
        if place is None:
            return TimeoutError
        config, cluster = Fields(deliver_subject=place), Fields(leader=place)
        return Fields(name=place, config=config, cluster=cluster, num_pending=len(copies[place]))

    def source(place):
        messages = [
            Fields(
                subject=f"elements.{subject}",
                headers={"Nats-Msg-Size": "1"},
                metadata=Fields(num_pending=len(copies[place]) - at, sequence=Fields(stream=at)),
            )
            for at, subject in enumerate(copies[place], 1)
        ]
        return AsyncMock(next_msg=AsyncMock(side_effect=messages))

    client = NatsClient.__new__(NatsClient)
    client._connection = Mock(_server_info={"server_name": server})
    client._connection.subscribe = AsyncMock(side_effect=source)
    client.stream = AsyncMock()
    client.stream.add_consumer.side_effect = [*map(consumer, placements)]
    client.stream.stream_info.return_value.cluster = Fields(
        leader="n1", replicas=[Fields(name="n2")]
    )
    return client


def test_the_state_of_a_server_is_its_own_copy_without_the_marks_of_reads():
    """Consumers at other servers are removed, and one at a server that is down is given up."""
    client = client_at("n2", ["n1", None, "n2"], {"n1": [7, "read", 8], "n2": [7, "read", 9]})

    state = asyncio.run(client.local_state())

    assert state == {"1": "elements.7, 1 bytes", "3": "elements.9, 1 bytes"}
    assert [call.args[1] for call in client.stream.delete_consumer.await_args_list] == ["n1", "n2"]


def test_a_server_without_a_copy_is_not_compared():
    """A stream has at most five."""
    assert asyncio.run(client_at("n6", [], {}).local_state()) is None
