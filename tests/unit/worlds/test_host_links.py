"""The nft rules for links, and reading their counters back. `tests/real/test_host_network.py` tests
them in the kernel.
"""

from __future__ import annotations

import json

import pytest

from reprise.cluster.worlds.linux.programs import LocalRunner, missing_programs, search_path
from reprise.cluster.worlds.network.link_plan import Equipment, LinkPlan
from reprise.cluster.worlds.network.links import Drops, Matrix, read_drops, render, render_removal
from reprise.cluster.worlds.network.links_rates import is_held, overtakable, render_tree, uses_netem
from reprise.cluster.worlds.network.packet_queue import render_rules
from reprise.cluster.worlds.network.packet_queue_fates import OTHER_ADDRESSES, Receiver, Wire
from reprise.cluster.worlds.world import LinkFault

MS = 1_000_000
ADDRESSES = {"n1": "10.0.0.1", "n2": "10.0.0.2", "n3": "10.0.0.3"}


def rules(matrix: Matrix, family: str = "bridge") -> str:
    return render(matrix, "reprise_x", family)


def test_a_cut_names_one_direction() -> None:
    """A cut link is one pair of addresses, from first to second; the other direction stays."""
    text = rules(Matrix(addresses=ADDRESSES, cut=(("n1", "n2"),)))

    assert "ip saddr 10.0.0.1 ip daddr 10.0.0.2 goto" in text
    assert "ip saddr 10.0.0.2" not in text


def test_the_table_is_replaced_in_one_transaction() -> None:
    """The script declares, deletes and defines the table: there is no moment without it, and no
    error when it is new.
    """
    text = rules(Matrix(addresses=ADDRESSES))

    assert text.startswith(render_removal("reprise_x", "bridge") + "table bridge reprise_x {\n")


def test_every_address_but_those_of_nodes_is_a_client() -> None:
    """A node in `shut` is cut off from every address that is not a node's, in both directions."""
    text = rules(Matrix(addresses=ADDRESSES, shut=("n3",)))

    assert "ip saddr 10.0.0.3 ip daddr != { 10.0.0.1, 10.0.0.2, 10.0.0.3 } goto" in text
    assert "ip daddr 10.0.0.3 ip saddr != { 10.0.0.1, 10.0.0.2, 10.0.0.3 } goto" in text


@pytest.mark.parametrize(
    ("share", "rule"),
    [(0.25, "numgen random mod 10000 < 2500 counter drop"), (1.0, "counter drop")],
)
def test_loss_is_drawn_before_it_is_counted(share: float, rule: str) -> None:
    """A total loss draws nothing, since nft would refuse its number."""
    text = rules(Matrix(addresses=ADDRESSES, loss={("n1", "n2"): share}))

    assert f"chain link_0 {{\n    {rule}\n" in text


def test_one_node_of_a_foreign_network_guards_itself() -> None:
    """Where the bridge is not ours, the same matrix holds at a node's own input and output."""
    text = rules(Matrix(addresses=ADDRESSES), "ip")

    assert "type filter hook input" in text
    assert "type filter hook output" in text
    assert "hook forward" not in text


def test_counters_are_reported_by_link() -> None:
    """The counters of the kernel become counts by node names; adding two results adds each link."""
    matrix = Matrix(
        addresses=ADDRESSES, cut=(("n1", "n2"),), shut=("n3",), loss={("n2", "n3"): 0.1}
    )
    listing = {
        "nftables": [
            {"metainfo": {"version": "1.0.6"}},
            *(counted("link_0", 3), counted("link_1", 4), counted("shut_0", 5)),
            {"rule": {"chain": "at_input", "expr": [{"goto": {"target": "link_0"}}]}},
        ]
    }
    drops = read_drops(json.dumps(listing), matrix)

    assert drops == Drops(cut={("n1", "n2"): 3}, loss={("n2", "n3"): 4}, shut={"n3": 5})
    assert (drops + drops).total() == 24


def counted(chain: str, packets: int) -> object:
    return {"rule": {"chain": chain, "expr": [{"counter": {"packets": packets}}, {"drop": None}]}}


def plan(fault: LinkFault, *, has_netem: bool) -> LinkPlan:
    equipment = {"n1": Equipment(has_netem=has_netem)}
    return LinkPlan(addresses=ADDRESSES, equipment=equipment, faults={("n1", "n2"): fault})


def test_each_part_of_a_fault_is_made_once() -> None:
    """Packets to other addresses are left to the queue of the receiver, with or without netem."""
    direct, other = ("10.0.0.1", "10.0.0.2"), ("10.0.0.1", OTHER_ADDRESSES)
    late, lossy = LinkFault(delay_ns=MS, bandwidth_bps=80), LinkFault(loss=0.5, bandwidth_bps=80)

    assert plan(late, has_netem=True).queued_at("n2") == {other: late}
    assert plan(late, has_netem=False).queued_at("n2") == {
        other: late,
        direct: LinkFault(delay_ns=MS),
    }
    assert plan(late, has_netem=False).shaped_at("n1") == {"10.0.0.2": late}
    assert plan(late, has_netem=False).queued_at("n3") == {}
    assert plan(lossy, has_netem=True).queued_at("n2") == {other: LinkFault(bandwidth_bps=80)}
    assert plan(lossy, has_netem=True).matrix().loss == {("n1", "n2"): 0.5}


