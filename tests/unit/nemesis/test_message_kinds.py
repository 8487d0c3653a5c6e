"""How messages are told apart, and in which order. Those of RQ and asyncpg follow real runs."""

import json
from random import Random
from string import ascii_lowercase

import pytest

from reprise.cluster.worlds.message_points import MessageWatch
from reprise.nemesis.episodes.message_kinds import kinds_in
from reprise.nemesis.episodes.message_turns import KINDS_MAX, SingleTurns

THERE = (("n1", "db"), (40000, 80))
BACK = (("db", "n1"), (80, 40000))
JOBS = range(12)
RQ = [
    ("PING", "+PONG"),
    ("BLMOVE rq:queue:default rq:queue:default:intermediate LEFT RIGHT 405", "#"),
    ("HGETALL rq:job:55119a31-4cb1-4e60-beef-7116ca5ec3c#", "status queued"),
    ("HSET rq:worker:42dd641f last_heartbeat #", ":0"),
    ("EXPIRE rq:worker:42dd641f 480", ":1"),
    ("MULTI HSET rq:job:# status started EXPIRE rq:worker:42dd641f 240 EXEC", "+OK +QUEUED"),
    ("SET claim:# taken NX EX 2", "+OK"),
    ("HSET invoices # 1", ":1"),
    ("HSET rq:job:# last_heartbeat #", ":0"),
]


def of_client(exchanges):
    watch = MessageWatch()
    for request, answer in exchanges:
        watch.reaches(*THERE, request)
        watch.receives(*BACK, answer)
    return watch.sample


def of_server(exchanges):
    watch = MessageWatch()
    for request, answer in exchanges:
        if request:
            watch.receives(*THERE, request)
        watch.reaches(*BACK, answer)
    return watch.sample


def for_jobs(exchanges):
    return [
        [text.replace("#", str(job)).encode() for text in exchange]
        for job in JOBS
        for exchange in exchanges
    ]


def names(sample):
    """Return the words of each kind, and check that each message is of exactly one."""
    kinds = kinds_in(sample)
    assert {sum(kind.point.matches(message) for kind in kinds) for message in sample} == {1}
    return [kind.name.partition(": ")[2] for kind in kinds]


def random_word(seed):
    return "".join(Random(seed).choices(ascii_lowercase, k=8))


@pytest.mark.parametrize("watched", [of_client, of_server])
@pytest.mark.parametrize("start", [0, 31])
def test_work_comes_before_variants_reads_and_pings(watched, start):
    """Answers go by their requests, and the names do not depend on when the sample began."""
    assert names(watched(for_jobs(RQ)[start:])) == [
        "SET claim taken",
        "HSET invoices",
        "MULTI HSET rq",
        "HSET rq job",
        "BLMOVE rq queue",
        "HSET rq worker",
        "HGETALL rq job",
        "EXPIRE rq worker",
        "PING",
    ]


@pytest.mark.parametrize("head", ["POST /txn HTTP/1.1 Host: store Content-Type: text/json", ""])
def test_a_late_word_tells_the_phases_of_a_commit_apart(head):
    """The id before it comes six times, and makes no kind."""
    requests = [
        head + json.dumps([random_word(job), {"phase": phase}])
        for job in JOBS
        for phase in ("prepare", "prepare", "decide", "decide", "commit", "commit")
    ]

    found = names(of_client((request.encode(), b"ok") for request in requests))

    assert [name.split()[-1] for name in found] == ["commit", "decide", "prepare"]


def test_data_that_comes_again_makes_no_kinds():
    """Ten customers order again and again."""
    requests = [f"{verb} {random_word(seed)}" for seed in range(10) for verb in ("put", "get")]

    assert names(of_client((request.encode(), b"ok") for request in requests * 4)) == ["put", "get"]


def test_encrypted_messages_are_one_kind():
    """Some of their words come again by chance."""
    assert names(of_client((Random(seed).randbytes(200), b"") for seed in range(200))) == ["other"]


def test_prepared_statements_are_known_by_their_answers():
    """The answer with a row has no words, and keeps the plain kind."""
    exchanges = for_jobs(
        [
            ("B\0\0\0.\0__asyncpg_stmt_2__\0", "2\0\0\0\4C\0\0\0\rUPDATE 0\0"),
            ("B\0\0\0.\0__asyncpg_stmt_2__\0", "2\0\0\0\4D\0\0\0\x12\0#"),
            ("B\0\0\0.\0__asyncpg_stmt_3__\0#", "2\0\0\0\4C\0\0\0\x0fINSERT 0 1\0"),
        ]
    )

    assert names(of_client(exchanges)) == ["INSERT statement", "UPDATE statement"]
    assert names(of_server(exchanges)) == ["INSERT", "other", "UPDATE"]


def test_what_a_node_sends_only_at_its_start_comes_last():
    """A statement is prepared with the same first words with which it is called."""
    start = for_jobs([("P\0\0\0.__asyncpg_stmt_#__\0", "1")])[:3]
    polls = for_jobs([("B\0\0\0.\0__asyncpg_stmt_2__\0", "UPDATE 0")])

    assert names(of_client(start + polls)) == ["UPDATE statement", "asyncpg stmt"]


@pytest.mark.parametrize("request_seen", [b"", b"FLUSH all"])
def test_a_rare_answer_and_one_to_an_unseen_request_keep_a_plain_kind(request_seen):
    """The request before it was answered, and is forgotten."""
    exchanges = [*for_jobs([("INCR done #", ":1")]), (request_seen, b":1")]

    assert names(of_server(exchanges)) == ["INCR done", "other"]


def test_turns_carry_over_by_name_and_are_limited_for_each_service():
    """Another service has its own turns at equal messages."""
    kinds = kinds_in(of_client(for_jobs([(random_word(seed), "ok") for seed in range(30)])))
    first, *others = SingleTurns().waiting("worker", kinds)
    later = SingleTurns()

    later.skip([first.name])

    assert later.waiting("worker", kinds) == others
    assert len(later.waiting("web", kinds)) == len(others) + 1 == KINDS_MAX
