"""Parts of the simulator of programs, each by itself: scheduler, clocks, links, filter, signals."""

from __future__ import annotations

import ctypes
import errno
import os
import select
import signal
import struct
import time
from collections.abc import Iterator
from itertools import chain, repeat
from pathlib import Path
from random import Random
from types import SimpleNamespace

import pytest

from reprise.cluster.worlds.hosts.simulator.clocks import (
    EPOCH_NS,
    MILLISECOND_NS,
    SECOND_NS,
    GuestClock,
)
from reprise.cluster.worlds.hosts.simulator.cycles import resting_state
from reprise.cluster.worlds.hosts.simulator.guests import GuestNode, Pollers, Thread
from reprise.cluster.worlds.hosts.simulator.links import CLIENTS, SimLinks, retry_ns
from reprise.cluster.worlds.hosts.simulator.prepared import _pack, _unpack
from reprise.cluster.worlds.hosts.simulator.scheduler import (
    MONOTONIC,
    NEVER,
    NOW,
    WALL,
    ThreadScheduler,
    throw,
)
from reprise.cluster.worlds.hosts.simulator.spins import Spins
from reprise.cluster.worlds.hosts.simulator.system_calls import (
    HARMLESS,
    NUMBERS,
    REAL_PAUSE,
    SHORTCUTS,
    seccomp_filter,
)
from reprise.cluster.worlds.linux.abi import call as call_library
from reprise.cluster.worlds.world import LinkFault

MS = MILLISECOND_NS


class Idle(Exception):
    """No thread has run for an hour."""


def draws(*first: float, then: float = 0.5):
    return chain(first, repeat(then)).__next__


def scheduler_with(draw) -> ThreadScheduler:
    scheduler = ThreadScheduler(memoryview(bytearray(64)).cast("q"), draw)
    scheduler.clock[WALL] = EPOCH_NS
    scheduler.at(3600 * SECOND_NS, throw, Idle())
    return scheduler


def thread_of(node: GuestNode | None = None, tid: int = 2) -> Thread:
    program = SimpleNamespace(node=node or GuestNode("n1", "10.0.0.1", 0))
    return Thread(tid, SimpleNamespace(program=program, threads={}, used_ns=0, stopped=False))


def test_the_clock_jumps_to_timers_which_fire_by_time_and_then_as_they_were_set() -> None:
    """One that was cancelled does not fire."""
    scheduler, fired, thread = scheduler_with(draws()), [], thread_of()
    for when_ns, name in ((7, "c"), (5, "a"), (5, "b"), (9, "late")):
        scheduler.at(when_ns, lambda timer: fired.append((scheduler.clock[NOW], timer)), name)
    scheduler.cancel(scheduler.at(6, fired.append, "cancelled"))
    scheduler.park(thread, 8)

    assert scheduler.next_thread() is thread
    assert (fired, scheduler.clock[NOW]) == ([(5, "a"), (5, "b"), (7, "c")], 8)


def test_the_pollers_of_a_node_are_ready_in_the_order_in_which_they_came() -> None:
    """Not in that of their descriptors. One whose pipe is empty waits, one that left is ignored."""
    pollers, pipes = Pollers(), [os.pipe() for _ in range(4)]
    late, idle, left, early = threads = [thread_of() for _ in pipes]
    for thread, (reading, writing) in zip(threads, pipes, strict=True):
        thread.polled = {reading: select.POLLIN}
        os.write(writing, b"" if thread is idle else b"x")
    for thread in (early, idle, left, late):
        pollers.add(thread)
    pollers.discard(left)

    ready = pollers.ready()
    for descriptor in chain(*pipes):
        os.close(descriptor)

    assert ready == [early, late]


def test_a_thread_that_is_woken_early_and_twice_runs_once() -> None:
    """Its old timer does not end its next wait."""
    scheduler, thread = scheduler_with(draws()), thread_of()
    scheduler.park(thread, SECOND_NS)
    scheduler.wake(thread)
    scheduler.wake(thread)

    assert (scheduler.next_thread(), scheduler.clock[NOW], thread.again) == (thread, 0, True)
    scheduler.park(thread, NEVER)
    with pytest.raises(Idle):
        scheduler.next_thread()


