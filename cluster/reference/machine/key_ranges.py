"""Which Raft group has a key of clients.

Each group has an equal range of the CRC-32 of keys. Clients send a request to the group of its key,
and nodes refuse keys of other groups.
"""

from zlib import crc32


def group_of(key: str, groups: int) -> int:
    """Return the group that has `key`, in a cluster with so many `groups`."""
    return crc32(key.encode(errors="surrogatepass")) * groups >> 32
