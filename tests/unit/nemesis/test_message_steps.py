"""Which messages become crash points."""

from collections import Counter

import pytest

from reprise.cluster.worlds.message_points import (
    MessagePoint,
    MessageWatch,
    SampledMessage,
    words_of,
)
from reprise.cluster.worlds.tape import Stream
from reprise.harness.errors import UserMistake
from reprise.nemesis.episodes.message_kinds import is_enough, kinds_in
from reprise.nemesis.episodes.message_turns import LearnedMessages
from reprise.nemesis.episodes.steps import check_steps


def sent(text, *, is_answer=False):
    return SampledMessage("n2", tuple(text.split()), is_answer, content=tuple(text.split()))


def chosen(sample, count):
    learned = LearnedMessages()
    learned.see(kinds_in(sample))
    return [learned.choose(Stream("message", seed))[0] for seed in range(count)]


@pytest.mark.parametrize(
    ("data", "words"),
    [
        (b"*3\r\n$4\r\nSREM\r\n$7\r\njob:a1f\r\n$2\r\n17\r\n", "SREM job"),
        (b"Q\0\0\0\x45delete from jobs", "delete from jobs"),
        (b"\x01\xff\x00", ""),
    ],
)
def test_a_message_is_known_by_its_first_words(data, words):
    """Ids and lengths are left out."""
    assert " ".join(words_of(data)) == words


def test_a_rare_message_gets_its_turn_among_heartbeats():
    """A crash at a random message would hit it once in 250 times."""
    sample = [sent("ping")] * 500 + [sent("claim"), sent("finish")] * 2

    words = Counter(point.words[0] for point in chosen(sample, 5))

    assert words == {"ping": 3, "claim": 1, "finish": 1}


@pytest.mark.parametrize("is_answer", [True, False])
def test_most_crashes_come_after_a_request_or_before_an_answer(is_answer):
    """The other side is tried too."""
    sides = Counter(point.after for point in chosen([sent("ok", is_answer=is_answer)], 100))

    assert sides[not is_answer] > sides[is_answer] > 0


def test_the_first_round_has_each_kind_once_and_all_on_one_side():
    """So a crash falls between any two messages that follow each other."""
    steps = [sent(letter * 2) for letter in "abcdefghijklmnopqrst"]

    points = chosen([sent("ping")] * 500 + steps * 2, 21)

    assert len({point.words for point in points}) == 21
    assert len({point.after for point in points}) == 1
    assert points[-1].words == ("ping",)


@pytest.mark.parametrize(
    ("kinds", "times", "enough"), [(2, 20, True), (40, 1, False), (40, 4, True), (200, 1, True)]
)
def test_a_node_with_many_kinds_of_message_is_watched_for_longer(kinds, times, enough):
    """Messages that never come again do not prolong that without end."""
    assert is_enough([sent("x" * size) for size in range(kinds)] * times) is enough


def test_each_node_counts_its_own_messages_and_only_one_is_struck():
    """Messages to another receiver do not count."""
    watch = MessageWatch(MessagePoint("n3", ("vote",), after=True), 2)
    links = [("n1", "n3"), ("n2", "n3"), ("n1", "n2"), ("n2", "n3"), ("n1", "n3")]

    reached = [watch.reaches(link, (40000, 80), b"vote yes") for link in links]

    assert reached == [False, False, False, True, False]


@pytest.mark.parametrize(
    ("words", "message"),
    [
        ("during n1 put 1", "'during' is unknown"),
        ("after n9 put 1", "the receiver 'n9' is unknown"),
        ("after n1 'put k1' 1", "two letters or more"),
        ("after n1 put 0", "counted from 1"),
        ("after n1 put 1 k1", "commit -prepare"),
        ("after system put 1 -get -", "commit -prepare"),
    ],
)
def test_a_message_that_can_never_come_is_refused(words, message):
    """The run would wait for it in vain."""
    with pytest.raises(UserMistake, match=message):
        check_steps({"steps": [f"crash-at-send all kill {words}"]}, ["n1"])
