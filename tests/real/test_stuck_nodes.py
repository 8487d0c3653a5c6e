"""The story of overdue work begins with the node that waits on a dead connection, if one does."""

import subprocess
import sys
from pathlib import Path

import pytest

from reprise.commands.cli import main

pytestmark = [pytest.mark.real, pytest.mark.slow]

START = """
import os, socket, sys, threading, time

def connect(timeout=None):
    return socket.create_connection((sys.argv[1], 6379), timeout).makefile("rwb")

def ask(link, line):
    link.write(line + b"\\r\\n")
    link.flush()
    head = link.readline()  # hunter2-Zq81
    if not head:
        raise ConnectionError
    return link.readline() if head[:1] == b"$" and head[1:2] != b"-" else None
"""
IN_A_CHILD = f"""{START}
def work(link):
    while True:
        ask(link, b"BLMOVE waiting done LEFT RIGHT 0")

if os.fork():
    os.wait()
for _ in range(20):
    threading.Thread(target=threading.Event().wait).start()
threading.Thread(target=work, args=[connect()]).start()
"""
HEALTHY = f"""{START}
idle, subscription = connect(), connect()
threading.Thread(target=subscription.readline).start()
ask(connect(), b"BLPOP waiting 0")  # it loses this job
while True:
    try:
        link = connect(1)
        while True:
            ask(link, b"BLMOVE waiting done LEFT RIGHT 0.5")
    except OSError:
        time.sleep(0.2)
"""
IN_PERL = r"""
use IO::Socket::INET;
my $link = IO::Socket::INET->new("$ARGV[0]:6379");
while (1) { print $link "BLMOVE waiting done LEFT RIGHT 0\r\n"; <$link>; <$link>; }
"""
IN_C = r"""
#include <arpa/inet.h>
#include <poll.h>
#include <stdio.h>
#include <unistd.h>
static void await_job(int link) { poll(&(struct pollfd) {link, POLLIN}, 1, -1); }
int main(int count, char **words) {
    struct sockaddr_in address = {AF_INET, htons(6379), inet_addr(words[1])};
    int link = socket(AF_INET, SOCK_STREAM, 0);
    char reply[99];
    connect(link, (void *) &address, sizeof address);
    do dprintf(link, "BLMOVE waiting done LEFT RIGHT 0\r\n"), await_job(link);
    while (read(link, reply, 99) > 0);
}
"""
SERVER = f"""{START}
listener = socket.create_server(("", 7000))
while True:
    with listener.accept()[0] as client:
        try:
            if line := client.makefile("rb").readline().strip():
                with socket.create_connection((sys.argv[1], 6379)) as db:
                    db.sendall(line + b"\\r\\nQUIT\\r\\n")
                    client.sendall(db.makefile("rb").read())
        except OSError:
            pass
"""
SYSTEM = """
import socket
import reprise

class Client:
    def __init__(self, node):
        self.to = (node.address, node.port) if node.port else (node.services["db"][0].address, 6379)

    def ask(self, line):
        with socket.create_connection(self.to, 1) as link:
            link.sendall(line.encode() + b"\\r\\nQUIT\\r\\n")
            *words, _ = link.makefile().read().split()
        assert words[0][0] != "-"
        return [int(word) for word in words if word.isdigit()]

    def submit(self, job):
        self.ask(f"RPUSH {{'done' if self.to[1] == 7000 else 'waiting'}} {{job}}")

    def effects(self):
        return self.ask("LRANGE done 0 -1")

class Billing(reprise.System):
    services = {{"db": "redis"}}
    port = {port}
    timeout_s = 1
    recovery_timeout_s = 3

    def command(self, node):
        return [*{words}, node.services["db"][0].address, "--password=hunter2-Zq81"]

    def client(self, node):
        return Client(node)
"""
STUCK = "n1 is stuck on a connection to db-1:6379, which lost power at"


@pytest.fixture(autouse=True)
def _needs(require):
    require("namespaces", "isolates the nodes")
    require("redis", "is the queue")


