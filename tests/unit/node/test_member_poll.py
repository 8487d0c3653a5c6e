"""Before a cutover the leader asks every member, voters and learners, whether it can encrypt."""

import pytest
from key_lab import BOOTSTRAP, change, lab_with_keys, settled
from node_lab import MS, Lab

from reprise.cluster.reference.encryption.identity import full_node_id
from reprise.cluster.reference.raft.messages import Capability, CapabilityRequest

N2 = full_node_id("n2")
CUTOVERS = ("EnableStorageEnvelope", "EnableRaftEnvelope")


def with_learner():
    """A leader with data keys, and a learner n2 whose answers the test makes up."""
    lab = lab_with_keys()
    lab.start()
    settled(lab)
    change(lab, "BootstrapEncryption", BOOTSTRAP)
    assert lab.ask("membership.change", adds=["n2"]).status == "ok"
    return lab


def asked(lab):
    return [message.to for message, _ in lab.sent if isinstance(message, CapabilityRequest)]


def answer(lab, *, capable=True, full_id=N2):
    lab.receive(Capability("n2", "n1", 1, capable, full_id))


@pytest.mark.parametrize("method", CUTOVERS)
def test_a_cutover_waits_until_every_member_can_encrypt(method):
    """It is proposed after the learner's answer and not before, and no other change of keys comes
    between.
    """
    lab = with_learner()
    number = lab._numbers + 1
    assert lab.ask(f"admin.{method}") is None
    applied = lab.node.state(0)["last_index"]
    lab.wake(20 * MS)
    assert lab.ask(f"admin.{method}").code == "Unavailable"
    assert lab.node.state(0)["last_index"] == applied

    answer(lab)

    assert set(asked(lab)) == {"n2"}
    assert lab.answers[number].status == "ok"
    assert lab.ask(f"admin.{method}").value["decision"] == "noop"


@pytest.mark.parametrize(
    ("reply", "words"),
    [
        ({"capable": False}, "n2 is started without data keys"),
        ({"full_id": 7}, "n2 writes under the id 0000000000000007"),
        (None, "no answer from n2"),
    ],
)
def test_a_cutover_that_a_member_cannot_follow_is_refused(reply, words):
    """The refusal is definite and names the member, and nothing is in the log."""
    lab = with_learner()
    last = lab.node.state(0)["last_index"]
    number = lab._numbers + 1
    lab.ask("admin.EnableStorageEnvelope")
    if reply is None:
        lab.wake(250 * MS)
    else:
        answer(lab, **reply)

    refusal = lab.answers[number]
    assert (refusal.status, refusal.definite, refusal.code) == (
        "refused",
        True,
        "FailedPrecondition",
    )
    assert words in refusal.message
    assert lab.node.state(0)["last_index"] == last


@pytest.mark.parametrize("capable", [False, True])
def test_a_member_tells_whether_it_can_encrypt(capable):
    """With data keys it can; without them it cannot."""
    lab = lab_with_keys() if capable else Lab()
    lab.start()
    lab.receive(CapabilityRequest("n2", "n1", 1))
    (reply,) = [message for message, _ in lab.sent if isinstance(message, Capability)]

    assert (reply.to, reply.capable, reply.full_node_id) == ("n2", capable, full_node_id("n1"))
