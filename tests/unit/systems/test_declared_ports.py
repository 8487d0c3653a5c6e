"""Which declared ports must answer after the faults, and what counts as an answer."""

from __future__ import annotations

import asyncio
from contextlib import closing
from types import SimpleNamespace

import pytest

from reprise.cluster.systems.compose.deployment import Container
from reprise.cluster.worlds.system import declared_ports
from reprise.cluster.worlds.system.node import NodeSlot
from reprise.cluster.worlds.system.port_history import PortAnswer, PortHistory
from reprise.harness.checkers.run.late_jobs import CLOSED_PORTS, ENDED_LATE, LateJobs

OK, ERROR = b"HTTP/1.0 200 OK\r\n\r\n", b"HTTP/1.0 502 Bad Gateway\r\n\r\n"


@pytest.mark.parametrize(
    ("looks", "demanded"),
    [
        pytest.param([(1, 0, {80, 81}), (1, 0, {80})], {80}, id="closed without a fault"),
        pytest.param([(1, 0, {81}), (1, 1, set()), (1, 1, {80})], {80}, id="goes on to another"),
        pytest.param([(1, 0, {81}), (2, 1, {81}), (2, 1, {80})], {80}, id="setup begins anew"),
        pytest.param([(1, 0, {80}), (2, 1, {81})], {80}, id="stuck in a recovery"),
        pytest.param([(1, 0, {80, 81}), (1, 1, {80})], {80, 81}, id="closed after a fault"),
        pytest.param([(1, 0, {80}), (2, 1, {80}), (2, 1, set())], {80}, id="back only briefly"),
        pytest.param([(1, 0, {80}), (1, 0, set()), (1, 0, {80})], {80}, id="opened again"),
        pytest.param([(1, 0, set()), (2, 1, {80})], {80}, id="killed before it listened"),
        pytest.param([(1, 0, {80}), (1, 0, set())], {80}, id="closed its last port"),
        pytest.param([(1, 0, {81}), (1, 0, set()), (2, 1, {80})], {80}, id="killed in between"),
    ],
)
def test_only_the_ports_of_a_setup_may_stay_closed(looks, demanded):
    """Each look has the number of the process, the faults so far, and the open ports."""
    assert history_of(looks).demanded.keys() == demanded


def history_of(looks):
    history = PortHistory()
    for process, faults, opened in looks:
        seen = {
            port: PortAnswer.ACCEPTS if port in opened else PortAnswer.CLOSED for port in (80, 81)
        }
        history.note(seen, process, faults)
    return history


@pytest.mark.parametrize(
    ("looks", "closed", "of_restarts"),
    [
        ([(1, 0, {80, 81}), (1, 0, {80})], [81], []),
        ([(1, 0, {80, 81}), (1, 0, {80}), (2, 1, {80, 81})], [81], []),
        ([(1, 0, {80, 81}), (1, 0, {80}), (1, 0, {80, 81})], [], []),
        ([(1, 0, {80}), (2, 1, {81}), (2, 1, {80})], [], [81]),
    ],
)
def test_a_closed_port_is_remembered_until_its_process_opens_it_again(looks, closed, of_restarts):
    """A restart must not cure it."""
    history = history_of(looks)

    assert (history.closed(), history.of_restarts()) == (closed, of_restarts)


@pytest.mark.parametrize("state", [{CLOSED_PORTS: [81]}, {ENDED_LATE: True}])
def test_one_run_in_which_a_server_may_have_given_up_keeps_a_search_from_passing(state):
    """It may give up only in rare seeds."""
    verdict = LateJobs().check(SimpleNamespace(final_state={"app": {"0": state}}))

    assert verdict.valid == "unknown"
    assert verdict.evidence[0]["blocks_pass"]


@pytest.mark.parametrize(
    ("before", "after", "reason"),
    [
        (OK, OK, ""),
        (ERROR, ERROR, ""),
        ("reads", "reads", ""),
        ("hangs", "hangs", ""),
        (OK, ERROR, "now answers `GET /` with a server error"),
        (OK, b"", "accepts connections, but no longer replies"),
        (OK, "reads", "accepts connections, but no longer replies"),
        ("reads", "hangs", "accepts connections, but no longer replies"),
    ],
)
def test_a_port_must_answer_as_well_as_it_did(monkeypatch, before, after, reason):
    """A server that only reads closes a connection when its client does."""
    for limit, server in (("_LEARN_S", before), ("_CHECK_S", after)):
        monkeypatch.setattr(declared_ports, limit, 30 if server in (OK, ERROR) else 0.3)
    does = [before]

    async def serve(reader, writer):
        with closing(writer):
            if does[-1] == "hangs":
                await asyncio.Event().wait()
            elif does[-1] == "reads":
                await reader.read()
            elif await reader.read(1000):
                writer.write(does[-1])

    async def why_silent():
        with closing(await asyncio.start_server(serve, "127.0.0.1")) as server:
            port = server.sockets[0].getsockname()[1]
            app = Container(image="app", image_id="", command=("app",), names=(), ports=(port,))
            node = SimpleNamespace(first_name="app", address="127.0.0.1", port=0)
            slot = NodeSlot(node, None, SimpleNamespace(killed_by=None), app)
            slot.running = True
            await declared_ports.PortWatch(slot, lambda: 0).look_once()
            does.append(after)
            return (await declared_ports.why_silent(slot)).removeprefix(f"its port {port} ")

    assert asyncio.run(why_silent()) == reason
