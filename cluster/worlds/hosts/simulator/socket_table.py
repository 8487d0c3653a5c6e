"""Makes the text of /proc/net/tcp and /proc/net/tcp6 from the simulated sockets of a node in the
deterministic simulator; see proc_net(5). Pure.

Start scripts ask `ss`, `netstat` or `lsof` whether a port is open, and these read it there.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from socket import AF_INET, AF_INET6

from reprise.cluster.worlds.hosts.simulator.socket_addresses import ANY, ANY_6, Endpoint, encoded
from reprise.cluster.worlds.hosts.simulator.tcp_sockets import CLOSED, TcpSocket

FAMILIES = {"tcp": AF_INET, "tcp6": AF_INET6}
"""By the name of the file."""
_ADDRESSES: dict[int, str] = {
    AF_INET: "local_address rem_address  ",
    AF_INET6: "local_address                         remote_address                       ",
}
_COLUMNS = "st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode"
_IDLE = "00000000:00000000 00:00000000 00000000     0        0"
"""Queues, timers and the user, which are not modelled."""


def socket_table(
    sockets: Iterable[TcpSocket], family: int, shown_inode: Callable[[int], int]
) -> str:
    """Return the table of the `sockets` of one family that listen or have a peer."""
    lines = [f"  sl  {_ADDRESSES[family]} {_COLUMNS}\n"]
    nobody = (ANY if family == AF_INET else ANY_6, 0)
    listed = (socket for socket in sockets if socket.family == family and socket.state != CLOSED)
    for number, socket in enumerate(listed):
        ends = f"{_in_hex(socket.address, family)} {_in_hex(socket.peer or nobody, family)}"
        inode = shown_inode(socket.inode)
        lines.append(
            f"{number:4}: {ends} {socket.state:02X} {_IDLE} {inode} 1 {0:016} 100 0 0 10 0\n"
        )
    return "".join(lines)


def _in_hex(address: Endpoint, family: int) -> str:
    """The kernel prints a host as words of 32 bits, in the byte order of the processor."""
    whole = encoded(address, family)
    host = whole[4:8] if family == AF_INET else whole[8:24]
    words = [host[at : at + 4][::-1].hex() for at in range(0, len(host), 4)]
    return f"{''.join(words)}:{address[1]:04x}".upper()
