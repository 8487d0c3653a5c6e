"""A system runs on remote hosts as it does here."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest
import ssh_lab

import reprise
from reprise.commands.cli import main

pytestmark = [pytest.mark.real, pytest.mark.slow]

STORE = """
import socketserver, sys
log = open(sys.argv[2] + "/log", "a+")
log.seek(0)
values = dict(line.split() for line in log)
class Connection(socketserver.StreamRequestHandler):
    def handle(self):
        while header := self.rfile.readline():
            lines = [self.rfile.readline().decode() for _ in range(2 * int(header[1:]))]
            command, *words = [line.strip() for line in lines[1::2]]
            if command == "SET":
                print(*words, file=log, flush=True)
                values[words[0]] = words[1]
            found = values.get(words[0]) if command == "GET" else None
            answer = "$-1" if found is None else f"${len(found)}\\r\\n{found}"
            self.wfile.write((answer if command == "GET" else "+OK").encode() + b"\\r\\n")
class Server(socketserver.ThreadingTCPServer):
    allow_reuse_address = True
print("listening", flush=True)
Server((sys.argv[1], 6379), Connection).serve_forever()
"""
"""Speaks a little of the Redis protocol, and never fsyncs its log."""
SYNCING_STORE = "import os" + STORE.replace(
    "values[words[0]] = words[1]", "os.fsync(log.fileno()); values[words[0]] = words[1]"
).replace("log.seek(0)", "log.seek(0); os.fsync(os.open(sys.argv[2], os.O_RDONLY))")


@pytest.mark.second_python
def test_a_system_loses_its_power_on_another_host(tmp_path: Path, monkeypatch: Any) -> None:
    """Its program is copied there, loses what it never fsynced, and leaves nothing but
    our bundles.
    """
    lab = ssh_lab.lab()
    reach = lab.reach(ssh_lab.TRUSTED)
    monkeypatch.setenv("REPRISE_HOSTS", reach.hosts[0])
    monkeypatch.setenv("REPRISE_SSH_KEY", reach.key)
    monkeypatch.setenv("REPRISE_KNOWN_HOSTS", reach.known_hosts)
    (tmp_path / "store.py").write_text(STORE)
    command = '["python3", "{here}/store.py", "{address}", "{data}"]'
    file = tmp_path / "store.toml"
    setup = '[["sh", "-c", "echo {name} is ready"]]'
    file.write_text(f'[system]\nprotocol = "redis"\ncommand = {command}\nsetup = {setup}\n')
    steps = ["await-writes 20", "power all", "restore all", "await-calm"]
    loss = {"f": "episode", "when": {"kind": "at", "time_s": 1.5}, "value": {"steps": steps}}

    result = reprise.run(
        "set",
        system=str(file),
        world="ssh",
        store=tmp_path,
        time_limit_s=2.0,
        faults=[loss],
    )

    assert result.valid is False, result.findings
    assert result.data["facts"]["elements_lost"] > 0
    node = result.folder / "nodes" / "n1"
    assert (node / "node.log").read_text() == "listening\nn1 is ready\nlistening\n"
    times = json.loads((node / "node.times").read_text())
    assert (times["offsets"][-1], times["times_ns"][-1] > 1.5e9) == (22, True)
    assert [path.name for path in (node / "data").iterdir()] == ["log"]
    assert lab.run(0, "ls", f"/home/{ssh_lab.TRUSTED}/.reprise/runs") == ""
    assert "store.py" not in lab.run(0, "ps", "ax")
    assert "reprise" not in lab.run(0, "cat", "/proc/self/mounts")


@pytest.mark.long("containers")
@pytest.mark.parametrize(("place", "valid"), [("data", True), ("folder", "unknown")])
def test_the_disk_control_finds_where_a_host_keeps_the_log(place, valid, tmp_path, monkeypatch):
    """The store fsyncs each write, so it loses nothing in either place."""
    reach = ssh_lab.lab().reach(ssh_lab.TRUSTED)
    monkeypatch.setenv("REPRISE_HOSTS", reach.hosts[0])
    monkeypatch.setenv("REPRISE_SSH_KEY", reach.key)
    monkeypatch.setenv("REPRISE_KNOWN_HOSTS", reach.known_hosts)
    (tmp_path / "store.py").write_text(SYNCING_STORE)
    command = ["python3", "{here}/store.py", "{address}", f"{{{place}}}"]
    file = tmp_path / "store.toml"
    setup = '[["sh", "-c", "echo 1 > {data}/format"]]'  # an empty disk would need no control
    keys = f"command = {json.dumps(command)}\nsetup = {setup}"
    file.write_text(f'[system]\nprotocol = "redis"\n{keys}\n')
    loss = {"f": "power-loss", "when": {"kind": "at", "time_s": 1.0}, "targets": ["all"]}

    result = reprise.run(
        "set",
        system=str(file),
        world="ssh",
        store=tmp_path,
        time_limit_s=1.5,
        faults=[{**loss, "value": {"duration_ns": 50_000_000}}],
    )

    assert result.valid == valid, result.findings
    assert ("the data is not on the disks" in str(result.findings)) is (place == "folder")


@pytest.mark.long("containers")
def test_a_firewall_between_hosts_is_named(tmp_path: Path, capsys: Any) -> None:
    """The run is refused before a program starts, and leaves no folder on the hosts."""
    lab = ssh_lab.lab()
    reach = lab.reach()
    file = tmp_path / "store.toml"
    file.write_text('[system]\nprotocol = "redis"\nnodes = 2\ncommand = ["false"]\n')
    words = ["run", "set", "--system", str(file), "--world", "ssh", "--nemesis", "none"]
    words += ["--hosts", ",".join(reach.hosts[:2]), "--ssh-key", reach.key]
    words += ["--known-hosts", reach.known_hosts, "--store", str(tmp_path / "store")]
    rule = f"INPUT -s {lab.addresses[0]} -p tcp --dport 6379 -j DROP".split()

    assert lab.run(1, "iptables", "-A", *rule) == ""
    try:
        assert main(words) == 254
    finally:
        lab.run(1, "iptables", "-D", *rule)

    said = capsys.readouterr().err
    assert f"from n1: {lab.addresses[1]}:6379 (no answer): a firewall?" in said
    assert "open TCP port 6379 between all hosts" in said
    assert lab.run(1, "ls", "/root/.reprise/runs") == ""


INSTALL = r"""
cd $(mktemp -d) && mkdir -p deb/DEBIAN deb/usr/share/toy && touch deb/usr/share/toy/library
printf 'Package: toy\nVersion: 1\nArchitecture: all\nMaintainer: a\nDescription: a\n' \
    >deb/DEBIAN/control
