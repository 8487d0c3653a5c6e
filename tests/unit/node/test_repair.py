"""Repairs of a node that cannot start: it halts or refuses first, and serves again afterwards."""

from base64 import b64encode

import pytest
from key_lab import LIFE, change, lab_with_keys, settled
from node_lab import Lab

from reprise.cluster.reference.encryption.errors import LocalEpochRollback, SidecarMalformed
from reprise.cluster.reference.encryption.identity import full_node_id
from reprise.cluster.reference.encryption.payloads import Registration
from reprise.cluster.reference.encryption.sidecar import SIDECAR_NAME
from reprise.cluster.reference.machine.entries import encode_registration_payload
from reprise.cluster.reference.node.dump import copy_disk
from reprise.cluster.reference.node.halted import NodeHalted
from reprise.cluster.reference.node.inspection import inspect_disk
from reprise.cluster.reference.node.repair import (
    EPOCHS_LEFT_OUT,
    RepairRefused,
    carry_out,
    plan_epoch,
    plan_resync,
    plan_skip,
)
from reprise.cluster.reference.node.skipped_entries import read_skipped
from reprise.cluster.reference.storage.disk import LockHeld
from reprise.cluster.trace import Applied, EpochBegun


def halted(lab):
    """The halt of the next start."""
    with pytest.raises(NodeHalted) as halt:
        lab.start()
    lab.die()
    return halt.value


def poisoned(error="LocalEpochRollback"):
    """A dead node that halts at a registration with an old epoch, and the halt."""
    lab = Lab()
    lab.lead()
    lab.register("n1", 5)
    with pytest.raises(NodeHalted):
        lab.poison("n1", 4)
    lab.die()
    halt = halted(lab)
    assert halt.error_class == error
    return lab, halt


def content(disk, path):
    file = disk.open(path)
    found = file.read(0, file.size())
    file.close()
    return found


def overwrite(disk, path, data):
    disk.unlink(path)
    file = disk.open(path, create=True)
    file.write(0, data)
    file.close()


def test_a_node_serves_again_after_the_entry_that_halts_it_is_skipped():
    """It halts at every start before; afterwards the row is unchanged, also after
    further restarts.
    """
    lab, halt = poisoned()
    carry_out(lab.disk, plan_skip(copy_disk(lab.disk), halt.index, "one careless call", halt))

    for sequence in (1, 2):
        lab.lead()
        assert lab.put("k", sequence, sequence).status == "ok"
        assert lab.register("n1", 4).code == "FailedPrecondition"
        lab.die(power=True)
    skipped = [event.index for event in lab.trace if getattr(event, "decision", "") == "skipped"]
    assert skipped == [halt.index]
    assert [entry.reason for entry in read_skipped(lab.disk, 0)] == ["one careless call"]
    (shown,) = inspect_disk(copy_disk(lab.disk))["groups"]["0"]["skipped"]
    assert (shown["index"], shown["reason"]) == (halt.index, "one careless call")


def test_a_second_skipped_entry_keeps_the_first_and_a_copy_of_the_list():
    """Two entries that halt are skipped one after the other."""
    lab, halt = poisoned()
    carry_out(lab.disk, plan_skip(copy_disk(lab.disk), halt.index, "first", halt))
    lab.lead()
    with pytest.raises(NodeHalted):
        lab.poison("n1", 3)
    lab.die()
    second = halted(lab)
    kept = carry_out(lab.disk, plan_skip(copy_disk(lab.disk), second.index, "second", second))
    lab.lead()

    assert [entry.reason for entry in read_skipped(lab.disk, 0)] == ["first", "second"]
    assert b"second" not in content(lab.disk, kept)
    assert b"first" in content(lab.disk, kept)


