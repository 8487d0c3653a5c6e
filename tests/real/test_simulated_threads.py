"""Threads of compiled programs in the simulator: orphans, faults that it answers, and spinning."""

from __future__ import annotations

import subprocess

import pytest
from beside_linux import printed
from lockstep_lab import ending_of, simulated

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


@pytest.mark.parametrize("number", ["9", "15"])
def test_children_with_threads_get_the_signal_of_their_parents_death(number, tmp_path) -> None:
    """First a thread ends, then a process; each has a child and a grandchild. Runs repeat."""
    command = [*compiled(ORPHANS, tmp_path), number]

    assert on_linux(command) == f"{number} 0"
    for seed in range(2):
        assert simulated(printed, command, seed=seed) == f"{number} 0"
    assert len({ending_of(printed, command).fingerprint for _ in range(3)}) == 1
