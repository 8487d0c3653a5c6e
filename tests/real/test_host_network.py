"""Faults of a real network, measured between network namespaces: cuts, loss, delay, duplicates,
order and bandwidth.

Other links must not be affected, and everything must be undone, also after a ``kill -9``. The tests
send UDP packets between sockets in the namespaces, which are shared by the module and healed after
each test.
"""

from __future__ import annotations

import os
import select
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing
from itertools import pairwise, permutations
from pathlib import Path

import pytest
from namespace_lab import CLIENT, NamespaceLab, run

from reprise.cluster.worlds.errors import WorldFailed
from reprise.cluster.worlds.linux.programs import LocalRunner
from reprise.cluster.worlds.linux.repair_journal import ChangeLog, repair
from reprise.cluster.worlds.network.faults import HostNetwork, NodeInterface
from reprise.cluster.worlds.network.links_rates import has_netem, render_tree
from reprise.cluster.worlds.world import LinkFault
from reprise.harness.scenario import SECONDS_MAX

pytestmark = [pytest.mark.real, pytest.mark.slow]

MS = 1_000_000
ROOT = Path(__file__).parents[2]


@pytest.fixture(scope="module")
def lab(require: Callable[[str, str], str]) -> Iterator[NamespaceLab]:
    require("namespaces", "makes a network that can be broken")
    with NamespaceLab() as made:
        yield made


@pytest.fixture(scope="module")
def _network(lab: NamespaceLab, tmp_path_factory: pytest.TempPathFactory) -> Iterator[HostNetwork]:
    changes = ChangeLog(tmp_path_factory.mktemp("changes"), "run")
    made = HostNetwork(lab.places, label="test", namespace=lab.hub, changes=changes, seed=1)
    yield made
    made.close()
    changes.close()


@pytest.fixture
def network(_network: HostNetwork) -> Iterator[HostNetwork]:
    yield _network
    _network.heal()


def heard(lab: NamespaceLab) -> set[tuple[str, str]]:
    """The pairs of which the second hears the first."""
    pairs = permutations(lab.addresses, 2)
    return {(a, b) for a, b in pairs if lab.passes(a, b, packets=1, wait_s=0.05)}


def rules_of(lab: NamespaceLab) -> str:
    """Everything that could hold packets up in the lab."""
    text = ""
    for namespace in (lab.hub, *(place.namespace for place in lab.places.values())):
        tables = run("nsenter", f"--net={namespace}", "nft", "list", "tables")
        text += "".join(line for line in tables.splitlines() if "reprise" in line)
        for program in ("iptables-save", "ip6tables-save"):
            rules = run("nsenter", f"--net={namespace}", program)
            text += "".join(line for line in rules.splitlines() if line.startswith("-A"))
    for place in lab.places.values():
        text += run("nsenter", f"--net={place.namespace}", "tc", "qdisc", "show", "dev", "eth0")
    return text


def test_a_cut_drops_one_direction_and_counts(lab: NamespaceLab, network: HostNetwork) -> None:
    """Only the cut direction is silent, the packets it swallowed are counted, and healing brings it
    back.
    """
    everybody = set(permutations(lab.addresses, 2))
    before = network.drops().cut.get(("n1", "n2"), 0)
    network.cut([("n1", "n2")])

    assert everybody - heard(lab) == {("n1", "n2")}
    assert network.drops().cut["n1", "n2"] - before == 1
    network.heal()
    assert heard(lab) == everybody


def test_clients_are_cut_off_apart_from_nodes(lab: NamespaceLab, tmp_path: Path) -> None:
    """A node shut off from clients still talks to the other nodes."""
    changes = ChangeLog(tmp_path, "run")
    network = HostNetwork(lab.places, label="apart", namespace=lab.client, changes=changes, seed=1)
    with closing(network):
        network.cut_clients(["n3"])

        assert set(permutations(lab.addresses, 2)) - heard(lab) == {("n3", CLIENT), (CLIENT, "n3")}
        assert network.drops().shut["n3"] >= 2


