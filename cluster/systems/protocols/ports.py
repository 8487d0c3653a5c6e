"""Finds the port of a database server that the user has configured, in its command line and its
environment variables. Pure.
"""

from __future__ import annotations

import re
from itertools import takewhile
from typing import Final, NamedTuple

from reprise.cluster.systems.protocols.server import ServerSettings

_PORT: Final = re.compile(r"(?:[^,]*:)?([1-9]\d{0,4})/?;?(?:,.*)?")
"""A number, or the end of the first address in a list."""
_TAKES_A_NAME: Final = re.compile(r"-[DUdhu]|--\w[\w-]*")
"""Options whose user, host or folder is often called like the program."""
_ENDS_OF_COMMANDS: Final = ("&", "&&", "|", "||", ";")


class PortSettings(NamedTuple):
    """How a `program`, a regular expression, is given its port. Options win over variables."""

    program: str = ""
    options: tuple[str, ...] = ()
    variables: tuple[str, ...] = ()
    of_bitnami: tuple[str, ...] = ()
    """Variables that the official image ignores."""

    def port_of(self, server: ServerSettings) -> int:
        """Return the port that is stated for a server; 0 if none is."""
        names = (*(() if server.is_official else self.of_bitnami), *self.variables)
        arguments = ServerSettings(self._arguments(server))
        return port_in(arguments.option(*self.options) or server.variable(*names))

    def _arguments(self, server: ServerSettings) -> list[str]:
        """A script may also call clients, whose options name the ports of other servers."""
        words = server.words
        for at, word in reversed([*enumerate(words)]):
            is_value = at > 0 and _TAKES_A_NAME.fullmatch(words[at - 1])
            if re.fullmatch(rf"(.*/)?({self.program})", word) and not is_value:
                return [*takewhile(lambda word: word not in _ENDS_OF_COMMANDS, words[at + 1 :])]
        return words[1:] if server.has_only_options else []


def port_in(text: str) -> int:
    """Return the port in the value of a setting; 0 if it has none."""
    found = _PORT.fullmatch(text)
    return int(found[1]) if found else 0
