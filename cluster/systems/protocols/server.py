"""`ServerSettings` holds how the user's TOML or compose file starts a database: its command,
variables and image. The built-in clients read their port and their login from it. Pure.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from itertools import pairwise

_SUBSTITUTION = re.compile(r"\$\((?:cat |<) *\"?([^\s)\"]+)\"?\)")
_VARIABLE = re.compile(r"\$\{(\w+)(?::?\?[^}]*)?\}|\$(\w+)")
_OFFICIAL_IMAGE = re.compile(
    r"(docker\.io/)?(library/)?"
    r"(postgres|mysql|mariadb|mongo|redis|valkey/valkey|rabbitmq|nats|zookeeper)([:@].*)?"
)
_OFFICIAL_VARIABLES = frozenset(
    {"PG_MAJOR", "MYSQL_MAJOR", "MARIADB_VERSION", "MONGO_VERSION", "RABBITMQ_VERSION"}
)


@dataclass(frozen=True)
class ServerSettings:
    """How a server is started."""

    command: Sequence[str]
    environment: Mapping[str, str] = field(default_factory=dict)
    image: str = ""
    folders: Sequence[str] = ()
    """Where a container may have its data; empty if the server runs in none."""
    read: Callable[[str], str | None] = lambda _path: None
    """Returns the text of a file that the server sees, if that is known before it starts."""
    image_command: Sequence[str] = ()
    """What its image runs if the file gives no command."""

    @cached_property
    def words(self) -> list[str]:
        """The command, with the words of a script in place of ``-c SCRIPT``."""
        found = [*self.command[:1]]
        for before, word in pairwise(self.command):
            is_script = re.fullmatch(r"-[a-z]*c[a-z]*", before) and " " in word
            found += self._script(word) if is_script else [word]
        return found

    @property
    def is_bitnami(self) -> bool:
        """Whether its image is one of Bitnami, or is built from one."""
        return "BITNAMI_APP_NAME" in self.environment or "bitnami" in self.image

    @property
    def is_official(self) -> bool:
        """Whether its image is an official one, or is built from one. These ignore the variables of
        other images, which a file may have for its application.
        """
        return not self.is_bitnami and bool(
            _OFFICIAL_IMAGE.fullmatch(self.image)
            or _OFFICIAL_VARIABLES.intersection(self.environment)
            or "docker-entrypoint.sh" in self.command[:1]
        )

    @property
    def has_only_options(self) -> bool:
        """Whether options follow its first word, and no script."""
        return self.words == [*self.command] and "".join(self.command[1:2]).startswith("-")

    def variable(self, *names: str) -> str:
        """Return the first of these variables that is set, itself or as ``NAME_FILE``."""
        for name in names:
            file = self.environment.get(f"{name}_FILE")
            if value := (file and self._content(file)) or self.environment.get(name):
                return value
        return ""

    def option(self, *names: str) -> str:
        """Return the last value of an option with one of these names; ``""`` if it has none."""
        found = ""
        for word, following in pairwise([*self.words, ""]):
            name, *value = re.split("[= ]", word, maxsplit=1)
            if name in names:
                found = value[0] if value else following
        return found

    def _script(self, script: str) -> list[str]:
        # Without its space, a substitution stays one word.
        script = _SUBSTITUTION.sub(r"$(<\1)", script.replace("\\\n", " "))
        return [self._expanded(word) for word in split(script)]

    def _expanded(self, word: str) -> str:
        word = _VARIABLE.sub(lambda name: self.environment.get(name[1] or name[2], name[0]), word)
        return _SUBSTITUTION.sub(lambda file: self._content(file[1]), word)

    def _content(self, path: str) -> str:
        return (self.read(path) or "").rstrip("\n")


def split(text: str) -> list[str]:
    """Return the words of `text` as a shell reads them, as far as its quotes allow."""
    try:
        return shlex.split(text)
    except ValueError:
        return text.split()