def test_the_address_of_a_node_counts_before_its_mac_address() -> None:
    """Nodes that share a host have the same MAC address."""
    receiver = Receiver("10.0.0.3", {"10.0.0.1": "aa", "10.0.0.2": "aa", "10.0.0.3": "cc"})

    assert receiver.link_of("10.0.0.2", "10.0.0.3", "aa") == ("10.0.0.2", "10.0.0.3")
    assert receiver.link_of("10.0.0.99", "239.1.1.1", "aa") == ("10.0.0.1", OTHER_ADDRESSES)


def test_a_wire_carries_one_packet_after_the_other() -> None:
    """It drops a packet if its queue is full, and is no faster after it was idle."""
    wire = Wire()
    ends = [wire.carry(1, 8000, 0) for _ in range(1001)]

    assert ends == [*range(MS, 1001 * MS, MS), None]
    assert wire.carry(1, 8000, 5000 * MS) == 5001 * MS


def test_only_bad_links_reach_the_queue() -> None:
    """One rule for each bad link; packets that were already handled pass, and so do all when no
    process reads the queue.
    """
    text = render_rules("REPRISE-x", 7, {("10.0.0.1", "10.0.0.2"): LinkFault(delay_ns=MS)})

    assert text == (
        "*mangle\n:REPRISE-x - [0:0]\n"
        "-A REPRISE-x -s 10.0.0.1/32 -d 10.0.0.2/32 -m mark ! --mark 0x7e57"
        " -j NFQUEUE --queue-num 7 --queue-bypass\nCOMMIT\n"
    )


def test_bandwidth_is_a_class_for_each_peer() -> None:
    """Packets to the slow peer are limited to its rate; packets to others match no filter."""
    text = render_tree("eth0", {"10.0.0.2": LinkFault(bandwidth_bps=8_000_000)}, netem=False)

    assert text.splitlines() == [
        "qdisc add dev eth0 root handle 7e57: htb",
        "class add dev eth0 parent 7e57: classid 7e57:10 htb rate 8000000bit burst 16384",
        (
            "filter add dev eth0 parent 7e57: "
            "protocol ip prio 1 u32 match ip dst 10.0.0.2/32 flowid 7e57:10"
        ),
        "qdisc add dev eth0 parent 7e57:10 handle 10: pfifo limit 1000",
    ]


def test_netem_says_the_same_fault_in_its_own_words() -> None:
    """Our delay is between `delay` and `delay + jitter`; netem wants the mean and the deviation."""
    fault = LinkFault(
        delay_ns=10 * MS, jitter_ns=4 * MS, loss=0.1, duplication=0.02, reordering=0.3
    )
    text = render_tree("eth0", {"10.0.0.2": fault}, netem=True)

    assert text.splitlines()[-1] == (
        "qdisc add dev eth0 parent 7e57:10 handle 10: netem"
        " delay 12000us 2000us loss 10% duplicate 2% reorder 30% limit 66536"
    )


def test_links_with_the_same_fault_share_a_queue() -> None:
    """Current kernels allow one netem queue at a device if it duplicates packets; one is enough for
    equal faults.
    """
    fault = LinkFault(duplication=0.1)
    text = render_tree("eth0", {"10.0.0.2": fault, "10.0.0.3": fault}, netem=True)

    assert text.count("netem duplicate 10%") == 1
    assert "dst 10.0.0.2/32 flowid 7e57:10" in text
    assert "dst 10.0.0.3/32 flowid 7e57:10" in text


def test_netem_is_left_out_where_the_kernel_would_refuse_it() -> None:
    """Two queues of which one duplicates go to the packet queue, if the host has iptables."""
    late, double = LinkFault(delay_ns=MS), LinkFault(duplication=0.1)
    slow = LinkFault(duplication=0.1, bandwidth_bps=1000)

    assert uses_netem({"a": late, "b": LinkFault(delay_ns=2 * MS)})
    assert uses_netem({"a": double, "b": double, "c": LinkFault(bandwidth_bps=1000)})
    assert not uses_netem({"a": double, "b": late})
    assert not uses_netem({"a": slow, "b": slow})
    assert not uses_netem({"a": LinkFault(delay_ns=300_000 * MS)})
    assert uses_netem({"a": double, "b": late}, has_iptables=False)


def test_packets_overtake_only_delayed_ones() -> None:
    """Reordering without a delay gets one: tc refuses it otherwise, and the packet queue would do
    nothing.
    """
    fault = overtakable(LinkFault(reordering=0.5))

    assert fault == LinkFault(reordering=0.5, delay_ns=10 * MS)
    assert is_held(fault)
    assert overtakable(LinkFault(reordering=0.5, jitter_ns=MS)).delay_ns == 0
    assert overtakable(LinkFault(loss=0.5)) == LinkFault(loss=0.5)


def test_programs_are_found_with_the_path_of_cron(monkeypatch: pytest.MonkeyPatch) -> None:
    """Cron's PATH is /usr/bin:/bin; nft and tc are in /usr/sbin or /sbin."""
    monkeypatch.setenv("PATH", "/usr/bin:/bin")

    assert {"/usr/sbin", "/sbin"} <= {*search_path().split(":")}
    assert LocalRunner()(["sh", "-c", "echo $PATH"]).strip() == search_path()
    assert missing_programs(["sh", "no-such-program"]) == ["no-such-program"]
