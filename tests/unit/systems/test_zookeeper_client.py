"""The client of ZooKeeper acknowledges only what the ensemble has decided."""

from types import SimpleNamespace
from unittest.mock import Mock

from kazoo.client import KazooClient
from kazoo.exceptions import NoNodeError

from reprise.cluster.systems.zookeeper import ZooKeeperClient


def test_a_delete_is_sent_also_through_a_server_that_lacks_the_key(monkeypatch):
    """A follower that is behind answers reads from its own data."""
    sent = Mock()
    monkeypatch.setattr(KazooClient, "start", Mock())
    monkeypatch.setattr(KazooClient, "get_children", Mock(side_effect=NoNodeError))
    monkeypatch.setattr(KazooClient, "delete_async", sent)

    ZooKeeperClient(SimpleNamespace(address="127.0.0.1", port=1)).delete("spare")

    assert sent.call_args.args[0] == "/spare"
