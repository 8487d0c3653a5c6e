"""A simulated failure says at which line its node was crashed, and stays the same run."""

import re
import subprocess
import sys
from pathlib import Path

import pytest

from reprise.commands.campaign.repeating.interface import ReplayInspection
from reprise.commands.campaign.repeating.look_into import look_into
from reprise.commands.cli import main
from reprise.commands.cli.stored_run import job_for
from reprise.harness.records.explanation import EXPLANATION_FILE, read_explanation
from reprise.harness.store import open_run

pytestmark = [pytest.mark.real, pytest.mark.slow]

# Both servers never read their log, so each crash loses all elements.
IN_PYTHON = r"""
import os, socket, sys, threading

def append_to_log(element):
    os.write(log, element)  # hunter2-Zq81

def acknowledge(connection):
    connection.sendall(b":1\r\n")

def serve(connection):
    while request := connection.recv(999):
        if b"SADD" in request:
            elements.append(request[request.rindex(b"$"):])
            append_to_log(elements[-1])
            acknowledge(connection)
        elif b"SMEMBERS" in request:
            connection.sendall(b"*%d\r\n" % len(elements) + b"".join(elements))
        else:
            connection.sendall(b"+PONG\r\n")

elements, log = [], os.open("log", os.O_WRONLY | os.O_CREAT)
listener = socket.create_server(("", int(sys.argv[1])))
while True:
    threading.Thread(target=serve, args=[listener.accept()[0]]).start()
"""
IN_C = r"""
#include <arpa/inet.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
static char elements[1 << 16];
static int count, file, yes = 1;
static void append_to_log(char *element) { write(file, element, strlen(element)); }
static void acknowledge(long connection) { write(connection, ":1\r\n", 4); }
static void *serve(void *given) {
    long connection = (long) given, size;
    char request[1000];
    while ((size = read(connection, request, 999)) > 0) {
        request[size] = 0;
        if (strstr(request, "SADD")) {
            count++;
            append_to_log(strcat(elements, strrchr(request, '$')));
            acknowledge(connection);
        } else if (strstr(request, "SMEMBERS")) dprintf(connection, "*%d\r\n%s", count, elements);
        else dprintf(connection, "+PONG\r\n");
    }
    return 0;
}
int main(int argc, char **argv) {
    struct sockaddr_in address = {AF_INET, htons(atoi(argv[1]))};
    int listener = socket(AF_INET, SOCK_STREAM, 0);
    pthread_t thread;
    file = open("log", O_WRONLY | O_CREAT, 0644);
    setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &yes, sizeof yes);
    bind(listener, (void *) &address, sizeof address);
    listen(listener, 99);
    for (;;) pthread_create(&thread, 0, serve, (void *) (long) accept(listener, 0, 0));
}
"""
SYSTEM = """
import reprise
from reprise.cluster.systems import redis

class Forgetful(reprise.System):
    nodes = 1
    port = 6379

    def command(self, node):
        return {words}

    async def client(self, node):
        client = redis.RedisClient(node)
        await client.connect()
        return client
"""
STEPS = {
    "append_to_log": ["arm-disk n1 kill before write log 1", "await-crash"],
    "acknowledge": ["crash-at-send n1 kill after clients '' 1 '' SADD"],
}


def failed_run(folder: Path, program: str, steps: list[str], command: str = "run") -> Path:
    """Return a run of the server in Python, or of the one in C, built with the flag `program`."""
    words = [sys.executable, "-IS", f"{folder}/server.py"]
    (folder / "server.py").write_text(IN_PYTHON)
    if program != "python":
        words = [f"{folder}/server"]
        (folder / "server.c").write_text(IN_C)
        build = ["gcc", "-w", "-O1", program, "-pthread", "-o", "server", "server.c"]
        subprocess.run(build, cwd=folder, check=True)
    words += ["6379", "--password=hunter2-Zq81"]
    (folder / "system.py").write_text(SYSTEM.format(words=words))
    (folder / "crash.toml").write_text(f"""
        workload = "set"
        system = "{folder}/system.py"
        world = "sim"
        rate = 20.0
        concurrency = 2
        time_limit_s = 1.0
        [[faults]]
        f = "episode"
        when = {{ kind = "at", time_s = 0.4 }}
        value = {{ steps = {steps} }}
    """)
    options = ["--seed=1", f"--store={folder}/store", f"--scenario={folder}/crash.toml"]
    assert main([*command.split(), *options]) == 1
    return (folder / "store" / "latest").resolve()


