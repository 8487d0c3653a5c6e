"""Which methods a client has. A subclass takes an inherited one away by setting it to None."""

from inspect import getattr_static


def methods_of(client: object) -> frozenset[str]:
    """Return the names that a client or its class has, without running any of its properties."""
    return frozenset(name for name in dir(client) if getattr_static(client, name, name) is not None)
