"""Faults of links reach the packets that do not go from one node's address to another's:
multicasts, broadcasts, and those with an address that a node has added.

Each test runs with the faults of this machine's worlds, and with those of hosts over SSH.
"""

from __future__ import annotations

import select
import socket
import struct
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, closing
from pathlib import Path
from typing import NamedTuple

import pytest
from namespace_lab import CLIENT, NamespaceLab

from reprise.cluster.worlds.errors import WorldFailed
from reprise.cluster.worlds.hosts.ssh.local_links import LocalLinks, own_equipment
from reprise.cluster.worlds.linux.programs import LocalRunner
from reprise.cluster.worlds.linux.repair_journal import ChangeLog
from reprise.cluster.worlds.network.faults import HostNetwork
from reprise.cluster.worlds.network.packet_queue import REPORTED_GAPS
from reprise.cluster.worlds.world import LinkFault

pytestmark = [pytest.mark.real, pytest.mark.slow]

Link = tuple[str, str]
MS = 1_000_000
PORT = 7001
MEMBERS = ("n1", "n2", "n3", CLIENT)
ADDED = {name: f"10.77.0.{100 + number}" for number, name in enumerate(MEMBERS)}
IPV6 = {name: f"fd00::{1 + number}" for number, name in enumerate(MEMBERS)}
OWN = {name: f"10.77.0.{10 + number}" for number, name in enumerate(MEMBERS)}
GROUP, GROUP_OF_IPV6 = "239.1.1.1", "ff05::7"


class Way(NamedTuple):
    """The address from which each member sends, and that at which it is reached."""

    sources: Mapping[str, str]
    targets: Mapping[str, str]


WAYS = {
    "multicast": Way(OWN, dict.fromkeys(MEMBERS, GROUP)),
    "multicast from an added address": Way(ADDED, dict.fromkeys(MEMBERS, GROUP)),
    "broadcast": Way(OWN, dict.fromkeys(MEMBERS, "10.77.0.255")),
    "to an added address": Way(OWN, ADDED),
    "from an added address": Way(ADDED, OWN),
    "between added addresses": Way(ADDED, ADDED),
    "IPv6": Way(IPV6, IPV6),
    "multicast of IPv6": Way(IPV6, dict.fromkeys(MEMBERS, GROUP_OF_IPV6)),
}


class Hosts:
    """Does what the agents of the world `ssh` do, each in the namespace of its node."""

    def __init__(self, lab: NamespaceLab, folder: Path) -> None:
        self._lab = lab
        self._links = {
            node: LocalLinks(node, "hosts", ChangeLog(folder, node), seed=1) for node in lab.places
        }
        self._equipment = {}
        for node in lab.places:
            with lab.inside(node):
                self._equipment[node] = own_equipment(OWN[node])
        self._cut: Sequence[Link] = ()
        self._faults: dict[Link, LinkFault] = {}

    def cut(self, links: Sequence[Link]) -> None:
        self._cut = links
        self._apply()

    def degrade(self, links: Sequence[Link], fault: LinkFault) -> None:
        self._faults |= dict.fromkeys(links, fault)
        self._apply()

    def heal(self) -> None:
        self._cut, self._faults = (), {}
        self._apply()

    def close(self) -> None:
        for node, links in self._links.items():
            with self._lab.inside(node):
                links.close()

    def _apply(self) -> None:
        addresses = {node: OWN[node] for node in self._links}
        for node, links in self._links.items():
            with self._lab.inside(node):
                assert not links.apply(addresses, self._cut, self._faults, self._equipment)


@pytest.fixture(scope="module")
def lab(require: Callable[[str, str], str]) -> Iterator[NamespaceLab]:
    require("namespaces", "makes a network that can be broken")
    with NamespaceLab() as made:
        for name in MEMBERS:
            made.add_address(name, f"{ADDED[name]}/24")
            made.add_address(name, f"{IPV6[name]}/64")
        yield made


def host_network(lab: NamespaceLab, folder: Path, label: str = "shared") -> HostNetwork:
    """Two networks that are open at once need two labels, which name their chains and queues."""
    changes = ChangeLog(folder, "run")
    return HostNetwork(lab.places, label=label, namespace=lab.client, changes=changes, seed=1)


@pytest.fixture(scope="module", params=[host_network, Hosts], ids=["here", "ssh"])
def _network(
    lab: NamespaceLab, tmp_path_factory: pytest.TempPathFactory, request: pytest.FixtureRequest
) -> Iterator[HostNetwork | Hosts]:
    with closing(request.param(lab, tmp_path_factory.mktemp("changes"))) as made:
        yield made


@pytest.fixture
def network(_network: HostNetwork | Hosts) -> Iterator[HostNetwork | Hosts]:
    yield _network
    _network.heal()


def open_socket(lab: NamespaceLab, name: str, family: socket.AddressFamily) -> socket.socket:
    """Return a socket that sends to groups and to all."""
    with lab.inside(name):
        made, device = socket.socket(family, socket.SOCK_DGRAM), socket.if_nametoindex("eth0")
    if family == socket.AF_INET:
        made.setsockopt(socket.SOL_SOCKET, socket.SO_BROADCAST, 1)
        membership = struct.pack("4s4xi", socket.inet_aton(GROUP), device)
        made.setsockopt(socket.IPPROTO_IP, socket.IP_ADD_MEMBERSHIP, membership)
    else:
        made.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 1)
        membership = struct.pack("16si", socket.inet_pton(family, GROUP_OF_IPV6), device)
        made.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_JOIN_GROUP, membership)
    return made


