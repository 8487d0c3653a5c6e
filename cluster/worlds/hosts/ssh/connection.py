"""The SSH connection from the harness to one remote host, on which a node of the cluster will run.

Only known host keys are accepted, and errors are one line with a remedy. We open the socket
ourselves to set TCP_NODELAY, so that small messages are sent at once (a command takes 8 ms instead
of 48). Only attempts to connect are repeated, for some seconds, because the host may still be
booting.
"""

from __future__ import annotations

import getpass
import logging
import os
import shlex
import socket
import subprocess
import time
from collections.abc import Iterable, Mapping
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any

from reprise.cluster.systems.missing_library import install_command
from reprise.cluster.worlds.errors import WorldFailed, WorldMissing
from reprise.cluster.worlds.hosts.ssh.addresses import (
    HostAddress,
    SshAccess,
    parse_host,
    parse_options,
)
from reprise.cluster.worlds.hosts.ssh.known_hosts import KeyVerdict, KnownKeys, known_keys

if TYPE_CHECKING:
    import paramiko


_CONNECT_S = 5.0
_GIVE_UP_S = 6.0
_COMMAND_S = 120.0
_PIECE_BYTES = 1 << 17


def host_addresses(reach: SshAccess) -> list[HostAddress]:
    """Return the hosts of `reach`, completed as ssh would do it. Raises WorldMissing."""
    try:
        import paramiko  # noqa: F401, PLC0415 - an extra
        import tenacity  # noqa: F401, PLC0415 - as above
    except ImportError as error:
        raise WorldMissing(str(error), install_command("reprise-harness[worlds]")) from None
    try:
        return [
            parse_host(
                written, getpass.getuser(), partial(ssh_options, user=written.rpartition("@")[0])
            )
            for written in reach.hosts
        ]
    except ValueError as error:
        raise WorldMissing(str(error)) from None


def ssh_options(host: str, *, user: str = "", config: str = "") -> Mapping[str, Any]:
    """Return the options with which ssh would connect to `host`.

    ssh itself says so, because its configuration has patterns, conditions and included files. Where
    ssh is not installed, paramiko reads what it understands. Raises WorldMissing.
    """
    words = [*(("-F", config) if config else ()), *(("-l", user) if user else ())]
    try:
        done = subprocess.run(
            ["ssh", "-G", *words, "--", host],
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=_COMMAND_S,
            check=False,
        )
    except FileNotFoundError:
        return _options_without_ssh(host, config)
    if done.returncode != 0:
        raise WorldMissing(f"ssh cannot read its configuration: {' '.join(done.stderr.split())}")
    return parse_options(done.stdout)


def _options_without_ssh(host: str, config: str) -> Mapping[str, Any]:
    import paramiko  # noqa: PLC0415 - an extra

    file = Path(config or "~/.ssh/config").expanduser()
    try:
        read = paramiko.SSHConfig.from_path(str(file)) if file.is_file() else paramiko.SSHConfig()
        return read.lookup(host)
    except paramiko.SSHException as error:
        raise WorldMissing(f"{file} cannot be read: {_one_line(error)}") from None


class HostConnection:
    """An open connection. All methods block."""

    def __init__(self, target: HostAddress, reach: SshAccess) -> None:
        """Connect to `target` with the key and known hosts of `reach`.

        Raises WorldMissing with a remedy.
        """
        import paramiko  # noqa: PLC0415 - an extra

        self.target = target
        logging.getLogger("paramiko").addHandler(logging.NullHandler())
        self._client = paramiko.SSHClient()
        self._connect(reach)
        transport = self._client.get_transport()
        assert transport is not None
        self._transport = transport
        self.address: str = transport.getpeername()[0]
        """The host's IPv4 address as this machine sees it."""

    def run(self, script: str, data: bytes = b"") -> tuple[int, str]:
        """Run a script with sh(1) and `data` as standard input; return exit code and output.

        Raises WorldFailed.
        """
        channel = self.open(script)
        try:
            channel.settimeout(_COMMAND_S)
            for start in range(0, len(data), _PIECE_BYTES):
                channel.sendall(data[start : start + _PIECE_BYTES])
            channel.shutdown_write()
            channel.set_combine_stderr(True)
            output = b""
            while piece := channel.recv(_PIECE_BYTES):
                output += piece
            return channel.recv_exit_status(), output.decode(errors="replace").strip()
        except (OSError, EOFError) as error:
            raise WorldFailed(
                f"{self.target.shown}: {str(error) or 'a command did not end in time'}"
            ) from error
        finally:
            channel.close()

    def open(self, script: str) -> paramiko.Channel:
        """Start a script with sh(1); return its channel. Raises WorldFailed."""
        import paramiko  # noqa: PLC0415 - an extra

        try:
            channel = self._transport.open_session()
            channel.exec_command(f"exec sh -c {shlex.quote(script)}")
        except (paramiko.SSHException, OSError, EOFError) as error:
            raise WorldFailed(f"{self.target.shown} cannot run a command: {error}") from error
        return channel

    def close(self) -> None:
        """Close the connection; a second call does nothing."""
        self._client.close()

    def _connect(self, reach: SshAccess) -> None:
        import paramiko  # noqa: PLC0415 - an extra

        target = self.target
        known = _known_keys(target, reach)
        keys: Any = [reach.key] if reach.key else _readable(target.keys)
        self._client.set_missing_host_key_policy(_policy(known, any_key=target.any_key))
        try:
            sock = _socket(target)
            self._client.connect(
                target.host,
                target.port,
                target.user,
                sock=sock,
                key_filename=keys or None,
                allow_agent=not reach.key,
                look_for_keys=not keys,
                transport_factory=_transport_factory(known),
                timeout=_CONNECT_S,
                banner_timeout=_CONNECT_S,
                auth_timeout=2 * _CONNECT_S,
            )
        except _RefusedKeyError as refused:
            raise WorldMissing(*_refusal(target, refused, reach)) from None
        except paramiko.PasswordRequiredException:
            raise WorldMissing(f"the key for {target.shown} has a passphrase", "ssh-add") from None
        except paramiko.AuthenticationException as error:
            raise WorldMissing(
                f"{target.shown} accepts none of your keys: {_one_line(error)}",
                f"ssh-copy-id -p {target.port} {target.user}@{target.host}, or another --ssh-key",
            ) from None
        except FileNotFoundError as error:
            raise WorldMissing(f"the key file {error.filename} does not exist") from None
        except (paramiko.SSHException, OSError, EOFError, ValueError) as error:
            proxy = f"; clients must reach it directly, not through {target.proxy}"
            advice = proxy if target.proxy else ""
            raise WorldMissing(
                f"{target.shown} cannot be reached: {_one_line(error)}{advice}"
            ) from None


