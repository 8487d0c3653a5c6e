"""An error of clients that the command line must know without loading any client."""


class CommandRefused(Exception):
    """A server does not have a command that its description names."""
