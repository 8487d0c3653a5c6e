"""The byte format of connections: decoding returns what was encoded, and refuses anything else."""

from __future__ import annotations

import struct

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from reprise.cluster.reference.node.frames import (
    FRAME_BYTES_MAX,
    FrameDamaged,
    FrameReader,
    FrameTooLarge,
    Hello,
    PeerFrame,
    RejectionFrame,
    ReplyFrame,
    RequestFrame,
    decode_hello,
    decode_peer_frame,
    decode_reply_frame,
    decode_request_frame,
    frame,
)
from reprise.cluster.reference.raft.messages import Append, Entry, VoteReply
from reprise.cluster.requests import Reply, Request

HELLO = Hello(version=1, kind="peer", cluster="c", node="n1", incarnation=2, to="n2")


def body_of(data: bytes) -> bytes:
    (body,) = FrameReader().feed(data)
    return body


def test_every_kind_of_frame_comes_out_as_it_went_in():
    """A word of each kind survives its frame."""
    append = Append("n1", "n2", 3, 4, 3, 4, (Entry(5, 3, b"\x00data"),))
    ask = RequestFrame(7, Request("kv", {"key": "k", "value": [1, None, "x"]}, 1))
    answer = ReplyFrame(7, Reply(status="ok", value={"index": 9}))

    assert decode_hello(body_of(frame(HELLO))) == HELLO
    assert PeerFrame(1, append) == decode_peer_frame(body_of(frame(PeerFrame(1, append))))
    assert ask == decode_request_frame(body_of(frame(ask)))
    assert answer == decode_reply_frame(body_of(frame(answer)))
    assert RejectionFrame("no") == decode_reply_frame(body_of(frame(RejectionFrame("no"))))


def test_a_hello_of_an_earlier_release_says_that_its_sender_has_no_versions():
    """Earlier releases end the message after the name of the receiver."""
    earlier = msgspec.msgpack.encode(["hello", 1, "peer", "c", "n1", 2, "n2"])

    assert decode_hello(earlier) == HELLO
    assert not decode_hello(earlier).mvcc


@pytest.mark.slow
@given(st.lists(st.binary(max_size=300), max_size=8), st.lists(st.integers(1, 400)))
def test_a_stream_may_be_cut_anywhere(values, cuts):
    """However TCP cuts the stream into pieces, the same bodies come out in order."""
    frames = [
        frame(RequestFrame(number, Request("kv", {"v": value})))
        for number, value in enumerate(values)
    ]
    stream = b"".join(frames)
    reader = FrameReader()
    bodies = []
    for cut in [*cuts, len(stream)]:
        piece, stream = stream[:cut], stream[cut:]
        bodies += reader.feed(piece)
    bodies += reader.feed(stream)

    assert values == [decode_request_frame(body).request.body["v"] for body in bodies]


@pytest.mark.slow
@given(st.data())
def test_a_flipped_bit_is_noticed(data):
    """One flipped bit in checksum or body ends the line instead of changing a word."""
    whole = bytearray(frame(HELLO))
    bit = data.draw(st.integers(8 * 4, 8 * len(whole) - 1))
    whole[bit // 8] ^= 1 << bit % 8

    with pytest.raises(FrameDamaged, match="checksum"):
        FrameReader().feed(bytes(whole))


def test_a_frame_over_the_limit_is_refused_before_it_is_collected():
    """A head that announces more than the limit ends the line at once: nobody's memory fills up."""
    head = struct.pack(">II", FRAME_BYTES_MAX + 1, 0)

    with pytest.raises(FrameDamaged, match="are allowed"):
        FrameReader().feed(head)


def test_a_message_at_the_limit_passes_and_one_above_it_is_not_sent():
    """The longest body goes through; a longer one is the caller's mistake, and nothing is sent."""
    space = FRAME_BYTES_MAX - (len(frame(RejectionFrame("x" * 70_000))) - 8 - 70_000)

    assert len(body_of(frame(RejectionFrame("x" * space)))) == FRAME_BYTES_MAX
    with pytest.raises(FrameTooLarge):
        frame(RejectionFrame("x" * (space + 1)))


@pytest.mark.parametrize(
    ("decode", "word"),
    [
        (decode_hello, RejectionFrame("no")),
        (decode_peer_frame, RequestFrame(1, Request("kv", {}))),
        (decode_request_frame, PeerFrame(0, VoteReply("n1", "n2", 1, False, True))),
        (decode_reply_frame, HELLO),
    ],
)
def test_a_whole_frame_of_the_wrong_kind_is_damage(decode, word):
    """A word that does not belong on this line is refused as damage of the line."""
    with pytest.raises(FrameDamaged, match="unexpected content of a complete frame"):
        decode(body_of(frame(word)))
