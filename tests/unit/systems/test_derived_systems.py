"""A user derives a system from a built-in one, and takes methods away from it or its client."""

import asyncio
from types import SimpleNamespace
from unittest.mock import AsyncMock

import pytest

import reprise
from reprise.cluster.systems.attributes import check_attributes
from reprise.cluster.systems.catalogue import SHIPPED
from reprise.cluster.systems.client_methods import methods_of
from reprise.cluster.systems.system import Service, System, changes_members
from reprise.commands.campaign.project.systems import load_system
from reprise.commands.campaign.systems.known_client import known_methods
from reprise.harness.errors import UserMistake

HOOKS = [
    *("prepare", "launcher", "environment", "after_start", "ready", "repair", "setup", "leader"),
    *("recover", "remove_member", "add_member", "promote_member"),
]


def system_in(folder, text):
    (folder / "derived.py").write_text(f"import reprise\n{text}")
    return load_system(str(folder / "derived.py"))


@pytest.mark.parametrize("entry", SHIPPED, ids=lambda entry: entry.name)
def test_each_built_in_system_is_a_public_name_that_a_file_can_derive_from(tmp_path, entry):
    """The file's system is its own class, not the imported one."""
    kind = system_in(tmp_path, f"from reprise import {entry.attr}\nclass Own({entry.attr}): pass")

    assert kind.__bases__ == (entry.load(),)


@pytest.mark.parametrize("hook", HOOKS)
@pytest.mark.parametrize("by_mixin", [False, True])
def test_a_hook_that_is_none_is_as_if_no_parent_had_it(hook, by_mixin):
    """Everything that asks whether a system has a hook compares it with that of `System`."""
    parent = type("Parent", (reprise.Etcd,), {hook: lambda *_: None})
    mixin = type("Without", (), {hook: None} if by_mixin else {})

    kind = type("Own", (mixin, parent), {} if by_mixin else {hook: None})

    check_attributes(kind)
    assert getattr(kind, hook) is getattr(System, hook)
    assert changes_members(kind) is (hook != "remove_member")


def test_a_service_may_give_up_its_client():
    """Only the system needs one."""
    parent = type("Parent", (Service,), {"client": lambda *_: None})

    assert type("Own", (parent,), {"client": None}).client is Service.client


@pytest.mark.parametrize("method", ["command", "client"])
def test_a_system_cannot_give_up_a_required_method(tmp_path, method):
    """The message names it."""
    with pytest.raises(UserMistake, match=method):
        system_in(tmp_path, f"class Own(reprise.Etcd): {method} = None")


@pytest.mark.parametrize("annotation", ["", " -> Client"])
def test_a_method_of_a_client_that_is_none_is_not_planned_with(tmp_path, annotation):
    """Its other methods stay."""
    kind = system_in(
        tmp_path,
        "class Client(reprise.EtcdClient): __doc__, watch = 'Own.', None\n"
        "class Own(reprise.Etcd):\n"
        f"    def client(self, node){annotation}: return Client(node)\n",
    )

    assert known_methods(reprise.Etcd()) - known_methods(kind()) == {"watch"}


def test_one_client_may_give_up_a_method_and_no_property_is_run():
    """A property may need a connection."""

    class Client:
        status = property(lambda _: 1 / 0)

        def __init__(self):
            self.cas = None

        def cas(self):
            pass

    assert methods_of(Client()) & {"cas", "status"} == {"status"}


def test_a_built_in_client_still_works_without_a_method_that_it_uses_itself():
    """A read of NATS begins with what `newest_revision` does."""
    client = object.__new__(type("Own", (reprise.NatsClient,), {"newest_revision": None}))
    client.stream = AsyncMock()
    client.stream.publish.return_value = SimpleNamespace(seq=0)

    assert asyncio.run(client.elements()) == []


@pytest.mark.parametrize(
    ("replaced", "lost"),
    [
        ("leader", set()),
        ("add_member", {"promote_member"}),
        ("client", {"save_backup", "restore_backup"}),
        ("command", {"save_backup", "restore_backup", "on_wiped_disk", "wiped_disk_message"}),
    ],
)
def test_a_subclass_of_a_built_in_system_inherits_no_hook_that_rests_on_what_it_replaces(
    replaced, lost
):
    """One with a login or other files was right before these hooks came, and must stay so."""
    names = {"promote_member", "save_backup", "restore_backup", "on_wiped_disk"}
    names.add("wiped_disk_message")

    kind = type("Own", (reprise.Etcd,), {replaced: lambda *_: None})

    check_attributes(kind)
    assert {name for name in names if getattr(kind, name) != getattr(reprise.Etcd, name)} == lost
