"""Traffic shaping at a node's network device: bandwidth, and with netem delay and loss.

A root queue ``htb`` has one class for each bad link, chosen by the peer's address; other packets
are not shaped. Links without a limit of bandwidth share a class if they have the same fault. Where
netem cannot do it (see `uses_netem`) `packet_queue` delays packets, and only bandwidth is limited
here.

See tc(8), tc-htb(8) and tc-netem(8). netem's ``delay T J`` is uniform in T ± J, ours in [delay,
delay + jitter].
"""

from __future__ import annotations

import re
from collections.abc import Mapping

import msgspec

from reprise.cluster.worlds.errors import WorldFailed
from reprise.cluster.worlds.linux.programs import CommandRunner
from reprise.cluster.worlds.linux.repair_journal import ROOT_QDISC
from reprise.cluster.worlds.network.packet_queue_fates import QUEUE_PACKETS
from reprise.cluster.worlds.world import LinkFault

_FULL_SPEED_BPS = 32_000_000_000
_BURST_BYTES = 16_384
_RATE_MIN_BPS = 8
"""tc counts a rate in bytes."""
_DELAYED_PACKETS_MAX = 65_536
_SMALL_PACKET_BITS = 64 * 8
_NETEM_DELAY_MAX_NS = 270_000_000_000
"""tc counts a delay in 32 bits of 64 ns each."""
_OVERTAKEN_NS = 10_000_000
"""Delay of packets that others shall overtake, if the fault names none."""


def has_netem(run: CommandRunner) -> bool:
    """Return whether this kernel has netem, tried in a temporary network namespace."""
    try:
        run(
            ["unshare", "--net", "tc", "qdisc", "add", "dev", "lo", "root", "netem", "delay", "1ms"]
        )
    except WorldFailed:
        return False
    return True


def is_held(fault: LinkFault) -> bool:
    """Return whether packets must be held back, for delay, jitter or duplication."""
    return bool(fault.delay_ns or fault.jitter_ns or fault.duplication)


def overtakable(fault: LinkFault) -> LinkFault:
    """Return `fault` with a delay if it reorders packets: only delayed ones can be overtaken."""
    if not fault.reordering or fault.delay_ns or fault.jitter_ns:
        return fault
    return msgspec.structs.replace(fault, delay_ns=_OVERTAKEN_NS)


def uses_netem(faults: Mapping[str, LinkFault], *, has_iptables: bool = True) -> bool:
    """Return whether netem can do `faults` (peer address -> fault) at one device.

    Current kernels refuse a second netem queue at a device if one of them duplicates packets (Linux
    commit ec8e0e3d7ade), and tc refuses a very long delay. Then `packet_queue` does it; without
    iptables the kernel is asked.
    """
    held = [fault for fault, _ in _classes(faults) if is_held(fault)]
    refused = len(held) > 1 and any(fault.duplication for fault in held)
    refused |= any(fault.delay_ns + fault.jitter_ns > _NETEM_DELAY_MAX_NS for fault in held)
    return not refused or not has_iptables


def _classes(faults: Mapping[str, LinkFault]) -> list[tuple[LinkFault, list[str]]]:
    """Group addresses by fault; a limited bandwidth is not shared."""
    shared: dict[tuple[LinkFault, str], list[str]] = {}
    for address, fault in faults.items():
        shared.setdefault((fault, address if fault.bandwidth_bps else ""), []).append(address)
    return [(fault, addresses) for (fault, _), addresses in shared.items()]


def shape(
    run: CommandRunner, device: str, faults: Mapping[str, LinkFault], *, netem: bool, active: bool
) -> None:
    """Apply `faults` (peer address -> fault) to what `device` sends.

    `active`: our queues exist and are replaced.
    """
    if active:
        run(["tc", "qdisc", "del", "dev", device, "root"])
    run(["tc", "-batch", "-"], render_tree(device, faults, netem=netem))


def render_tree(device: str, faults: Mapping[str, LinkFault], *, netem: bool) -> str:
    """Return the lines for ``tc -batch`` that apply `faults` to what `device` sends."""
    lines = [f"qdisc add dev {device} root handle {ROOT_QDISC} htb"]
    for number, (fault, addresses) in enumerate(_classes(faults), 0x10):
        child = f"{ROOT_QDISC}{number:x}"
        rate = max(fault.bandwidth_bps or _FULL_SPEED_BPS, _RATE_MIN_BPS)
        lines += [
            (
                f"class add dev {device} parent {ROOT_QDISC} classid {child} htb rate {rate}bit "
                f"burst {_BURST_BYTES}"
            ),
            *(
                (
                    f"filter add dev {device} parent {ROOT_QDISC} protocol ip prio 1 u32 match ip "
                    f"dst {address}/32 flowid {child}"
                )
                for address in addresses
            ),
        ]
        if netem and is_held(fault):
            queue = f"netem {_netem(fault)} limit {QUEUE_PACKETS + _delayed_packets(fault)}"
        else:
            queue = f"pfifo limit {QUEUE_PACKETS}"
        lines.append(f"qdisc add dev {device} parent {child} handle {number:x}: {queue}")
    return "\n".join([*lines, ""])


def queue_drops(run: CommandRunner, device: str, *, with_held: bool = False) -> int:
    """Return how many packets our queues at `device` have dropped, by chance or for lack of room.

    `with_held` adds those that they hold, which are lost when the queues are removed.
    """
    try:
        text = run(["tc", "-s", "qdisc", "show", "dev", device])
    except WorldFailed:
        return 0  # the device has gone with its node
    counts = rf"parent {ROOT_QDISC}.*?\(dropped (\d+),.*?backlog \S+ (\d+)p"
    return sum(
        int(dropped) + (int(held) if with_held else 0)
        for dropped, held in re.findall(counts, text, re.DOTALL)
    )


def _delayed_packets(fault: LinkFault) -> int:
    """Return how many packets the link carries during its delay; netem's limit includes them."""
    if not fault.bandwidth_bps:
        return _DELAYED_PACKETS_MAX
    bits = fault.bandwidth_bps * (fault.delay_ns + fault.jitter_ns) // 1_000_000_000
    return min(_DELAYED_PACKETS_MAX, bits // _SMALL_PACKET_BITS)


def _netem(fault: LinkFault) -> str:
    half_ns = fault.jitter_ns // 2
    options = []
    if fault.delay_ns or fault.jitter_ns:
        options.append(f"delay {(fault.delay_ns + half_ns) / 1000:g}us {half_ns / 1000:g}us")
    options += [
        f"{name} {share * 100:g}%"
        for name, share in (
            ("loss", fault.loss),
            ("duplicate", fault.duplication),
            ("reorder", fault.reordering),
        )
        if share
    ]
    return " ".join(options)
