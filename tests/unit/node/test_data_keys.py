"""The life cycle of data keys on one node, through crashes at every step."""

from base64 import b64encode

import pytest
from key_lab import BOOTSTRAP, LIFE, change, lab_with_keys, rotation, settled

from reprise.cluster.reference.encryption.errors import (
    KekMismatch,
    KekNotConfigured,
    KekRequiredWithFlag,
    LocalEpochRollback,
    NodeIdCollision,
    SidecarPresentWithoutFlag,
)
from reprise.cluster.reference.encryption.identity import full_node_id
from reprise.cluster.reference.encryption.node_keys import NodeKeys
from reprise.cluster.reference.encryption.payloads import Registration
from reprise.cluster.reference.encryption.sidecar import (
    SIDECAR_NAME,
    ActiveKeys,
    Sidecar,
    SidecarKey,
)
from reprise.cluster.reference.machine.entries import encode_entry, encode_registration_payload
from reprise.cluster.reference.node.crash_points import KEY_POINTS
from reprise.cluster.reference.node.key_guards import check_own_registrations
from reprise.cluster.reference.probe import SilentProbe, SimulatedCrash
from reprise.cluster.reference.raft.messages import Entry
from reprise.cluster.reference.storage.sim_disk import SimDisk
from reprise.cluster.requests import CrashOrder
from reprise.cluster.trace import EpochBegun, Halted, KeysStored
from reprise.harness.checkers.reference.run_keys import KEK, data_key, wrapped_data_key

SECRET = "a value that nobody may read"


def live(lab, steps=LIFE):
    lab.start()
    settled(lab)
    for number, (method, body) in enumerate(steps, start=1):
        change(lab, method, body)
        assert lab.put(f"k{number}", f"{number}: {SECRET}", number).status == "ok"


def bytes_on_disk(lab):
    """The content of every file."""
    found = []
    folders = [""]
    while folders:
        folder = folders.pop()
        for name in lab.disk.list(folder):
            path = f"{folder}/{name}" if folder else name
            try:
                file = lab.disk.open(path)
            except OSError:
                folders.append(path)
                continue
            found.append(file.read(0, file.size()))
            file.close()
    return b"".join(found)


def test_a_life_cycle_ends_with_the_newest_keys_and_all_values():
    """Every value is readable after a power loss, and both cutovers have one index for ever."""
    lab = lab_with_keys()
    live(lab)
    keys = lab.node.state(0)["keys"]
    lab.die(power=True)
    lab.start()
    settled(lab)

    after = lab.node.state(0)["keys"]
    assert (keys["storage"], keys["raft"]) == (5, 4)
    assert {name: after[name] for name in after if name != "epochs"} == {
        name: keys[name] for name in keys if name != "epochs"
    }
    for number in range(1, len(LIFE) + 1):
        assert lab.ask("get", key=f"k{number}").value["value"] == f"{number}: {SECRET}"


def test_after_both_cutovers_no_value_and_no_key_is_on_the_disk():
    """Log, store and sidecar have neither the new values nor any data key or the key
    around them.
    """
    lab = lab_with_keys(snapshot_threshold=4)
    live(lab)
    for number in range(10, 20):
        lab.put(f"k{number}", f"hidden {number}", number)
    written = bytes_on_disk(lab)

    assert b"hidden" not in written
    assert b"1: " + SECRET.encode() in written or lab.node.state(0)["snapshot_index"] > 0
    for key in (KEK, *map(data_key, range(1, 6))):
        assert key not in written


def test_each_process_uses_an_epoch_of_its_own():
    """No pair of data key and epoch belongs to two incarnations."""
    lab = lab_with_keys()
    live(lab)
    for _ in range(3):
        lab.die()
        lab.start()
        settled(lab)
    used = [
        (event.dek_id, event.epoch, event.incarnation)
        for event in lab.trace
        if isinstance(event, EpochBegun)
    ]

    assert len(used) > 6
    assert len({(key_id, epoch) for key_id, epoch, _ in used}) == len(used)


def test_a_node_that_cannot_start_uses_no_epoch():
    """With a wrong key it refuses again and again, and its sidecar stays as it is (HZ-13)."""
    lab = lab_with_keys()
    live(lab, LIFE[:2])
    lab.die()
    before = lab.disk.open(SIDECAR_NAME).read(0, 9999)
    lab.kek = lambda: bytes(32)
    for _ in range(3):
        with pytest.raises(KekMismatch):
            lab.start()

    assert lab.disk.open(SIDECAR_NAME).read(0, 9999) == before


POINTS = [point for point in KEY_POINTS if not point.startswith("adopt.")]


