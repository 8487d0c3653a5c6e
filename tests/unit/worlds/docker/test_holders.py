"""What Docker is asked for when a node gets its address."""

from contextlib import closing
from unittest.mock import Mock

import docker
import pytest

from reprise.cluster.worlds.hosts.docker.holders import start_holder


@pytest.mark.parametrize("version", ["1.41", "1.52"])
def test_no_mac_address_is_asked_for(tmp_path, version):
    """From API 1.52 on, Docker refuses one for the whole container."""
    with closing(docker.DockerClient(f"unix://{tmp_path}/unused", version=version)) as client:
        create = client.api.create_container_from_config = Mock(return_value={"Id": "c0ffee"})
        client.api.inspect_container = Mock(return_value={"Id": "c0ffee", "State": {"Pid": 0}})
        client.api.start = Mock()
        start_holder(client, "n1", "image", run="run", network="net", address="10.213.0.11")

    asked = create.call_args.args[0]
    assert asked["MacAddress"] is None
    assert "10.213.0.11" in str(asked["NetworkingConfig"])