@pytest.mark.long("simulator", gate=["-g-append_to_log"])
@pytest.mark.parametrize("function", STEPS)
@pytest.mark.parametrize("program", ["python", "-g"])
def test_a_search_names_the_line_of_the_armed_call(tmp_path, capsys, program, function):
    """Only a second run that equals the first one adds its stacks."""
    run = failed_run(tmp_path, program, STEPS[function], "search --seeds=1 --jobs=1")

    [stack] = read_explanation(run).stacks
    inner, outer = [frame for frame in stack.frames if frame.is_own]
    assert (inner.function, outer.function) == (function, "serve")
    assert outer.source.startswith(f"{function}(")
    assert f":{inner.line} in {function}, from server." in capsys.readouterr().out
    assert "hunter2" not in (run / EXPLANATION_FILE).read_text()


@pytest.mark.long("simulator")
def test_a_replay_suggests_the_same_crash_as_its_run(tmp_path, capsys):
    """Of two crashes, both name that of the story."""
    steps = [*STEPS["acknowledge"], "restore n1", "sleep 200", *STEPS["append_to_log"]]
    run = failed_run(tmp_path, "-g", steps)
    assert len(read_explanation(run).stacks) == 2
    suggestion = re.compile(r"crashed: .*|--until \S+ --debug \S+")
    first = suggestion.findall(capsys.readouterr().out)

    assert main(["replay", str(run)]) == 0
    assert suggestion.findall(capsys.readouterr().out) == first != []


@pytest.mark.long("simulator")
def test_a_stripped_program_is_told_how_to_get_lines(tmp_path):
    """No function is guessed from a symbol nearby."""
    [stack] = read_explanation(failed_run(tmp_path, "-s", STEPS["acknowledge"])).stacks

    assert not stack.frames
    assert stack.why_missing.startswith("server has no debug information")


@pytest.mark.long("simulator")
@pytest.mark.parametrize("function", STEPS)
def test_the_suggested_command_stops_at_the_armed_call(tmp_path, capsys, function):
    """py-spy shows the thread inside that call."""
    run = failed_run(tmp_path, "python", STEPS[function])
    until_s = float(capsys.readouterr().out.split("--until ")[1].split("s --debug n1")[0])

    job = job_for(open_run(run), {}, quiet=True)
    stopped = look_into(job, ReplayInspection(until_s=until_s, debugged="n1", no_pdb=True))
    try:
        dump = subprocess.check_output(stopped.summary["processes"][0]["py_spy"].split(), text=True)
    finally:
        stopped.release()

    assert f"{function} (server.py" in dump
    assert stopped.summary["identical"]


@pytest.mark.long("simulator")
def test_a_replay_adds_the_stacks_and_shrinking_blames_only_the_needed_fault(tmp_path):
    """The pause before the crash has no part in the loss."""
    steps = ["pause n1", "sleep 20", "restore n1", *STEPS["append_to_log"]]
    run = failed_run(tmp_path, "-g", steps)
    stacks = read_explanation(run).stacks
    (run / EXPLANATION_FILE).unlink()

    assert main(["replay", str(run)]) == 0
    assert read_explanation(run).stacks == stacks
    assert "failure needs" not in (run / "report.html").read_text()

    assert main(["shrink", str(run), "--jobs=1"]) == 0
    blame = "The failure needs the kill of n1 just before the write of log."
    assert blame in (run / "shrunk" / "report.html").read_text()
    assert 'href="shrunk/report.html"' in (run / "report.html").read_text()
    assert read_explanation(run / "shrunk").stacks[0].frames == stacks[0].frames