def _known_keys(target: HostAddress, reach: SshAccess) -> KnownKeys:
    """Return what is known of the keys of `target`. Raises WorldMissing."""
    files = [reach.known_hosts] if reach.known_hosts else _readable(target.known_hosts)
    try:
        text = "\n".join(Path(file).read_text(errors="replace") for file in files)
    except OSError as error:
        raise WorldMissing(f"the known hosts cannot be read: {_one_line(error)}") from None
    return known_keys(text, target.host, target.port, target.key_alias)


def _readable(files: Iterable[str]) -> list[str]:
    """Return the files that can be read: ssh passes over the others, too."""
    paths = [str(Path(file).expanduser()) for file in files]
    return [path for path in paths if os.access(path, os.R_OK)]


class _RefusedKeyError(Exception):
    def __init__(self, verdict: KeyVerdict, kind: str, fingerprint: str) -> None:
        super().__init__(verdict, kind, fingerprint)
        self.verdict = verdict
        self.kind = kind
        self.fingerprint = fingerprint


def _policy(known: KnownKeys, *, any_key: bool) -> paramiko.MissingHostKeyPolicy:
    """Return a policy that judges every host key; paramiko itself knows none."""
    import paramiko  # noqa: PLC0415 - an extra

    class Judging(paramiko.MissingHostKeyPolicy):
        def missing_host_key(
            self, client: paramiko.SSHClient, hostname: str, key: paramiko.PKey
        ) -> None:
            certificate = key.public_blob.key_blob if key.public_blob else b""
            verdict = known.judge(key.asbytes(), certificate, time.time())
            if verdict != "known" and not (any_key and verdict == "unknown"):
                raise _RefusedKeyError(verdict, key.get_name(), key.fingerprint)

    return Judging()


def _transport_factory(known: KnownKeys) -> Any:
    """Return the class of transports that ask a host for the keys by which it is known."""
    import paramiko  # noqa: PLC0415 - an extra

    class Asking(paramiko.Transport):
        @property
        def preferred_keys(self) -> tuple[str, ...]:
            return known.sort_algorithms(super().preferred_keys)

    return Asking


def _socket(target: HostAddress) -> socket.socket:
    """Return a connected IPv4 socket, because nodes have IPv4 addresses.

    Raises OSError after some seconds.
    """
    import tenacity  # noqa: PLC0415 - an extra

    attempts = tenacity.Retrying(
        stop=tenacity.stop_after_delay(_GIVE_UP_S),
        wait=tenacity.wait_exponential(multiplier=0.2, max=1),
        retry=tenacity.retry_if_exception_type((ConnectionRefusedError, TimeoutError)),
        reraise=True,
    )
    return attempts(_connected, target)


def _connected(target: HostAddress) -> socket.socket:
    [(family, kind, protocol, _, address), *_] = socket.getaddrinfo(
        target.host, target.port, socket.AF_INET, socket.SOCK_STREAM
    )
    sock = socket.socket(family, kind, protocol)
    try:
        sock.settimeout(_CONNECT_S)
        sock.connect(address)
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    except BaseException:
        sock.close()
        raise
    return sock


def _refusal(target: HostAddress, refused: _RefusedKeyError, reach: SshAccess) -> tuple[str, str]:
    """Return the message for a host key that is not accepted, and the command that helps."""
    key = f"{refused.kind} {refused.fingerprint}"
    if refused.verdict == "revoked":
        return f"the host key of {target.shown} is revoked: {key}", "give the host a new key"
    if refused.verdict == "changed":
        option = f" -f {shlex.quote(reach.known_hosts)}" if reach.known_hosts else ""
        name = target.host if target.port == 22 else f"[{target.host}]:{target.port}"
        remove = f"ssh-keygen -R {shlex.quote(target.key_alias or name)}{option}"
        reason = "it was set up again, or the connection is being intercepted"
        return (
            f"{target.shown} has a new host key ({key}), not the known one: {reason}",
            f"if it was set up again: {remove}, and add the new key",
        )
    file = shlex.quote(reach.known_hosts) if reach.known_hosts else "~/.ssh/known_hosts"
    return (
        f"the host key of {target.shown} is not known: {key}",
        f"ssh-keyscan -p {target.port} {target.host} >>{file} once you have compared it",
    )


def _one_line(error: BaseException) -> str:
    return " ".join(str(error).split()) or type(error).__name__
