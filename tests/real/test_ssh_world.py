"""Nodes on remote hosts: permissions, refusals before the start, and cleanup.

Three containers with sshd are the hosts.
"""

from __future__ import annotations

import json
import subprocess
import time
from pathlib import Path

import pytest
import ssh_lab
from frame_rows import assert_operations
from plaintext import KEYS, files_of, late_values, readable
from world_lab import CONFIG, MS, NODES, SECOND, between_up_and_down, leader

from reprise.cluster.requests import Request
from reprise.cluster.trace import Applied, Stopped
from reprise.cluster.worlds.errors import WorldFailed, WorldMissing
from reprise.cluster.worlds.hosts.ssh import bundles, connection
from reprise.cluster.worlds.reference.ssh import site
from reprise.commands.cli import main
from reprise.harness.store import RunFolder

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.long("containers")]


@pytest.fixture(scope="module")
def lab():
    return ssh_lab.lab()


def run(world, statement):
    world.run(between_up_and_down(world, lambda _: statement()))


def left(lab, host):
    """Return the agents, nodes and packet rules on a host."""
    processes = lab.run(host, "ps", "ax", "-o", "args").splitlines()
    tables = lab.run(host, "nft", "list", "tables").splitlines()
    return [line for line in processes if "cluster." in line] + [
        line for line in tables if "reprise" in line
    ]


def wait_until_nothing_is_left(lab, hosts=tuple(range(ssh_lab.COUNT))):
    deadline = time.monotonic() + 15
    while any(left(lab, host) for host in hosts):
        assert time.monotonic() < deadline, [left(lab, host) for host in hosts]
        time.sleep(0.1)


def test_clients_are_cut_off_and_ssh_and_peers_are_not(tmp_path, lab):
    """A node that no client reaches still follows its leader, and its host still takes commands."""
    world = ssh_lab.world(tmp_path / "run", CONFIG)

    async def statement():
        assert "cut-clients" in world.capabilities
        await leader(world)
        await world.cut_clients(["n1"])
        reply = await world.connect("n1").call(Request("status", {}), 300 * MS)
        assert reply.status != "ok"
        await world.pause("n1")
        await world.resume("n1")
        await world.heal()
        assert (await world.connect("n1").call(Request("status", {}), 5 * SECOND)).status == "ok"

    run(world, statement)
    wait_until_nothing_is_left(lab)


def test_without_root_the_nodes_cut_their_own_links(tmp_path, lab):
    """Without the right to drop packets partitions still happen, power is still lost, and
    capabilities say what is missing.
    """
    world = ssh_lab.world(tmp_path / "run", CONFIG, reach=lab.reach(ssh_lab.PLAIN))

    async def statement():
        assert "cut-clients" not in world.capabilities
        old = await leader(world)
        others = [node for node in NODES if node != old]
        await world.cut([link for node in others for link in ((old, node), (node, old))])
        await world.kill(old)
        assert await leader(world, others) != old
        await world.power_loss(old)
        await world.heal()
        await world.start(old)
        with pytest.raises(WorldFailed, match="clients cannot be cut off"):
            await world.cut_clients(["n1"])

    run(world, statement)
    assert json.loads((tmp_path / "run/nodes/n1/config.json").read_text())["undo_log"]


def test_events_of_hosts_with_other_clocks_are_put_in_order(tmp_path, monkeypatch):
    """The offset of each clock is measured: times of nodes fit the run, and the uncertainty is a
    fact.
    """
    monkeypatch.setattr(site, "boot", lambda: "another machine")
    world = ssh_lab.world(tmp_path / "run", CONFIG)

    async def statement():
        await leader(world)
        await world.kill("n1")
        await world.start("n1")
        for node in NODES:
            while not ((state := await world.inspect(node)) and state["applied"]):
                await world.sleep(20 * MS)

    began_ns = time.monotonic_ns()
    run(world, statement)
    trace = world.trace()
    uncertainty_ns = world.facts()["clock_uncertainty_ns"]
    assert 0 < uncertainty_ns < time.monotonic_ns() - began_ns
    assert all(-uncertainty_ns <= event.at_ns <= world.now_ns() for event in trace)
    assert next(event.node for event in trace if isinstance(event, Stopped)) == "n1"
    assert {event.node for event in trace if isinstance(event, Applied)} == set(NODES)


def refused(capsys, lab, *changes, hosts=None):
    """The one line with which a run on these hosts is refused."""
    reach = lab.reach()
    arguments = {
        "--hosts": ",".join(hosts or reach.hosts),
        "--ssh-key": reach.key,
        "--known-hosts": reach.known_hosts,
        **dict(changes),
    }
    words = [word for pair in arguments.items() for word in pair]
    assert main(["run", "register", "--world", "ssh", "--nodes", "3", *words]) == 254
    captured = capsys.readouterr()
    [line] = [line for line in captured.err.splitlines() if "reaching" not in line]
    return line


