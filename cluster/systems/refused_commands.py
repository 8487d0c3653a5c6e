"""The error that a client raises when a server lacks a command which the user has declared.

It has a module of its own, so that the command line can catch it without loading any client.
"""


class CommandRefused(Exception):
    """A server does not have a command that its description names."""