@pytest.mark.parametrize(
    ("index", "error_class", "words"),
    [
        (7, "LocalEpochRollback", "halts at entry"),
        (0, "RegistryStorageFailed", "only this node halts"),
    ],
)
def test_only_the_entry_that_halts_every_replica_is_skipped(index, error_class, words):
    """Another entry, or one that only this replica cannot apply, would make it differ from the
    others.
    """
    lab, halt = poisoned()
    halt.error_class = error_class
    with pytest.raises(RepairRefused, match=words):
        plan_skip(copy_disk(lab.disk), index or halt.index, "", halt)
    with pytest.raises(RepairRefused, match="does not halt"):
        plan_skip(copy_disk(lab.disk), halt.index, "", None)


def test_a_running_node_is_not_repaired():
    """The lock of its folder is held."""
    lab, halt = poisoned()
    repair = plan_skip(copy_disk(lab.disk), halt.index, "", halt)
    lock = lab.disk.lock("LOCK")
    with pytest.raises(LockHeld):
        carry_out(lab.disk, repair)
    lock.release()
    assert read_skipped(lab.disk, 0) == ()


def used_epochs(lab):
    return {(event.dek_id, event.epoch) for event in lab.trace if isinstance(event, EpochBegun)}


def restarted(steps):
    """A dead node with data keys that has started three times, and its sidecar from before."""
    lab = lab_with_keys()
    lab.start()
    settled(lab)
    for step in LIFE[:steps]:
        change(lab, *step)
    old = content(lab.disk, SIDECAR_NAME)
    for _ in range(2):
        lab.die()
        lab.start()
        settled(lab)
    lab.put("k", "kept", 1)
    return lab, old


def check_new_epochs(lab):
    """The node serves, has its values, and encrypts under epochs that it never used."""
    before = used_epochs(lab)
    reported = len(lab.trace)
    lab.start()
    settled(lab)
    assert lab.ask("get", key="k").value["value"] == "kept"
    assert lab.put("k", "new", 2).status == "ok"
    begun = {(e.dek_id, e.epoch) for e in lab.trace[reported:] if isinstance(e, EpochBegun)}
    assert begun
    assert not begun & before


@pytest.mark.parametrize("steps", [2, len(LIFE)])
@pytest.mark.parametrize("lost", [False, True], ids=["old copy", "deleted"])
def test_a_new_epoch_lets_a_node_with_an_old_sidecar_start(lost, steps):
    """It is refused first; the keys then come from its own store."""
    lab, old = restarted(steps)
    lab.die()
    with pytest.raises(RepairRefused, match="has every registered epoch"):
        plan_epoch(copy_disk(lab.disk), None, 0)
    overwrite(lab.disk, SIDECAR_NAME, old)
    if lost:
        lab.disk.unlink(SIDECAR_NAME)
    with pytest.raises(LocalEpochRollback):
        lab.start()

    carry_out(lab.disk, plan_epoch(copy_disk(lab.disk), None, 0))

    check_new_epochs(lab)


def test_a_damaged_sidecar_is_replaced_even_if_no_epoch_is_registered():
    """The node refuses to start with it, so it must not be told to start."""
    lab = lab_with_keys()
    lab.start()
    settled(lab)
    change(lab, *LIFE[0])
    lab.die()
    overwrite(lab.disk, SIDECAR_NAME, b"{")
    with pytest.raises(SidecarMalformed):
        lab.start()

    carry_out(lab.disk, plan_epoch(copy_disk(lab.disk), None, 0))
    lab.start()
    settled(lab)
    assert lab.put("k", "new", 1).status == "ok"


def test_a_damaged_sidecar_without_keys_in_the_store_comes_from_the_cluster():
    """The answer names the command that can help."""
    lab = lab_with_keys()
    lab.start()
    settled(lab)
    lab.die()
    with pytest.raises(RepairRefused, match="start it"):
        plan_epoch(copy_disk(lab.disk), None, 0)
    lab.disk.open(SIDECAR_NAME, create=True).close()
    with pytest.raises(RepairRefused, match="use resync-sidecar"):
        plan_epoch(copy_disk(lab.disk), None, 0)