def test_the_draw_alone_chooses_among_the_threads_that_are_ready() -> None:
    """Each of three can come first."""

    def first(draw: float) -> int:
        scheduler = scheduler_with(draws(draw))
        for tid in range(3):
            scheduler.add(thread_of(tid=tid), lags=False)
        return scheduler.next_thread().tid

    assert [first(draw) for draw in (0.0, 0.5, 0.99)] == [0, 1, 2]


def test_a_paused_node_runs_nothing_until_it_is_resumed() -> None:
    """A thread that ends meanwhile does not come back."""
    scheduler, node = scheduler_with(draws(then=0.99)), GuestNode("n1", "10.0.0.1", 0)
    staying, ending = thread_of(node), thread_of(node, 3)
    node.paused = True
    scheduler.park(staying, 1)
    scheduler.park(ending, 1)
    scheduler.at(5, scheduler.remove, ending)
    scheduler.at(9, scheduler.resume, node)

    assert (scheduler.next_thread(), scheduler.clock[NOW]) == (staying, 9)
    with pytest.raises(Idle):
        scheduler.next_thread()


def test_a_call_takes_its_time_once_and_swallows_a_few_readings_of_the_clock() -> None:
    """So an added print, which reads the clock, does not change a run."""
    times = []
    for readings in (0, 100):
        scheduler, thread = scheduler_with(draws()), thread_of()
        scheduler.clock[NOW] += readings

        assert scheduler.step(thread)
        assert scheduler.step(thread)
        times.append(scheduler.clock[NOW])

    assert times == [2000, 2000]


def test_a_preempted_thread_lags_and_then_makes_its_call() -> None:
    """The draws say: preempted, with a lag, of half the longest."""
    scheduler, thread = scheduler_with(draws(0.0, 0.0, 0.5)), thread_of()

    assert not scheduler.step(thread)
    assert (scheduler.next_thread(), scheduler.clock[NOW]) == (thread, 2000 + 15 * MS)
    assert thread.again
    assert scheduler.step(thread)


def test_a_stop_comes_before_the_call_that_would_pass_its_time() -> None:
    """The thread never waits, so no timer could fire."""
    scheduler, thread = scheduler_with(draws()), thread_of()
    scheduler.stop_at(4000, Idle())
    scheduler.step(thread)
    thread.began_ns = 0

    with pytest.raises(Idle):
        scheduler.step(thread)


def test_a_thread_sees_the_clocks_of_its_own_node() -> None:
    """One node runs a tenth too fast, and its wall clock is a second ahead."""
    scheduler, wrong, right, seen = scheduler_with(draws()), thread_of(), thread_of(), []
    wrong.node.clock.set_rate(0, 100_000)
    wrong.node.clock.set_wall(0, SECOND_NS, 0)
    for thread, when_ns in ((wrong, 1000), (right, 2000)):
        scheduler.park(thread, when_ns)
        scheduler.next_thread()
        seen.append((scheduler.clock[MONOTONIC], scheduler.clock[WALL] - EPOCH_NS))

    assert seen == [(100, SECOND_NS), (0, 0)]


def test_a_monotonic_clock_changes_its_rate_without_a_jump_and_never_goes_back() -> None:
    """Not below what a thread has read either."""
    clock = GuestClock()
    clock.set_rate(0, 500_000)
    clock.set_rate(1000, -500_000)

    assert [now + clock.offsets(now)[0] for now in (1000, 2000)] == [1500, 2000]
    clock.latest_ns = 2100
    assert 2000 + clock.offsets(2000)[0] == 2100


