"""Runs programs such as ``nft``, ``tc`` and ``ip`` on this host.

The other modules take a `CommandRunner`, so that tests can replace it. Users other than root run
the programs with ``sudo -n`` where that needs no password (`elevation`).
"""

from __future__ import annotations

import os
import shutil
import subprocess
from collections.abc import Sequence
from functools import cache
from pathlib import Path
from typing import Protocol

from reprise.cluster.worlds.errors import WorldFailed

_SYSTEM_FOLDERS = ("/usr/local/sbin", "/usr/sbin", "/sbin")
_OWN_NAMESPACE = "/proc/self/ns/net"
_TIMEOUT_S = 30.0
"""No program used here takes a second; one that hangs must not block a run for ever."""
PACKAGES = {
    **dict.fromkeys(("ip", "ss", "tc"), "iproute2"),
    **dict.fromkeys(("iptables", "iptables-restore", "iptables-save"), "iptables"),
    **dict.fromkeys(("ip6tables", "ip6tables-restore", "ip6tables-save"), "iptables"),
    **dict.fromkeys(("nsenter", "unshare"), "util-linux"),
    "nft": "nftables",
}
"""Program -> Debian's package."""


def search_path() -> str:
    """Return PATH with the folders of ``nft`` and ``tc``, which cron and some shells leave out."""
    return os.pathsep.join([os.environ.get("PATH", os.defpath), *_SYSTEM_FOLDERS])


class CommandRunner(Protocol):
    """Runs one program on some machine and waits for its end."""

    def __call__(self, arguments: Sequence[str], text: str = "") -> str:
        """Run a command with `text` as standard input; return its output. Raises WorldFailed."""


class LocalRunner:
    """A `CommandRunner` on this machine.

    `namespace` is a network namespace (``/run/netns/x``; ``""``: our own).
    """

    def __init__(self, namespace: str = "") -> None:
        self.namespace = namespace

    def __call__(self, arguments: Sequence[str], text: str = "") -> str:
        command = [*elevation(), *in_namespace(self.namespace, arguments)]
        try:
            done = subprocess.run(
                command,
                input=text,
                capture_output=True,
                text=True,
                check=False,
                timeout=_TIMEOUT_S,
                process_group=0,  # Ctrl-C must not end a program that undoes a fault
                env={**os.environ, "PATH": search_path()},
            )
        except FileNotFoundError:
            raise WorldFailed(not_installed(command[0])) from None
        except subprocess.TimeoutExpired:
            raise WorldFailed(
                f"{' '.join(command)}: still running after {_TIMEOUT_S:g} s"
            ) from None
        if done.returncode != 0:
            if missing_programs(arguments[:1]):  # nsenter or sudo has looked for it
                raise WorldFailed(not_installed(arguments[0]))
            output = (done.stderr or done.stdout).strip().replace("\n", "; ")
            raise WorldFailed(f"{' '.join(command)}: exit code {done.returncode}: {output}")
        return done.stdout

    def exists(self) -> bool:
        return not self.namespace or Path(self.namespace).exists()

    def is_elsewhere(self) -> bool:
        """Return whether the namespace exists and is not that of this process."""
        path = Path(self.namespace)
        return bool(self.namespace) and path.exists() and not path.samefile(_OWN_NAMESPACE)


@cache
def elevation() -> tuple[str, ...]:
    """Return the prefix for commands that need root: ``sudo -n`` or nothing.

    Nothing also where sudo asks for a password.
    """
    if os.geteuid() == 0 or shutil.which("sudo") is None:
        return ()
    sudo = ("sudo", "-n")
    tried = subprocess.run([*sudo, "true"], capture_output=True, check=False)
    return sudo if tried.returncode == 0 else ()


def in_namespace(namespace: str, arguments: Sequence[str]) -> list[str]:
    """Return the command that runs `arguments` in a network namespace."""
    entry = ["nsenter", f"--net={namespace}", "--"] if namespace else []
    return [*entry, *arguments]


def works_apart(arguments: Sequence[str], text: str) -> bool:
    """Return whether a command with this input succeeds in a temporary network namespace."""
    # In a user namespace, the root that sudo gives could not read the private home of its user.
    as_root = ["--user", "--map-root-user"] if os.geteuid() and not elevation() else []
    try:
        LocalRunner()(["unshare", *as_root, "--net", *arguments], text)
    except WorldFailed:
        return False
    return True


def missing_programs(names: Sequence[str]) -> list[str]:
    """Return those of `names` that are not installed."""
    return [name for name in names if shutil.which(name, path=search_path()) is None]


def not_installed(program: str) -> str:
    """Return the message for a missing program, with the remedy."""
    remedy = f"apt-get install -y {PACKAGES[program]}" if program in PACKAGES else "install it"
    return f"{program} is missing ({remedy})"
