"""What `ssh HOST` reaches, `--hosts HOST` reaches: known host keys, and the configuration
of ssh.
"""

from __future__ import annotations

import shutil
from base64 import b64decode
from pathlib import Path

import pytest
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey

from reprise.cluster.worlds.errors import WorldMissing
from reprise.cluster.worlds.hosts.ssh import connection
from reprise.cluster.worlds.hosts.ssh.addresses import SshAccess, parse_host
from reprise.cluster.worlds.hosts.ssh.connection import ssh_options
from reprise.cluster.worlds.hosts.ssh.known_hosts import known_keys

NOW_S = 1000.0
OLD, NEW, AUTHORITY = (Ed25519PrivateKey.from_private_bytes(bytes([n]) * 32) for n in (1, 2, 3))


def line(key: Ed25519PrivateKey) -> str:
    """The public key as files have it."""
    openssh = (serialization.Encoding.OpenSSH, serialization.PublicFormat.OpenSSH)
    return key.public_key().public_bytes(*openssh).decode()


def wire(key: Ed25519PrivateKey) -> bytes:
    """The public key as a host sends it."""
    return b64decode(line(key).split()[1])


def certificate(
    *, kind: str = "HOST", names: tuple[bytes, ...] = (b"db1",), until_s: int = 2000
) -> bytes:
    """The key NEW, certified by AUTHORITY."""
    built = (
        serialization.SSHCertificateBuilder()
        .public_key(NEW.public_key())
        .type(serialization.SSHCertificateType[kind])
        .serial(1)
        .key_id(b"test")
        .valid_principals([*names])
        .valid_after(0)
        .valid_before(until_s)
        .sign(AUTHORITY)
    )
    return b64decode(built.public_bytes().split()[1])


@pytest.mark.parametrize(
    ("hosts", "host", "port", "verdict"),
    [
        ("db1,db2", "DB2", 22, "known"),
        ("*.example.org", "db1.example.org", 22, "known"),
        ("*.example.org,!db1.*", "db1.example.org", 22, "unknown"),
        ("10.0.0.?", "10.0.0.7", 22, "known"),
        ("10.0.0.?", "10.0.0.77", 22, "unknown"),
        ("[db1]:2222", "db1", 2222, "known"),
        ("[db1]:2222", "db1", 22, "unknown"),
        ("[db?]:*", "db1", 2222, "known"),
        ("db1", "db1", 2222, "known"),
        (
            "|1|F1E1KeoE/eEWhi10WpGv4OdiO6Y=|3988QV0VE8wmZL7suNrYQLITLCg=",
            "192.168.1.61",
            22,
            "known",
        ),
        (
            "|1|F1E1KeoE/eEWhi10WpGv4OdiO6Y=|3988QV0VE8wmZL7suNrYQLITLCg=",
            "192.168.1.62",
            22,
            "unknown",
        ),
    ],
)
def test_hosts_are_found_by_pattern_hash_and_port(
    hosts: str, host: str, port: int, verdict: str
) -> None:
    """Names match as sshd(8) says; a key known at port 22 counts at other ports."""
    known = known_keys(f"# comment\n\nbroken line\n{hosts} {line(OLD)} me@here\n", host, port)

    assert known.judge(wire(OLD), b"", NOW_S) == verdict


def test_other_keys_are_changed_or_revoked() -> None:
    """A second key of the same type is a change; a revoked key is refused even where it
    is known.
    """
    text = f"db1 {line(OLD)}\n"

    assert known_keys(text, "db1").judge(wire(NEW), b"", NOW_S) == "changed"
    assert known_keys(text, "db1", 2222).judge(wire(NEW), b"", NOW_S) == "unknown"
    assert known_keys(text, "x", alias="db1").judge(wire(OLD), b"", NOW_S) == "known"
    text += f"@revoked * {line(OLD)}\n"
    assert known_keys(text, "db1").judge(wire(OLD), b"", NOW_S) == "revoked"


def test_an_authority_vouches_for_hosts() -> None:
    """A valid certificate for this host is enough; one that is old, for another or for users is
    not.
    """
    known = known_keys(f"@cert-authority db* {line(AUTHORITY)}\n", "db1")

    assert known.judge(wire(NEW), certificate(), NOW_S) == "known"
    assert known.judge(wire(NEW), certificate(names=(b"db2",)), NOW_S) == "unknown"
    assert known.judge(wire(NEW), certificate(kind="USER"), NOW_S) == "unknown"
    assert known.judge(wire(NEW), certificate(until_s=999), NOW_S) == "unknown"
    whole = certificate()
    assert known.judge(wire(NEW), whole[:-1] + bytes([whole[-1] ^ 1]), NOW_S) == "unknown"
    assert known.judge(wire(AUTHORITY), b"", NOW_S) == "unknown"
    revoked = known_keys(
        f"@cert-authority * {line(AUTHORITY)}\n@revoked * {line(AUTHORITY)}\n", "db1"
    )
    assert revoked.judge(wire(NEW), certificate(), NOW_S) == "revoked"


def test_a_host_is_asked_for_the_key_by_which_it_is_known() -> None:
    """Certificates come first where an authority is known, and last where none is."""
    offered = ("rsa-sha2-512", "ssh-ed25519", "ssh-ed25519-cert-v01@openssh.com")

    assert known_keys(f"db1 {line(OLD)}", "db1").sort_algorithms(offered) == (
        "ssh-ed25519",
        "rsa-sha2-512",
        "ssh-ed25519-cert-v01@openssh.com",
    )
    authority = known_keys(f"@cert-authority db1 {line(OLD)}", "db1")
    assert authority.sort_algorithms(offered)[0] == "ssh-ed25519-cert-v01@openssh.com"


def test_included_files_and_patterns_count(tmp_path: Path) -> None:
    """The program ssh reads its configuration; a missing identity file is passed over."""
    if shutil.which("ssh") is None:
        pytest.skip("ssh is missing: it reads its configuration")
    present = tmp_path / "present"
    present.touch()
    config = tmp_path / "config"
    config.write_text(f"Include {tmp_path}/more\nHost db*\n  Port 2200\n  User ops\n")
    (tmp_path / "more").write_text(
        f"Host db1\n  HostName 10.0.0.9\n  HostKeyAlias first\n  UserKnownHostsFile /k1 /k2\n"
        f"  IdentityFile {tmp_path}/absent\n  IdentityFile {present}\n"
        "Match user admin\n  ProxyJump gate\n"
    )

    place = parse_host("db1", "me", lambda host: ssh_options(host, config=str(config)))
    assert place.shown == "ops@10.0.0.9:2200"
    assert (place.key_alias, place.known_hosts[:2], place.proxy) == ("first", ("/k1", "/k2"), "")
    assert connection._readable(place.keys) == [str(present)]
    as_root = ssh_options("db1", user="admin", config=str(config))
    assert as_root["proxyjump"] == "gate"
    config.write_text("Nonsense yes\n")
    with pytest.raises(
        WorldMissing, match=r"ssh cannot read its configuration: .*option: nonsense"
    ):
        ssh_options("db1", config=str(config))


def test_without_ssh_paramiko_reads_the_configuration(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Aliases work on a machine that has no ssh."""
    config = tmp_path / "config"
    config.write_text("Host db1\n  HostName 10.0.0.9\n")
    monkeypatch.setenv("PATH", str(tmp_path))

    assert ssh_options("db1", config=str(config))["hostname"] == "10.0.0.9"
    assert connection.host_addresses(SshAccess(hosts=("ops@db2",)))[0].shown == "ops@db2:22"