def send(lab: NamespaceLab, sender: str, way: str) -> None:
    """Send one packet for all other members."""
    sources, targets = WAYS[way]
    family = socket.AF_INET6 if sources is IPV6 else socket.AF_INET
    with open_socket(lab, sender, family) as sending:
        sending.bind((sources[sender], 0))
        for target in {targets[name] for name in MEMBERS if name != sender}:
            sending.sendto(f"{sender}/{way}".encode(), (target, PORT))


def arrivals(lab: NamespaceLab, expected: int) -> dict[tuple[str, str, str], list[float]]:
    """Let each member send in each way. Return for each sender, receiver and way the seconds after
    which packets came, once the `expected` number has come and no further one follows.
    """
    came: dict[tuple[str, str, str], list[float]] = {
        (a, b, way): [] for a in MEMBERS for b in MEMBERS for way in WAYS if a != b
    }
    with ExitStack() as sockets:
        receivers = {
            sockets.enter_context(open_socket(lab, name, family)): name
            for name in MEMBERS
            for family in (socket.AF_INET, socket.AF_INET6)
        }
        for receiver in receivers:
            receiver.bind(("", PORT))
        began = time.monotonic()
        for sender in MEMBERS:
            for way in WAYS:
                send(lab, sender, way)
        while ready := select.select([*receivers], [], [], 10 if expected > 0 else 0.15)[0]:
            for receiver in ready:
                sender, way = receiver.recv(100).decode().split("/")
                if sender != receivers[receiver]:
                    came[sender, receivers[receiver], way].append(time.monotonic() - began)
                    expected -= 1
    return came


def copies_are(lab: NamespaceLab, unusual: Mapping[Link, int]) -> dict[Link, list[float]]:
    """Assert that each packet comes once, or as often as its link has it; return their times."""
    expected = {
        (a, b, way): unusual.get((a, b), 1)
        for a in MEMBERS
        for b in MEMBERS
        for way in WAYS
        if a != b
    }
    came = arrivals(lab, sum(expected.values()))
    assert {key: len(times) for key, times in came.items()} == expected
    return {(a, b): [s for way in WAYS for s in came[a, b, way]] for a, b, _ in came}


def test_a_cut_drops_all_packets_of_its_link_and_no_others(
    lab: NamespaceLab, network: HostNetwork
) -> None:
    """The way back stays open, and so do those to the third node and to the client."""
    network.cut([("n1", "n2")])
    copies_are(lab, {("n1", "n2"): 0})
    network.heal()
    copies_are(lab, {})


@pytest.mark.parametrize(
    ("fault", "copies"),
    [
        (LinkFault(loss=1.0), 0),
        (LinkFault(loss=1.0, delay_ns=MS), 0),
        (LinkFault(duplication=1.0), 2),
    ],
    ids=["loss", "loss with a delay", "duplication"],
)
def test_a_bad_link_loses_and_duplicates_all_its_packets(
    lab: NamespaceLab, network: HostNetwork, fault: LinkFault, copies: int
) -> None:
    """The other receivers of a multicast get it once."""
    network.degrade([("n1", "n2")], fault)

    copies_are(lab, {("n1", "n2"): copies})


def test_a_bad_link_delays_all_its_packets(lab: NamespaceLab, network: HostNetwork) -> None:
    """The other receivers of a multicast have it before."""
    copies_are(lab, {})  # the nodes find each other
    network.degrade([("n1", "n2")], LinkFault(delay_ns=700 * MS))
    times = copies_are(lab, {})

    assert min(times["n1", "n2"]) >= 0.7
    assert max(times["n1", "n3"]) < max(times["n1", "n2"])


def test_a_narrow_link_slows_its_multicasts_down(lab: NamespaceLab, network: HostNetwork) -> None:
    """Seven packets of together more than 350 bytes take half a second at 5,600 bit/s."""
    network.degrade([("n1", "n2")], LinkFault(bandwidth_bps=5600))

    assert max(copies_are(lab, {})["n1", "n2"]) >= 0.5


def test_no_duplicate_passes_a_cut(lab: NamespaceLab, network: HostNetwork) -> None:
    """It is made behind the place at which other packets are dropped."""
    network.degrade([("n1", "n2")], LinkFault(duplication=1.0))
    network.cut([("n1", "n2")])

    copies_are(lab, {("n1", "n2"): 0})


def test_clients_are_cut_off_at_all_addresses(lab: NamespaceLab, tmp_path: Path) -> None:
    """A node that sends from an added address is not taken for a client."""
    with closing(host_network(lab, tmp_path, "own")) as network:
        network.cut_clients(["n1"])

        copies_are(lab, {("n1", CLIENT): 0, (CLIENT, "n1"): 0})


@pytest.mark.long("runs")
@pytest.mark.parametrize("lacking", ["iptables-save", "--mac-source"])
def test_a_host_that_cannot_queue_packets_says_which_it_misses(
    lacking: str,
    lab: NamespaceLab,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
) -> None:
    """The packets between the nodes' own addresses are still slowed down."""
    call = LocalRunner.__call__

    def without_iptables(runner: LocalRunner, words: Sequence[str], text: str = "") -> str:
        if lacking in f"{words[0]} {text}":
            raise WorldFailed("iptables is missing")
        return call(runner, words, text)

    monkeypatch.setattr(LocalRunner, "__call__", without_iptables)
    REPORTED_GAPS.clear()
    with closing(host_network(lab, tmp_path, "own")) as network:
        network.degrade([("n1", "n2"), ("n2", "n1")], LinkFault(bandwidth_bps=5600))
        assert "htb" in LocalRunner(lab.places["n1"].namespace)(["tc", "qdisc", "show"])

    [line] = capsys.readouterr().err.splitlines()
    assert "multicasts" in line
    assert line.endswith("iptables is missing")
    assert [f"reprise: {gap}" for gap in REPORTED_GAPS] == [line]
    REPORTED_GAPS.clear()
