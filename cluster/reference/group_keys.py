"""Names of keys that lie in a given Raft group, so that a workload uses every group of the nodes.

Key number n of a workload belongs to group n modulo the number of groups. With one group the names
are the plain ones.
"""

from itertools import count

from reprise.cluster.reference.machine.key_ranges import group_of


def key_in(group: int, name: str, groups: int) -> str:
    """Return the first of `name`, `name.1`, `name.2` ... that belongs to `group`."""
    if group_of(name, groups) == group:
        return name
    names = (f"{name}.{number}" for number in count(1))
    return next(found for found in names if group_of(found, groups) == group)


def keys_over(groups: int, prefix: str, number: int) -> tuple[str, ...]:
    """Return so many keys, distributed over the groups; at least one for each group."""
    return tuple(key_in(at % groups, f"{prefix}{at}", groups) for at in range(max(number, groups)))
