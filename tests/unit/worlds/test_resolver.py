"""What the resolver of containers answers."""

import pytest
from dns import message, rcode

from reprise.cluster.systems.compose.deployment import Container
from reprise.cluster.worlds.images.resolver import answer, zone_of

ADDRESSES = {"web-1": "10.0.0.1", "web-2": "10.0.0.2"}
CONTAINERS = {
    node: Container(image="", image_id="", command=(), names=(node, "Web")) for node in ADDRESSES
}
ZONE = zone_of(CONTAINERS, ADDRESSES)


@pytest.mark.parametrize(
    ("name", "kind", "code", "values"),
    [
        ("web-2", "A", rcode.NOERROR, ["10.0.0.2"]),
        ("WEB", "A", rcode.NOERROR, ["10.0.0.1", "10.0.0.2"]),
        ("web", "AAAA", rcode.NOERROR, []),
        ("1.0.0.10.in-addr.arpa", "PTR", rcode.NOERROR, ["web-1."]),
        ("elsewhere.example", "A", rcode.NXDOMAIN, []),
    ],
)
def test_only_the_names_of_the_project_exist(name, kind, code, values):
    """A name without IPv6 still exists: musl would drop its IPv4 address otherwise."""
    query = message.make_query(name, kind)

    response = message.from_wire(answer(query.to_wire(), ZONE))

    assert query.is_response(response)
    assert response.rcode() == code
    assert [str(value) for records in response.answer for value in records] == values


@pytest.mark.parametrize("query", [b"", b"hello", b"\xff" * 40])
def test_what_is_no_query_gets_no_answer(query):
    """The resolver goes on."""
    assert answer(query, ZONE) is None