@pytest.mark.parametrize("drift_ppm", [0, 333, -333, 900_000, -900_000])
def test_a_timeout_ends_just_when_the_clock_of_its_node_has_counted_it(drift_ppm: int) -> None:
    """A nanosecond earlier it has not."""
    clock = GuestClock()
    clock.set_rate(0, drift_ppm)
    end_ns = clock.lasting(SECOND_NS)

    assert end_ns - 1 + clock.offsets(end_ns - 1)[0] < SECOND_NS
    assert end_ns + clock.offsets(end_ns)[0] >= SECOND_NS


def test_links_are_cut_in_one_direction_until_they_are_cut_anew_or_healed() -> None:
    """An isolation adds to a cut, and clients are cut by themselves."""
    links, names = SimLinks(draws()), ("a", "b", "c", CLIENTS)

    def lost() -> set[str]:
        return {
            f"{name}>{other}" for name in names for other in names if links.loses((name, other))
        }

    links.cut([("b", "a")])
    links.cut([("a", "b")])
    assert lost() == {"a>b"}
    links.isolate("c", ["b", "c"])
    links.cut_clients(["a"])
    assert lost() == {"a>b", "b>c", "c>b", "a>clients", "clients>a"}
    links.heal()
    assert lost() == set()


def test_a_bad_link_loses_duplicates_and_delays_by_its_fault() -> None:
    """The way back stays good."""
    links, bad, good = SimLinks(Random(0).random), ("a", "b"), ("b", "a")
    links.degrade([bad], LinkFault(loss=0.2, duplication=0.5, delay_ns=50 * MS))
    delays = {link: [links.arrival_ns(link, 0, 1) for _ in range(500)] for link in (bad, good)}

    assert sum(links.loses(bad) for _ in range(5000)) == pytest.approx(1000, rel=0.2)
    assert sum(links.copies(bad) for _ in range(5000)) == pytest.approx(7500, rel=0.05)
    assert 0.2 * MS <= min(delays[good]) < max(delays[good]) <= 2 * MS
    assert 50 * MS < min(delays[bad]) < 90 * MS < max(delays[bad]) <= 102 * MS
    assert {(links.loses(good), links.copies(good)) for _ in range(100)} == {(False, 1)}