@pytest.mark.slow
@pytest.mark.parametrize("action", ["kill", "power"])
@pytest.mark.parametrize("durability", ["data", "snapshot"])
def test_a_crash_at_any_step_is_repaired_by_the_next_start(action, durability):
    """The node dies at every crash point in turn; the life cycle then goes on to its end."""
    for point in POINTS:
        lab = lab_with_keys(applied_index_durability=durability)
        lab.start()
        settled(lab)
        lab.node.arm(CrashOrder(point=point, action=action))
        done = crashes = 0
        while done < len(LIFE):
            try:
                change(lab, *LIFE[done])
                lab.put(f"k{done}", SECRET, done + 1)
                done += 1
            except SimulatedCrash:
                crashes += 1
                lab.die(power=action == "power")
                lab.start()
                settled(lab)
        keys = lab.node.state(0)["keys"]
        stored = [event for event in lab.trace if isinstance(event, KeysStored)]

        assert crashes == 1, point
        assert (keys["storage"], keys["raft"]) == (5, 4), point
        assert [event.index for event in stored] == sorted(event.index for event in stored), point
        assert not [event for event in lab.trace if isinstance(event, Halted)], point


def test_starts_that_cannot_work_are_refused():
    """Each reason has its own error, and nothing on the disk changes."""
    lab = lab_with_keys()
    live(lab, LIFE[:2])
    lab.die()
    before = bytes_on_disk(lab)
    with pytest.raises(SidecarPresentWithoutFlag):
        lab.start(encryption=False)
    with pytest.raises(NodeIdCollision):
        lab.start(name="n498", peers=("n498", "n784"))
    lab.kek = None
    with pytest.raises(KekRequiredWithFlag):
        lab.start()

    assert bytes_on_disk(lab) == before


def test_a_store_with_data_keys_is_not_opened_without_the_key():
    """A node that was started without its key and got a snapshot would skip every
    encrypted entry.
    """
    lab = lab_with_keys(snapshot_threshold=4)
    live(lab)
    lab.die()
    lab.disk.unlink(SIDECAR_NAME)

    with pytest.raises(KekNotConfigured, match="start n1 with its key"):
        lab.start(encryption=False)


@pytest.mark.parametrize("lost", [False, True], ids=["old copy", "deleted"])
def test_an_old_or_missing_sidecar_is_refused(lost):
    """Its next epoch was used before, so the node would repeat nonces (HZ-14, HZ-21)."""
    lab = lab_with_keys()
    live(lab, LIFE[:2])
    old = lab.disk.open(SIDECAR_NAME).read(0, 9999)
    for _ in range(2):
        lab.die()
        lab.start()
        settled(lab)
    lab.die()
    lab.disk.unlink(SIDECAR_NAME)
    if not lost:
        file = lab.disk.open(SIDECAR_NAME, create=True)
        file.write(0, old)
        file.close()

    with pytest.raises(LocalEpochRollback):
        lab.start()


def node_keys(active, epochs, cutover=0):
    """The keys of n1: `epochs` has (purpose, last epoch) of each data key."""
    keys = NodeKeys(
        node="n1", incarnation=1, disk=SimDisk(), kek=KEK, probe=SilentProbe(), wall_ns=lambda: 0
    )
    known = {
        str(key_id): SidecarKey(purpose, wrapped_data_key(key_id), "2026-01-01T00:00:00Z", epoch)
        for key_id, (purpose, epoch) in epochs.items()
    }
    sidecar = Sidecar(active=active, keys=known, raft_envelope_cutover_index=cutover)
    keys.store(sidecar, "adopt")
    for key_id in epochs:
        keys.load(key_id, wrapped_data_key(key_id))
    return keys


def test_a_new_epoch_is_later_than_those_of_all_earlier_keys():
    """A process keeps its epoch over rotations, and the next key may have a later
    one registered.
    """
    keys = node_keys(ActiveKeys(3, 2), {1: ("storage", 5), 2: ("raft", 9), 3: ("storage", 0)})

    assert keys.begun_epoch("storage") == 6
    assert keys.last_epoch("storage", 4) == 6


def test_a_node_starts_with_entries_under_a_key_that_it_has_yet_to_apply():
    """They cannot be read before the rotation in front of them is applied."""
    epochs = {1: ("storage", 0), 2: ("raft", 1)}
    later = node_keys(ActiveKeys(1, 4), {**epochs, 4: ("raft", 1)}, cutover=5)
    behind = node_keys(ActiveKeys(1, 2), epochs, cutover=5)
    registration = encode_registration_payload(Registration(2, full_node_id("n1"), 7))
    entry = Entry(9, 1, later.wrap(encode_entry(0, registration)))

    check_own_registrations(behind, [entry])
    with pytest.raises(LocalEpochRollback):
        check_own_registrations(later, [entry])


def test_a_request_that_no_replica_could_apply_is_refused():
    """Rotation before bootstrap, a used id, and bytes that are no wrapped key (HZ-16)."""
    lab = lab_with_keys()
    lab.start()
    settled(lab)
    early = lab.ask("admin.RotateDEK", **rotation("storage", 3))
    garbage = lab.ask(
        "admin.BootstrapEncryption",
        **{**BOOTSTRAP, "wrapped_raft_dek": b64encode(bytes(60)).decode()},
    )
    change(lab, *LIFE[0])
    used = lab.ask("admin.RotateDEK", **rotation("storage", 2))
    unknown = lab.ask("admin.RotateDEK", **rotation("both", 3))

    assert [reply.code for reply in (early, garbage, used, unknown)] == [
        *["FailedPrecondition"] * 3,
        "InvalidArgument",
    ]