def test_an_open_connection_outlives_a_cut(lab: NamespaceLab, network: HostNetwork) -> None:
    """TCP sends again what a cut swallowed: after healing the same connection goes on."""
    with (
        lab.socket("n2", socket.SOCK_STREAM) as listener,
        lab.socket("n1", socket.SOCK_STREAM) as caller,
    ):
        listener.listen()
        caller.connect(listener.getsockname())
        network.cut([("n1", "n2")])
        caller.sendall(b"hello")
        accepted, _ = listener.accept()
        accepted.settimeout(5.0)
        network.heal()

        assert accepted.recv(16) == b"hello"
        accepted.close()


def test_loss_is_the_share_that_was_asked_for(lab: NamespaceLab, network: HostNetwork) -> None:
    """A third of 1500 packets is lost, within five standard deviations, and each is counted."""
    before = network.drops().loss.get(("n1", "n2"), 0)
    network.degrade([("n1", "n2")], LinkFault(loss=1 / 3))
    came = lab.passes("n1", "n2", packets=1500)

    assert 500 - 5 * 18.3 < 1500 - came < 500 + 5 * 18.3
    assert network.drops().loss["n1", "n2"] - before == 1500 - came
    assert lab.passes("n2", "n1", packets=100) == 100


@pytest.mark.parametrize(
    ("fault", "packets"),
    [
        (LinkFault(loss=1.0), 0),
        (LinkFault(loss=1.0, delay_ns=MS), 0),
        (LinkFault(duplication=1.0), 6),
        (LinkFault(reordering=1.0), 3),
        (LinkFault(delay_ns=SECONDS_MAX * 1000 * MS, jitter_ns=SECONDS_MAX * 1000 * MS), 0),
        (LinkFault(bandwidth_bps=2**53), 3),
    ],
)
def test_the_largest_rates_work(
    lab: NamespaceLab, network: HostNetwork, fault: LinkFault, packets: int
) -> None:
    """They are the largest that a scenario may name."""
    network.degrade([("n1", "n2")], fault)

    assert len(lab.arrivals("n1", "n2", packets=3, wait_s=0.3, expected=packets)) == packets


def test_the_smallest_bandwidth_works(lab: NamespaceLab, network: HostNetwork) -> None:
    """It is less than the byte in which tc counts."""
    network.degrade([("n1", "n2")], LinkFault(bandwidth_bps=1))
    send_burst(lab, 50)

    assert lab.passes("n1", "n2") == 0


def test_delay_holds_each_packet_as_long(lab: NamespaceLab, network: HostNetwork) -> None:
    """No packet is early, most are on time, and the way back is as fast as ever.

    A busy machine can only add to the times, so the fastest of several bursts counts.
    """
    network.degrade([("n1", "n2")], LinkFault(delay_ns=400 * MS))

    def median_s(source: str, target: str, least_s: float) -> float:
        came = lab.arrivals(source, target, packets=40, wait_s=0.2, expected=40)
        times_s = sorted(seconds for _, seconds in came)
        assert len(times_s) == 40
        assert times_s[0] >= least_s
        return times_s[20]

    assert any(median_s("n1", "n2", 0.4) < 0.6 for _ in range(20))
    assert any(median_s("n2", "n1", 0) < 0.2 for _ in range(20))


def test_packets_are_lost_doubled_and_reordered(lab: NamespaceLab, network: HostNetwork) -> None:
    """Of 500 packets about a tenth is lost, a tenth comes twice, many overtake; the daemon counted
    the same. Of netem only the losses are counted.
    """
    network.swallowed()
    before = network.packets()
    fault = LinkFault(delay_ns=5 * MS, jitter_ns=20 * MS, loss=0.1, duplication=0.1)
    network.degrade([("n1", "n2")], fault)
    fewest = 500 - 85 + 20  # with the most losses and the fewest duplicates that pass below
    arrivals = lab.arrivals("n1", "n2", packets=500, wait_s=1.0, expected=fewest)
    came = [number for number, _ in arrivals]
    counts = network.packets()

    lost, doubled = 500 - len(set(came)), len(came) - len(set(came))
    counted = (counts.lost - before.lost, counts.doubled - before.doubled)
    assert counted == ((0, 0) if has_netem(LocalRunner()) else (lost, doubled))
    assert lost <= network.swallowed()["links"] <= lost + 20  # netem may lose a duplicate too
    assert 20 <= lost <= 85
    assert 20 <= doubled <= 85
    assert sum(first > second for first, second in pairwise(came)) > 50


