"""Lists the methods of a user's client, which decide the workloads that it can run. A subclass
takes an inherited method away by setting it to None.
"""

from inspect import getattr_static


def methods_of(client: object) -> frozenset[str]:
    """Return the names that a client or its class has, without running any of its properties."""
    return frozenset(name for name in dir(client) if getattr_static(client, name, name) is not None)