dpkg-deb --build deb toy.deb && dpkg --install toy.deb
ln -s $(command -v python3) /usr/local/bin/toy-python
"""


@pytest.mark.long("containers")
def test_what_install_adds_to_a_host_is_gone_after_the_run(
    tmp_path: Path, monkeypatch: Any
) -> None:
    """It adds a package, and a program that belongs to none."""
    lab = ssh_lab.lab()
    reach = lab.reach()
    monkeypatch.setenv("REPRISE_HOSTS", reach.hosts[0])
    monkeypatch.setenv("REPRISE_SSH_KEY", reach.key)
    monkeypatch.setenv("REPRISE_KNOWN_HOSTS", reach.known_hosts)
    (tmp_path / "store.py").write_text(STORE)
    command = '["toy-python", "{here}/store.py", "{address}", "{data}"]'
    setup = '[["test", "-e", "/usr/share/toy/library"]]'
    keys = f"command = {command}\nsetup = {setup}\ninstall = '''{INSTALL}'''"
    (file := tmp_path / "store.toml").write_text(f'[system]\nprotocol = "redis"\n{keys}\n')

    result = reprise.run(
        "set", system=str(file), world="ssh", store=tmp_path, time_limit_s=1.0, nemesis=["none"]
    )

    assert result.valid is True, result.findings
    assert "toy" not in lab.run(0, "ls", "/usr/local/bin", "/usr/share").split()
    assert "toy-python" not in lab.run(0, "ls", "/usr/local/bin")


THREE_STORES = """
[system]
protocol = "redis"
nodes = 3
unset_variables = ["SSH_.*"]
command = ["bash", "{here}/start.sh", "{name}", "{here}/store.py", "{address}", "{data}"]
setup = [["sh", "-c", "echo setup has $(env | grep -c ^SSH_)"]]
"""
START = """
echo "node has $(env | grep -c ^SSH_)"
[ $1 = n1 ] && echo hello >/dev/udp/n2/9
[ $1 = n3 ] && exec python3 $2 $3 /tmp
exec python3 $2 $3 $4
"""
"""Only n1 and n2 talk, and n3 does not use its disk."""


@pytest.mark.long("containers")
def test_faults_on_hosts_count_only_with_an_effect(tmp_path: Path, monkeypatch: Any) -> None:
    """And no program gets the variables of the login that its system has ruled out."""
    lab = ssh_lab.lab()
    reach = lab.reach()
    monkeypatch.setenv("REPRISE_HOSTS", ",".join(reach.hosts[:3]))
    monkeypatch.setenv("REPRISE_SSH_KEY", reach.key)
    monkeypatch.setenv("REPRISE_KNOWN_HOSTS", reach.known_hosts)
    for name, text in {"store.py": STORE, "start.sh": START, "store.toml": THREE_STORES}.items():
        (tmp_path / name).write_text(text)
    cuts = [{"f": "partition", "targets": [node]} for node in ("n2", "n3")]
    for_a_second = {"path": "", "extra_ns": 0, "duration_ns": 10**9, "target": "one"}
    errors = [
        {"f": "disk-fault", "value": {**for_a_second, "kind": kind, "order": order}}
        for kind, order in (("full", ["n2", "n1", "n3"]), ("eio", ["n3", "n1", "n2"]))
    ]
    faults = [
        {**fault, "when": {"kind": "at", "time_s": 0.2 * number}}
        for number, fault in enumerate([*cuts, *errors], 1)
    ]

    result = reprise.run(
        "register",
        system=str(tmp_path / "store.toml"),
        world="ssh",
        store=tmp_path,
        time_limit_s=4.0,
        faults=faults,
    )

    facts = result.data["facts"]
    assert facts["faults"]["cut"] == facts["faults"]["disk-full"] == 1
    assert facts["faults_without_effect"] == {"cut": 1, "disk-eio": 1}
    assert (result.folder / "nodes/n1/node.log").read_text().count("has 0") == 2
    assert "reprise" not in lab.run(0, "nft", "list", "tables")
