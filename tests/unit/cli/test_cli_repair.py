"""``repair`` on the folder of a stopped node: what it writes, and how it refuses."""

import os

import pytest
from key_lab import LIFE, change, lab_with_keys, settled
from node_lab import Lab, write_out

from reprise.cluster.reference.encryption.sidecar import SIDECAR_NAME
from reprise.cluster.reference.node.halted import NodeHalted
from reprise.commands.cli.reference.repair import command
from reprise.harness.errors import UserMistake

OTHER_USER = 12345


def run(*arguments):
    """The exit code of a command."""
    return command.main([str(argument) for argument in arguments], standalone_mode=False)


@pytest.fixture
def encrypted(tmp_path):
    """The data folder of a stopped node with data keys."""
    lab = lab_with_keys()
    lab.start()
    settled(lab)
    for step in LIFE[:2]:
        change(lab, *step)
    lab.die()
    write_out(lab, tmp_path / "data")
    return tmp_path / "data"


@pytest.mark.parametrize("lost", [False, True], ids=["old copy", "deleted"])
def test_a_file_that_root_repairs_still_belongs_to_the_user_of_the_node(encrypted, lost):
    """The new file gets the owner of the old one, or of the folder."""
    if os.geteuid() != 0:
        pytest.skip("only root can give files to another user")
    sidecar = encrypted / SIDECAR_NAME
    os.chown(encrypted if lost else sidecar, OTHER_USER, OTHER_USER)
    if lost:
        sidecar.unlink()

    assert run("set-epoch", encrypted, "--epoch", 100, "--yes") == 0

    written = sorted(encrypted.glob(f"{SIDECAR_NAME}*"))
    assert len(written) == 2 - lost
    assert {(at.stat().st_uid, at.stat().st_gid) for at in written} == {(OTHER_USER, OTHER_USER)}


@pytest.mark.parametrize("mvcc", [False, True])
@pytest.mark.parametrize("store", ["store", "store.backup"])
def test_an_entry_is_skipped_on_a_store_with_versions_too(tmp_path, mvcc, store):
    """The command finds out by itself whether the node keeps versions, also after a crash that left
    the store under its other name.
    """
    lab = Lab(mvcc=mvcc)
    lab.lead()
    assert lab.put("k", "kept", 1).status == "ok"
    lab.register("n1", 5)
    with pytest.raises(NodeHalted) as halt:
        lab.poison("n1", 4)
    lab.die()
    write_out(lab, tmp_path / "data")
    (tmp_path / "data/g0/store").rename(tmp_path / "data/g0" / store)

    skip = ["--index", halt.value.index, "--reason", "a careless call", "--yes"]
    assert run("skip-entry", tmp_path / "data", *skip) == 0
    assert "a careless call" in (tmp_path / "data/g0/skipped.json").read_text()


def test_a_damaged_store_is_refused_in_one_line(encrypted):
    """The disk is the cause, not a defect of the command."""
    for at in (encrypted / "g0/store").iterdir():
        at.write_bytes(b"no store " * 1000)
    with pytest.raises(UserMistake, match="cannot be repaired: StoreRefused: ") as refusal:
        run("set-epoch", encrypted, "--yes")
    assert "\n" not in str(refusal.value)