def test_packets_queue_on_a_narrow_link_and_retries_double_up_to_a_limit() -> None:
    """1,000 bytes take a second at 8,000 bits a second."""
    links, link = SimLinks(draws(then=0.0)), ("a", "b")
    links.degrade([link], LinkFault(bandwidth_bps=8000))

    assert [links.arrival_ns(link, 0, 1000) // MS for _ in range(2)] == [1000, 2000]
    assert [retry_ns(attempt) // MS for attempt in range(5)] == [200, 400, 800, 1600, 1600]


ALLOW, STOP, FAIL, X86_64 = 0x7FFF0000, 0x7FF00000, 0x50000, 0xC000003E


def filtered(call: str | int, *arguments: int, machine=X86_64, everything=False, after=0) -> int:
    """Run the filter on a struct seccomp_data, as the kernel does (seccomp(2))."""
    lines = [*struct.iter_unpack("HBBI", seccomp_filter(everything=everything))]
    words = (*arguments, *[0] * 6)[:6]
    data, at, value = struct.pack("IIq6q", NUMBERS.get(call, call), machine, after, *words), 0, 0
    while True:
        code, if_true, if_false, constant = lines[at]
        at += 1
        if code == 0x06:
            return constant
        if code == 0x20:
            (value,) = struct.unpack_from("I", data, constant)
        elif code == 0x54:
            value &= constant
        else:
            tests = {0x15: value == constant, 0x25: value > constant, 0x35: value >= constant}
            at += if_true if {**tests, 0x45: value & constant}[code] else if_false


def test_the_filter_lets_harmless_calls_pass_and_stops_at_all_that_nobody_thought_of() -> None:
    """For a trace it stops at the harmless ones too. Calls of 32 bits have other numbers."""
    assert {filtered(name) for name in HARMLESS.split()} == {ALLOW}
    assert {filtered(name, everything=True) for name in HARMLESS.split()} == {STOP}
    assert {filtered(call) for call in ("write", "fsync", "msgget", 999, 1 << 30 | 39)} == {STOP}
    assert filtered("getpid", machine=0x40000003) == FAIL | errno.ENOSYS


@pytest.mark.parametrize(
    ("call", "passing", "stopping"),
    [
        ("epoll_wait", (3, 0, 1, 0), (3, 0, 1, -1)),
        ("fcntl", (3, 1), (3, 7)),
        ("mmap", (0, 4096, 3, 2), (0, 4096, 3, 1)),
        ("mprotect", (0, 4096, 1), (0, 4096, 3)),
        ("rt_sigaction", (10,), (11,)),
        ("pause", (0, 0, 0, 0, 0, REAL_PAUSE), ()),
    ],
)
def test_the_filter_stops_at_some_calls_only_for_some_arguments(call, passing, stopping) -> None:
    """A timeout, a lock that waits, memory that is shared or written, and SIGSEGV."""
    assert (filtered(call, *passing), filtered(call, *stopping)) == (ALLOW, STOP)


def test_the_filter_lets_only_the_first_call_of_a_shortcut_pass() -> None:
    """Not its second, not one from another place, and no other call."""
    passing = [shortcut + 7 for shortcut in SHORTCUTS]
    places = [*range(SHORTCUTS.start - 256, SHORTCUTS.stop + 256), passing[0] + (1 << 32)]

    assert [at for at in places if filtered("newfstatat", after=at) == ALLOW] == passing
    assert filtered("write", after=passing[0]) == STOP


def test_a_thread_rests_in_the_same_state_wherever_it_entered_its_cycle() -> None:
    """A state that occurs twice would not say where in the cycle it is."""
    cycle = [(number,) * 27 for number in (3, 1, 4, 1, 5)]
    chosen = [
        {resting_state(cycle[at:] + cycle[:at], draw)[0] for at in range(5)}
        for draw in (0.0, 0.5, 0.99)
    ]

    assert chosen == [{3}, {4}, {5}]


@pytest.fixture
def signals() -> Iterator[list[int]]:
    """The signals of the supervisor's timer that have arrived."""
    arrived: list[int] = []
    before = signal.signal(signal.SIGVTALRM, lambda number, _: arrived.append(number))
    yield arrived
    signal.signal(signal.SIGVTALRM, before)


@pytest.mark.usefixtures("signals")
def test_a_guest_that_was_just_forked_does_not_look_for_spinning_threads(monkeypatch) -> None:
    """Python handles a signal from before a fork in the child too, which has no timer."""
    supervisor, looked = os.getpid(), []
    spins = Spins(scheduler_with(draws()), None, draws(), 1.0)

    with spins.watching(lambda: looked.append(os.getpid())), monkeypatch.context() as patch:
        patch.setattr(os, "getpid", lambda: supervisor + 1)
        signal.raise_signal(signal.SIGVTALRM)

    assert {*looked} == {supervisor}


@pytest.mark.slow
def test_a_prepared_file_is_restored_whole_while_signals_arrive(
    tmp_path: Path, signals: list[int]
) -> None:
    """The copy takes many times as long as the pause between two of them."""
    data, timer, path = b"page" * (1 << 22), ctypes.c_int(), tmp_path / "table"
    path.write_bytes(data)
    event = struct.pack("8xii48x", signal.SIGVTALRM, 0)  # SIGEV_SIGNAL
    often = struct.pack("8xq8xq", MS // 5, MS // 5)

    with (tmp_path / "archive").open("a+b", buffering=0) as archive:
        entry = _pack(str(path), path.stat(), archive.fileno())
        path.unlink()
        create = NUMBERS["timer_create"]
        call_library("syscall", create, time.CLOCK_MONOTONIC, event, ctypes.byref(timer))
        try:
            call_library("syscall", NUMBERS["timer_settime"], timer, 0, often, None)
            _unpack(str(path), entry, archive.fileno())
        finally:
            call_library("syscall", NUMBERS["timer_delete"], timer)

    pages = path.read_bytes().count(b"page")
    assert signals
    assert (path.stat().st_size, pages) == (len(data), 1 << 22)
