"""Tells whether a connection to ``reprise serve`` comes from the user who has started it.

The server reads with that user's rights, and every user of the machine can connect to its port.
The end of an SSH tunnel belongs to the user who has logged in.
"""

import os
import subprocess
import sys
from pathlib import Path
from socket import inet_aton
from typing import Final

HostAndPort = tuple[str, int]

_LSOF_S: Final = 10
_TABLES: Final = {Path("/proc/net/tcp"): b"", Path("/proc/net/tcp6"): bytes(10) + b"\xff\xff"}
"""Linux's list of sockets -> what stands there before an IPv4 address."""


def is_welcome(client: HostAndPort, server: HostAndPort) -> bool:
    """Return whether the socket at `client` is that of this user, of root, or of sudo's caller."""
    users = {0, os.geteuid()}
    if os.geteuid() == 0:
        users.add(int(os.environ.get("SUDO_UID") or 0))
    if sys.platform == "linux":
        # A list that changes while it is read may lack a line. A socket that is in none is no
        # user's here: it is that of Windows, for a server in WSL.
        return (_owners(client, server) or _owners(client, server)) <= users
    return is_listed_by_lsof(client, server, users)


def is_listed_by_lsof(client: HostAndPort, server: HostAndPort, users: set[int]) -> bool:
    """Return whether a process of one of the `users` has the socket. macOS has no ``/proc``."""
    ends = [f"{host}:{port}" for host, port in (client, server)]
    command = ["lsof", "-nP", "-Fn", "-a", f"-iTCP@{ends[0]}", "-u", ",".join(map(str, users))]
    try:
        done = subprocess.run(command, capture_output=True, text=True, check=False, timeout=_LSOF_S)
    except subprocess.TimeoutExpired:
        return False
    return f"n{ends[0]}->{ends[1]}" in done.stdout.splitlines()


def _owners(client: HostAndPort, server: HostAndPort) -> set[int]:
    owners = set()
    for table in filter(Path.exists, _TABLES):
        ends = [_as_listed(address, _TABLES[table]) for address in (client, server)]
        rows = map(str.split, table.read_text("ascii").splitlines())
        owners |= {int(row[7]) for row in rows if row[1:3] == ends}
    return owners


def _as_listed(address: HostAndPort, prefix: bytes) -> str:
    host, port = address
    words = memoryview(prefix + inet_aton(host)).cast("I")
    return "".join(f"{word:08X}" for word in words) + f":{port:04X}"