def test_what_cannot_work_is_refused_before_anything_starts(tmp_path, lab, capsys, monkeypatch):
    """A wrong key, an unknown or changed host key, a host that is not there, one too few: a line
    each, and what to do.
    """
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(connection, "_GIVE_UP_S", 0.1)
    stranger = tmp_path / "stranger"
    subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", stranger], check=True)
    empty = tmp_path / "empty"
    empty.touch()
    other = tmp_path / "other"
    kind, key, *_ = stranger.with_suffix(".pub").read_text().split()
    other.write_text("".join(f"{address} {kind} {key}\n" for address in lab.addresses))
    first, second, third, _ = lab.reach().hosts

    assert "accepts none of your keys" in refused(capsys, lab, ("--ssh-key", str(stranger)))
    unknown = refused(capsys, lab, ("--known-hosts", str(empty)))
    assert "is not known: ssh-ed25519 SHA256:" in unknown
    assert f">>{empty}" in unknown
    assert "has a new host key" in refused(capsys, lab, ("--known-hosts", str(other)))
    away = refused(capsys, lab, hosts=[first, second, f"{third}:1"])
    assert "cannot be reached" in away
    assert "Connection refused" in away
    assert "3 nodes need 3 hosts" in refused(capsys, lab, hosts=[first, second])
    assert "are the same host" in refused(
        capsys, lab, hosts=[first, second, second.replace("root", "plain")]
    )
    assert main(["run", "register", "--hosts", first]) == 254
    assert "--hosts needs --world ssh" in capsys.readouterr().err
    assert "is not a host" in refused(capsys, lab, hosts=[first, second, "a b"])
    assert "only root" in refused(
        capsys, lab, ("--nemesis", "clients"), hosts=lab.reach(ssh_lab.PLAIN).hosts
    )
    monkeypatch.setattr(bundles, "_PYTHONS", ("python9",))
    assert "has no Python 3.11" in refused(capsys, lab)
    assert list(tmp_path.glob("store/*")) == []


@pytest.mark.second_python
def test_a_run_on_hosts_is_valid_and_leaves_no_secret(tmp_path, lab, capsys):
    """The life cycle of data keys keeps its disks, without a key or a late value, and says how to
    repeat it.
    """
    reach = lab.reach()
    store = tmp_path / "store"

    hosts = ",".join(reach.hosts[:3])

    words = f"run lifecycle --world ssh --hosts {hosts} --ssh-key {reach.key}"
    words += f" --known-hosts {reach.known_hosts} --time-limit 8 --store {store} --json --quiet"
    status = main([*words.split(), "-o", "step_ms=400", "--nemesis", "kill", "--keep-disks"])

    results = json.loads(capsys.readouterr().out)
    assert (status, results["valid"], results["world"]) == (0, True, "ssh"), results["evidence"]
    assert results["facts"]["clock_uncertainty_ns"] == 0
    assert f"--hosts {hosts}" in results["command"]
    assert Path(results["report"]).exists()
    assert_operations(store / "latest")
    assert sorted(path.name for path in (store / "latest/nodes/n1").iterdir()) == [
        "config.json",
        "data",
        "node.log",
        "node.times",
        "trace.jsonl",
    ]
    late = late_values(RunFolder(store / "latest").read_history().operations)
    assert late
    assert readable(files_of((store / "latest").resolve()), [*late, *KEYS]) == []
    assert lab.run(0, "ls", "/root/.reprise/runs") == ""


def test_a_host_is_known_by_its_certificate(tmp_path, lab):
    """A line `@cert-authority` is enough, in a file that also has `@revoked`; a revoked authority
    is not.
    """
    authority = tmp_path / "authority"
    subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", authority], check=True)
    key = tmp_path / "host.pub"
    key.write_text(lab.run(0, "cat", "/etc/ssh/ssh_host_ed25519_key.pub"))
    subprocess.run(
        ["ssh-keygen", "-q", "-s", authority, "-h", "-I", "h1", "-n", lab.addresses[0], key],
        check=True,
    )
    certificate = (tmp_path / "host-cert.pub").read_text().strip()
    lab.run(0, "sh", "-c", f"echo {certificate} >/root/host-cert.pub")
    lab.run(0, "/usr/sbin/sshd", "-p", "2222", "-o", "HostCertificate=/root/host-cert.pub")
    known_hosts = tmp_path / "known_hosts"
    public = authority.with_suffix(".pub").read_text()
    other = lab.known_hosts.read_text().splitlines()[1].split(maxsplit=1)[1]
    known_hosts.write_text(f"@revoked * {other}\n@cert-authority 10.* {public}")
    hosts = (f"root@{lab.addresses[0]}:2222", f"root@{lab.addresses[1]}")
    reach = lab.reach(known_hosts=str(known_hosts), hosts=hosts)
    first, second = connection.host_addresses(reach)

    opened = connection.HostConnection(first, reach)
    assert opened.run("echo reached") == (0, "reached")
    opened.close()
    with pytest.raises(WorldMissing, match="is revoked"):
        connection.HostConnection(second, reach)
    known_hosts.write_text(f"@revoked * {public}@cert-authority * {public}")
    with pytest.raises(WorldMissing, match="is revoked"):
        connection.HostConnection(first, reach)
