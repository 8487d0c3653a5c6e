"""Threads of compiled programs in the simulator: orphans, faults that it answers, and spinning."""

from __future__ import annotations

import re
import subprocess
from pathlib import Path

import pytest
from beside_linux import printed
from simulator_lab import ending_of, python, simulated

from reprise.cluster.worlds.hosts.simulator import clock_page
from reprise.commands.campaign.doctor.ways_in import server_in_simulation
from reprise.commands.campaign.systems import simulation
from reprise.commands.cli import main

pytestmark = [pytest.mark.slow, pytest.mark.real]

HEADERS = "pthread signal stdio stdlib unistd sys/prctl sys/wait x86intrin"


def compiled(source: str, folder) -> list[str]:
    """Return the command that runs a program in C."""
    text = "".join(f"#include <{name}.h>\n" for name in HEADERS.split()) + source
    command = ["cc", "-O1", "-pthread", "-xc", "-", "-o", folder / "program"]
    subprocess.run(command, input=text, text=True, check=True)
    return ["env", str(folder / "program")]  # guests see temporary files that an argument names


def on_linux(command: list[str]) -> str:
    return subprocess.check_output(command, text=True, timeout=60).strip()


ORPHANS = """
int ready[2], open_while_alive[2], death, child;
void *sleeper(void *_) { for (;;) usleep(1000); }
void descend(int levels) {
    pthread_t thread;
    prctl(PR_SET_PDEATHSIG, death);
    if (levels && !fork()) descend(levels - 1);
    for (int n = 0; n < 3; n++) pthread_create(&thread, 0, sleeper, 0);
    if (!levels) write(ready[1], "", 1);
    for (;;) pause();
}
void *launch(void *_) {
    char byte;
    if (!(child = fork())) descend(1);
    read(ready[0], &byte, 1);
    return 0;
}
int main(int count, char **words) {
    pthread_t thread;
    int status;
    death = atoi(words[1]);
    pipe(ready);
    pthread_create(&thread, 0, launch, 0);
    pthread_join(thread, 0);
    waitpid(child, &status, 0);
    printf("%d", WTERMSIG(status));
    pipe(open_while_alive);
    if (!fork()) { pthread_create(&thread, 0, sleeper, 0); launch(0); _exit(0); }
    close(open_while_alive[1]);
    printf(" %zd", read(open_while_alive[0], &status, 1));
}
"""


@pytest.mark.long("simulator")
@pytest.mark.parametrize("number", ["9", "15"])
def test_children_with_threads_get_the_signal_of_their_parents_death(number, tmp_path) -> None:
    """First a thread ends, then a process; each has a child and a grandchild. Runs repeat."""
    command = [*compiled(ORPHANS, tmp_path), number]

    assert on_linux(command) == f"{number} 0"
    for seed in range(2):
        assert simulated(printed, command, seed=seed) == f"{number} 0"
    assert len({ending_of(printed, command).fingerprint for _ in range(3)}) == 1


BLOCKED_FAULTS = """
void handle(int _) { write(1, "handled", 7); _exit(0); }
void *read_counter(void *_) {
    sigset_t all, now;
    sigfillset(&all);
    pthread_sigmask(SIG_BLOCK, &all, 0);
    unsigned long long first = __rdtsc(), second = __rdtsc();
    pthread_sigmask(SIG_BLOCK, 0, &now);
    dprintf(1, "%d %d %d ", first < second, sigismember(&now, SIGSEGV), sigismember(&now, SIGTRAP));
    return 0;
}
int main() {
    pthread_t thread;
    signal(SIGSEGV, handle);
    if (fork()) return wait(0) < 0;
    pthread_create(&thread, 0, read_counter, 0);
    pthread_join(thread, 0);
    return *(volatile int *)8;
}
"""


def test_rdtsc_in_a_thread_that_blocks_all_signals_leaves_handler_and_mask(tmp_path) -> None:
    """The handler of SIGSEGV is that of the parent, and gets the real fault afterwards."""
    command = compiled(BLOCKED_FAULTS, tmp_path)

    assert simulated(printed, command) == on_linux(command) == "1 1 1 handled"


SPINNERS = """
#include <time.h>
volatile int turn, lock, signalled;
long rounds;
unsigned doubled;
void note(int _) { signalled = 1; }
int read_turn() {
    while (__sync_lock_test_and_set(&lock, 1)) {}
    int seen = turn;
    __sync_lock_release(&lock);
    return seen;
}
void *answer(void *_) {
    sigset_t all;
    sigfillset(&all);
    pthread_sigmask(SIG_BLOCK, &all, 0);
    for (int mine = 1; mine < 6; mine += 2) { while (read_turn() != mine) {} turn++; }
    return 0;
}
int main() {
    pthread_t thread;
    struct timespec now;
    signal(SIGTRAP, note), signal(SIGALRM, note);
    pthread_create(&thread, 0, answer, 0);
    for (int mine = 0; mine < 6; mine += 2) { while (read_turn() != mine) {} turn++; }
    pthread_join(thread, 0);
    ualarm(5000, 0);
    while (!signalled) __sync_add_and_fetch(&rounds, 1), __sync_add_and_fetch(&doubled, 2);
    signalled = 0, ualarm(5000, 0);
    while (!signalled) __rdtsc();
    raise(SIGTRAP);
    clock_gettime(CLOCK_MONOTONIC, &now);
    printf("%d turns, %u: %ld %ld", turn, doubled, rounds, now.tv_nsec);
}
"""