def test_a_delay_loses_nothing_of_a_burst(lab: NamespaceLab, network: HostNetwork) -> None:
    """By default netem has room for only 1,000 packets."""
    network.degrade([("n1", "n2")], LinkFault(delay_ns=200_000 * MS))
    network.swallowed()
    send_burst(lab, 1500)

    assert network.swallowed()["links"] == 0


def test_what_a_full_queue_drops_is_counted(lab: NamespaceLab, network: HostNetwork) -> None:
    """So are the packets that it still holds at the healing."""
    network.degrade([("n1", "n2")], LinkFault(bandwidth_bps=1000))
    network.swallowed()
    send_burst(lab, 1500)
    overflow = network.swallowed()["links"]
    network.heal()

    assert 400 < overflow <= 500
    assert 950 < network.swallowed()["links"] <= 1000


def send_burst(lab: NamespaceLab, packets: int) -> None:
    """From n1 to n2, with many sockets: each blocks while too many of its packets are held."""
    with lab.socket("n2") as receiver:
        for _ in range(packets // 50):
            with lab.socket("n1") as sender:
                for _ in range(50):
                    sender.sendto(bytes(500), receiver.getsockname())


@pytest.mark.long("runs")
def test_packets_are_held_without_netem(
    lab: NamespaceLab, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The queue of a receiver follows it through a restart, and leaves no rule."""
    monkeypatch.setattr("reprise.cluster.worlds.network.faults.has_netem", lambda _run: False)
    with ExitStack() as undo:
        changes = ChangeLog(tmp_path, "run")
        network = HostNetwork(lab.places, label="each", namespace=lab.hub, changes=changes, seed=1)
        undo.callback(network.close)
        network.degrade([("n1", "n2")], LinkFault(delay_ns=100 * MS, duplication=1.0))
        came = lab.arrivals("n1", "n2", packets=3, wait_s=0.6)
        assert sorted(number for number, _ in came) == [0, 0, 1, 1, 2, 2]
        assert min(seconds for _, seconds in came) >= 0.1
        assert lab.passes("n2", "n1") == lab.passes("n1", "n3") == 3

        network.move("n2", NodeInterface(address=lab.addresses["n2"], namespace=""))
        network.move("n2", lab.places["n2"])
        assert lab.passes("n1", "n2", wait_s=0.6) == 6
        network.heal()
        assert lab.passes("n1", "n2") == 3

    assert network.packets().doubled == 6
    rules = run("nsenter", f"--net={lab.places['n2'].namespace}", "iptables-save")
    assert "REPRISE-each" not in rules


def test_bandwidth_is_held_down_for_one_peer(lab: NamespaceLab, network: HostNetwork) -> None:
    """400 kB over a link of 4 Mbit/s take 0.8 s; another peer gets them at once."""
    network.degrade([("n1", "n2")], LinkFault(bandwidth_bps=4_000_000))

    assert seconds_for(lab, "n1", "n2", 400_000) > 0.6
    # A busy machine can slow one transfer down, but no transfer is faster than its link.
    assert any(seconds_for(lab, "n1", "n2", 400_000) < 2.4 for _ in range(20))
    assert any(seconds_for(lab, "n1", "n3", 400_000) < 0.4 for _ in range(20))


@pytest.mark.parametrize("is_shaped", [False, True], ids=["first fault", "second fault"])
def test_a_failed_tc_leaves_no_queue_that_blocks_later_faults(
    lab: NamespaceLab, network: HostNetwork, monkeypatch: pytest.MonkeyPatch, is_shaped: bool
) -> None:
    """It has made the root of the tree when it refuses a line."""
    slow = LinkFault(bandwidth_bps=4_000_000)
    if is_shaped:
        network.degrade([("n1", "n3")], slow)
    with monkeypatch.context() as patch:
        patch.setattr(
            "reprise.cluster.worlds.network.links_rates.render_tree",
            lambda *given, **named: render_tree(*given, **named).replace("limit", "nonsense"),
        )
        with pytest.raises(WorldFailed, match="tc"):
            network.degrade([("n1", "n2")], slow)

    assert "htb" not in rules_of(lab)
    network.degrade([("n1", "n2")], slow)
    assert "htb" in rules_of(lab)


def seconds_for(lab: NamespaceLab, source: str, target: str, count: int) -> float:
    """How long so many bytes take over TCP."""
    with (
        lab.socket(target, socket.SOCK_STREAM) as listener,
        lab.socket(source, socket.SOCK_STREAM) as sender,
    ):
        listener.listen()
        sender.connect(listener.getsockname())
        accepted, _ = listener.accept()
        began = time.monotonic()
        thread = threading.Thread(target=sender.sendall, args=(bytes(count),))
        thread.start()
        with accepted:
            while count > 0:
                count -= len(accepted.recv(1 << 16))
        thread.join()
        return time.monotonic() - began


def test_nothing_is_left_behind(lab: NamespaceLab, tmp_path: Path) -> None:
    """Whatever was in force, `close` takes table, rules, daemon and queues away."""
    before = rules_of(lab)
    changes = ChangeLog(tmp_path, "run")
    network = HostNetwork(lab.places, label="left", namespace=lab.hub, changes=changes, seed=1)
    network.cut([("n1", "n2")])
    network.degrade([("n2", "n3")], LinkFault(delay_ns=MS, bandwidth_bps=1_000_000))
    assert rules_of(lab) != before
    network.close()
    network.close()
    changes.close()

    assert rules_of(lab) == before
    assert list(tmp_path.iterdir()) == []


KILLED = """
import os, signal, sys
from pathlib import Path
from reprise.cluster.worlds.network import faults
from reprise.cluster.worlds.network.faults import HostNetwork, NodeInterface
from reprise.cluster.worlds.linux.repair_journal import ChangeLog
from reprise.cluster.worlds.world import LinkFault
faults.has_netem = lambda run: False
directory, hub, *words = sys.argv[1:]
places = {}
for word in words:
    name, address, namespace = word.split(",")
    places[name] = NodeInterface(address=address, namespace=namespace)
changes = ChangeLog(Path(directory), "dead")
network = HostNetwork(places, label="dead", namespace=hub, changes=changes, seed=1)
network.cut([("n1", "n2")])
network.degrade([("n2", "n3")], LinkFault(delay_ns=3_600_000_000_000, bandwidth_bps=1_000_000))
os.kill(os.getpid(), signal.SIGKILL)
"""


def test_what_a_killed_harness_left_is_repaired(lab: NamespaceLab, tmp_path: Path) -> None:
    """After a kill -9 the daemon is gone and traffic flows past it; the next start undoes the rest,
    and says so.
    """
    before = rules_of(lab)
    words = [f"{name},{place.address},{place.namespace}" for name, place in lab.places.items()]
    killed = subprocess.run(
        [sys.executable, "-c", KILLED, str(tmp_path), lab.hub, *words],
        check=False,
        env={**os.environ, "PYTHONPATH": f"{ROOT}/src"},
    )
    assert killed.returncode == -9
    assert rules_of(lab) != before
    assert lab.passes("n1", "n2") == 0
    deadline = time.monotonic() + 30
    while not lab.passes("n2", "n3"):
        assert time.monotonic() < deadline, "the daemon outlived its harness"

    undone = repair(tmp_path)

    assert [line.partition(":")[0] for line in undone] == [
        "queue eth0",
        "ip6tables-chain REPRISE-dead",
        "iptables-chain REPRISE-dead",
        "nft-table inet reprise_dead",
    ]
    assert rules_of(lab) == before
    assert lab.passes("n1", "n2") == 3


def test_a_daemon_that_exited_is_reported_and_still_cleaned_up(
    lab: NamespaceLab, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Traffic flows past a dead daemon, so the fault did not happen: the world fails, and
    everything is undone all the same.
    """
    monkeypatch.setattr("reprise.cluster.worlds.network.faults.has_netem", lambda _run: False)
    before = rules_of(lab)
    changes = ChangeLog(tmp_path, "run")
    network = HostNetwork(lab.places, label="died", namespace=lab.hub, changes=changes, seed=1)
    network.cut([("n1", "n2")])
    network.degrade([("n2", "n3")], LinkFault(delay_ns=3600 * 1000 * MS, bandwidth_bps=1_000_000))
    daemon = network._queues._queues[lab.places["n3"].namespace]._daemon
    assert daemon is not None
    daemon.kill()
    daemon.wait()

    assert lab.passes("n2", "n3") == 3
    with pytest.raises(WorldFailed, match="daemon exited"):
        network.close()
    assert rules_of(lab) == before


def test_no_device_of_the_machine_is_ever_shaped(lab: NamespaceLab, tmp_path: Path) -> None:
    """A node that is down has no namespace: bandwidth waits until it comes back, and the machine's
    own device is left alone.
    """
    changes = ChangeLog(tmp_path, "run")
    places = {
        **lab.places,
        "n1": NodeInterface(address="10.77.0.10", namespace="/proc/self/ns/net"),
    }
    network = HostNetwork(places, label="own", namespace=lab.hub, changes=changes, seed=1)
    network.degrade([("n1", "n2")], LinkFault(bandwidth_bps=1_000_000))
    assert "7e57:" not in run("tc", "qdisc", "show")
    network.move("n1", lab.places["n1"])

    assert "htb 7e57:" in rules_of(lab)
    network.close()
    changes.close()


def test_a_shared_bridge_gets_no_rules(lab: NamespaceLab, tmp_path: Path, monkeypatch) -> None:
    """As in containers: every fault works, and nft and iptables run only in the nodes."""
    call, entered = LocalRunner.__call__, set()

    def noting(runner, words, text=""):
        if words[0].startswith(("nft", "iptables", "ip6tables")):
            entered.add(runner.namespace)
        assert "bridge" not in text
        return call(runner, words, text)

    monkeypatch.setattr(LocalRunner, "__call__", noting)
    monkeypatch.setattr("reprise.cluster.worlds.network.faults.has_netem", lambda _run: False)
    changes = ChangeLog(tmp_path, "run")
    network = HostNetwork(lab.places, label="shared", namespace="", changes=changes, seed=1)
    with closing(network):
        network.heal()
        assert not entered, "a run without faults of links needs no filter"
        network.cut([("n1", "n2")])
        network.cut_clients(["n1"])
        network.degrade([("n2", "n3")], LinkFault(delay_ns=3600 * 1000 * MS))
        silent = set(permutations(lab.addresses, 2)) - heard(lab)

    assert silent == {("n1", "n2"), (CLIENT, "n1"), ("n2", "n3")}
    assert entered == {place.namespace for place in lab.places.values()}


def test_a_shut_node_holds_back_its_replies(lab: NamespaceLab, tmp_path: Path) -> None:
    """Its clients need no table for that, and get the reply after the healing."""
    changes = ChangeLog(tmp_path, "run")
    network = HostNetwork(lab.places, label="shut", namespace="", changes=changes, seed=1)
    with (
        closing(network),
        lab.socket("n1", socket.SOCK_STREAM) as listener,
        lab.socket(CLIENT, socket.SOCK_STREAM) as client,
    ):
        listener.listen()
        client.connect(listener.getsockname())
        with listener.accept()[0] as server:
            network.cut_clients(["n1"])
            server.sendall(b"reply")
            assert network.drops().shut["n1"] > 0
            assert not select.select([client], [], [], 0)[0]
            network.heal()
            client.settimeout(30)

            assert client.recv(16) == b"reply"