def test_an_epoch_that_the_node_has_used_is_refused():
    """So is one that leaves none for later starts."""
    lab, _ = restarted(2)
    lab.die()
    for epoch, words in ((1, "has used epoch"), (0xFFFF, "no epochs are left")):
        with pytest.raises(RepairRefused, match=words):
            plan_epoch(copy_disk(lab.disk), epoch, 0)


def test_the_cluster_gives_a_damaged_sidecar_back():
    """It is refused first; keys and epochs then come from the leader's answer, which is the same
    for every caller.
    """
    lab, _ = restarted(len(LIFE))
    answer = lab.ask("admin.ResyncSidecar", caller_full_node_id=full_node_id("n1")).value
    other = lab.ask("admin.ResyncSidecar", caller_full_node_id=7).value
    lab.die()
    overwrite(lab.disk, SIDECAR_NAME, b"{")
    with pytest.raises(SidecarMalformed):
        lab.start()

    repair = plan_resync(copy_disk(lab.disk), answer, 0)
    carry_out(lab.disk, repair)

    assert other["writer_registry_for_caller"] == {}
    assert max(answer["writer_registry_for_caller"].values()) + EPOCHS_LEFT_OUT > 16
    check_new_epochs(lab)


def test_a_node_without_any_known_epoch_gets_its_sidecar_from_the_cluster():
    """Neither its own store nor the leader has one: it was lost before its first registration."""
    lab, _ = restarted(2)
    answer = lab.ask("admin.ResyncSidecar", caller_full_node_id=7).value
    assert answer["writer_registry_for_caller"] == {}
    fresh = lab_with_keys()
    fresh.start()
    fresh.die()

    repair = plan_resync(copy_disk(fresh.disk), answer, 0)
    assert f"the next epoch is {EPOCHS_LEFT_OUT + 1}" in repair.text


def test_the_keys_of_another_cluster_are_refused():
    """A node that has other bytes under the same id would lose its values."""
    lab, _ = restarted(2)
    answer = lab.ask("admin.ResyncSidecar", caller_full_node_id=1).value
    lab.die()
    answer["wrapped_deks_by_id"]["1"] = b64encode(bytes(60)).decode()
    with pytest.raises(RepairRefused, match="another cluster"):
        plan_resync(copy_disk(lab.disk), answer, 0)


def test_an_entry_that_replaced_the_skipped_one_is_applied():
    """The list names the term, too."""
    lab, halt = poisoned()
    repair = plan_skip(copy_disk(lab.disk), halt.index, "", halt)
    carry_out(lab.disk, repair)
    other = content(lab.disk, "g0/skipped.json").replace(b'"term": 1', b'"term": 9')
    overwrite(lab.disk, "g0/skipped.json", other)

    assert halted(lab).index == halt.index
    assert not [e for e in lab.trace if isinstance(e, Applied) and e.decision == "skipped"]


def test_another_group_of_a_node_serves_again_too():
    """Only its own list is written, and the other group is unaffected."""
    lab = Lab(groups=2)
    lab.lead()
    writer = {"dek_id": 1, "full_node_id": full_node_id("n1")}
    assert lab.ask("inspect.register", 1, **writer, local_epoch=5).status == "ok"
    payload = encode_registration_payload(Registration(1, full_node_id("n1"), 4))
    with pytest.raises(NodeHalted):
        lab.ask("inspect.propose_raw", 1, payload=payload.hex())
    lab.die()
    (halt,) = lab.start().halted
    lab.die()
    carry_out(lab.disk, plan_skip(copy_disk(lab.disk), halt.index, "", halt))

    assert not lab.lead().halted
    assert (len(read_skipped(lab.disk, 0)), len(read_skipped(lab.disk, 1))) == (0, 1)
    assert lab.ask("inspect.register", 1, **writer, local_epoch=6).status == "ok"