@pytest.mark.long("simulator")
def test_threads_that_spin_are_preempted_at_the_same_places_in_each_run(tmp_path) -> None:
    """Two take turns through a spin lock, one with all signals blocked; one waits for a signal,
    and counts its rounds, or reads the time stamp counter.
    """
    command = compiled(SPINNERS, tmp_path)

    assert on_linux(command).startswith("6 turns")
    for seed in range(2):
        first, second = (simulated(printed, command, seed=seed) for _ in range(2))
        assert first.startswith("6 turns")
        assert first == second


COUNTERS = """
#include <time.h>
long count;
int main() {
    struct timespec before, after;
    clock_gettime(CLOCK_MONOTONIC, &before);
    asm volatile("1: incq %0; testl $0x10000000, %0; jz 1b" : "+m"(count));
    count = -200000000;
    asm volatile("3: incq %0; jnz 3b" : "+m"(count));
    asm volatile("2: addsd %1, %0; comisd %2, %0; jb 2b" :: "x"(0.0), "x"(1.0), "x"(3e8));
    clock_gettime(CLOCK_MONOTONIC, &after);
    printf("%ld", (after.tv_sec - before.tv_sec) * 1000000000 + after.tv_nsec - before.tv_nsec);
}
"""


@pytest.mark.long("simulator")
def test_a_long_computation_whose_registers_repeat_is_not_preempted(tmp_path) -> None:
    """Two loops count in memory, one in a vector register. Only the second reading takes time."""
    assert simulated(printed, compiled(COUNTERS, tmp_path)) == "1"


RANDOM_DEVICE = """
library = ctypes.CDLL("libstdc++.so.6")
device, token = ctypes.create_string_buffer(8192), (ctypes.c_char_p * 4)(b"default")
ctypes.c_long.from_buffer(token, 8).value = len("default")
initialise = "_M_initERKNSt7__cxx1112basic_stringIcSt11char_traitsIcESaIcEEE"
library[f"_ZNSt13random_device7{initialise}"](device, token)
print(*[library._ZNSt13random_device9_M_getvalEv(device) for _ in range(3)])
"""


def test_the_random_device_of_c_plus_plus_draws_from_the_seed() -> None:
    """Also on a processor that cannot hide rdrand."""
    command = python(f"import ctypes{RANDOM_DEVICE}")
    first, again, other = (simulated(printed, command, seed=seed) for seed in (0, 0, 1))

    assert first == again != other
    assert len(set(first.split())) == len(set(on_linux(command).split())) == 3


def test_the_code_of_the_clock_is_what_its_source_assembles_to(tmp_path) -> None:
    """Each section of the source is a function; a failure shows the bytes to put in."""
    source, built, found = Path(clock_page.__file__).with_suffix(".s"), tmp_path / "code.o", {}
    subprocess.run(["as", source, "-o", built], check=True)
    for name in re.findall(r"^\.section \.(\w+)", source.read_text(), re.MULTILINE):
        subprocess.run(["objcopy", "-Obinary", f"-j.{name}", built, tmp_path / name], check=True)
        found[name] = (tmp_path / name).read_bytes().hex()

    assert found == {name: code.replace(" ", "") for name, code in clock_page.CODE.items()}


@pytest.mark.long("simulator")
def test_doctor_and_verdict_say_if_the_processor_cannot_hide_rdrand(
    monkeypatch, capsys, tmp_path, require
) -> None:
    """The kernel's list of features says whether this one can; then it is told that it cannot."""
    require("redis", "is simulated")
    features = Path("/proc/cpuinfo").read_text().split()
    run = "run set --system redis --world sim --nemesis none --time-limit 0.2 --quiet --store"

    assert bool(clock_page.why_runs_may_differ()) == (
        "rdrand" in features and "cpuid_fault" not in features
    )
    for module in (clock_page, simulation):
        monkeypatch.setattr(module, "why_runs_may_differ", lambda: "it cannot trap cpuid")
    assert server_in_simulation(tmp_path).endswith("; it cannot trap cpuid")
    assert main([*run.split(), str(tmp_path)]) == 0
    assert "limit:     it cannot trap cpuid" in capsys.readouterr().out