def failed_run(folder: Path, program: str, capsys, world: str) -> tuple[str, str]:
    """Return the output and the page of a run in which the database loses power."""
    words = ["perl"] if program == IN_PERL else [sys.executable, "-IS"]
    file = folder / {IN_C: "worker.c", IN_PERL: "worker.pl"}.get(program, "worker.py")
    file.write_text(program)
    words.append(str(file))
    if program == IN_C:
        subprocess.run(["gcc", "-w", "-g", "-o", "worker", file], cwd=folder, check=True)
        words = [f"{folder}/worker"]
    port = 7000 if program == SERVER else 0
    (folder / "system.py").write_text(SYSTEM.format(words=words, port=port))
    steps = ["pause db-1", "sleep 500"] * bool(port) + ["power db-1", "sleep 300", "await-calm"]
    (folder / "power.toml").write_text(f"""
        workload = "jobs"
        system = "{folder}/system.py"
        world = "{world}"
        rate = 10.0
        concurrency = 2
        time_limit_s = 1.5
        [[faults]]
        f = "episode"
        when = {{ kind = "at", time_s = 1.0 }}
        value = {{ steps = {steps} }}
    """)
    assert (
        main(["run", "--seed=1", f"--store={folder}/store", f"--scenario={folder}/power.toml"]) == 1
    )
    page = (folder / "store" / "latest" / "report.html").read_text()
    return " ".join(capsys.readouterr().out.split()), page


@pytest.mark.long("runs")
@pytest.mark.parametrize("world", ["sim", "local"])
def test_the_story_begins_with_the_stuck_thread_of_a_child(tmp_path, capsys, world):
    """Twenty idle threads, the parent and the log of Redis stay out, and secrets are masked."""
    output, page = failed_run(tmp_path, IN_A_CHILD, capsys, world)

    first_line = output.partition("lines of the report) ")[2].partition(" s ")[2]
    assert first_line.startswith(STUCK)
    assert "worker.py:10): head = link.readline()" in output
    assert "(stuck in ask)" in output
    assert "raise settle_s" in output
    assert "db-1 its log ends" not in output
    assert "20 threads" not in page
    assert "worker.py:10" in page
    assert "hunter2" not in (tmp_path / "store" / "latest" / "results.json").read_text()
    assert world == "local" or main(["replay", f"{tmp_path}/store/latest"]) == 0


@pytest.mark.long("runs", gate=["sim"])
@pytest.mark.parametrize("world", ["sim", "local"])
def test_a_worker_that_has_connected_again_is_not_blamed(tmp_path, capsys, world):
    """It has lost a job for another reason, and two of its connections are dead."""
    output, page = failed_run(tmp_path, HEALTHY, capsys, world)

    assert "stuck" not in output.replace(str(tmp_path), "")
    assert "that may be harmless" in page


@pytest.mark.long("runs")
@pytest.mark.parametrize("world", ["sim", "local"])
def test_a_server_that_serves_no_more_is_shown_where_it_waits(tmp_path, capsys, world):
    """Its port is still open, so it passes its ready check."""
    output, _ = failed_run(tmp_path, SERVER, capsys, world)

    assert STUCK in output
    assert "client.sendall(db.makefile" in output
    assert "raise recovery_timeout_s" not in output


@pytest.mark.long("runs")
@pytest.mark.parametrize(
    ("program", "world", "words"),
    [
        pytest.param(IN_C, "sim", "in await_job (", id="c-sim"),
        pytest.param(IN_C, "local", "no stack: worker is not Python", id="c-local"),
        pytest.param(IN_PERL, "sim", "perl has no debug information", id="perl-sim"),
    ],
)
def test_other_languages_get_the_connection(tmp_path, capsys, program, world, words):
    """Their signature is the same in all worlds, although only a simulation has their stacks."""
    output, _ = failed_run(tmp_path, program, capsys, world)

    assert STUCK in output
    assert words in output
    assert "(stuck in a wait on a dead connection)" in output
