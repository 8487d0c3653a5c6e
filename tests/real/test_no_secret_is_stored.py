"""Dummy secrets under drawn names, which nodes and builds print, are nowhere in the store."""

from __future__ import annotations

import json
import os
import re
import string
import subprocess
import zlib
from base64 import b64encode
from contextlib import suppress
from pathlib import Path
from random import Random

import docker_lab
import pytest
import ssh_lab

pytestmark = [pytest.mark.real, pytest.mark.slow]

REPRISE = Path(__file__).parents[2] / "reprise"
SERVER = """
import http.server, json, os, sys, zlib

here = os.path.dirname(__file__)
known = dict(line.strip().split("=", 1) for line in open(f"{here}/.env")) | dict(os.environ)
said = " ".join(known.get(name, "") for name in open(f"{here}/names").read().split())
print("settings:", said, json.dumps(said), os.getenv("LISTED"), flush=True)
if os.path.exists(sys.argv[3]):
    print("built with", open(sys.argv[3]).read())
print(json.dumps({"raft": "voted", "term": 1, "candidate": said[:100].rpartition(" ")[0]}))
settings = f"{sys.argv[2]}/settings"
if os.path.exists(settings) and not os.path.getsize(settings):
    sys.exit(f"fatal: lost {said}")
open(settings, "w").write(said)
open(f"{sys.argv[2]}/packed", "wb").write(zlib.compress(said.encode() * 2))
os.remove(f"{sys.argv[2]}/packed")
elements = []

class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        body = json.dumps(elements[LOST:]).encode()
        self.send_response(200, said)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def do_POST(self):
        elements.append(int(self.path[1:]))
        # Lines of two threads that run into each other would be rare causes, slow to measure.
        os.write(1, f"added {elements[-1]} {said}\\n".encode())
        with open(f"{sys.argv[2]}/journal", "a") as journal:
            journal.write(f"\\0 {elements[-1]} {said}")
        if LOST:
            os.write(1, f"panic: refused {said}\\n".encode())
        self.do_GET()

LOST = 1
http.server.ThreadingHTTPServer((sys.argv[1], 8000), Handler).serve_forever()
"""
SYSTEM = """
import os, sys
from pathlib import Path
from reprise import Fail, HttpClient, System

HERE = Path(__file__).parent
VALUES = [os.getenv(name, "") for name in (HERE / "names").read_text().split()]

class Client(HttpClient):
    def add(self, element):
        print("client:", *VALUES, file=sys.stderr)
        if element > 1000 and element % 3 == 2:  # an exploration needs its few small ones
            raise Fail(f"no access with {VALUES}")
        self.post(f"/{element}")

    def elements(self):
        return self.get("/")

class Talker(System):
    port, faults, keep_variables = 8000, ["pause"], ["LISTED"]

    def command(self, node):
        program = [sys.executable, HERE / "server.py"]
        return [*program, node.address, node.data, HERE / "built", *VALUES]

    def client(self, node):
        return Client(node)
"""
ELSEWHERE = """
    def command(self, node):
        files = [HERE / name for name in ("built", "names", ".env")]
        return ["python3", HERE / "server.py", node.address, node.data, *files, *VALUES]

    def environment(self, node):
        names = ["LISTED", *(HERE / "names").read_text().split()]
        return {name: os.environ[name] for name in names if name in os.environ}
"""
"""Containers and hosts get only the files and variables that the system names."""
PLAN = """
name = "night"
build = "sh app/build.sh"
shrink = "0s"

[[entries]]
name = "talker"
run = "set"
worlds = ["local"]
budget = "1h"
scenario = { system = "./app/talker.py", time_limit_s = 1 }
"""
RUN = ("run", "set", "--system", "./app/talker.py", "--time-limit", "1", "--seed", "1")
WITH_OPTION = '(System):\n    options = {"password": "none"}'
LISTED = "ring-7f3a9c41d2e8"


def unpacked(data: bytes) -> bytes:
    """Return `data`, and all that zlib or gzip have packed anywhere in it."""
    parts = [data]
    for header in re.finditer(rb"\x78[\x01\x5e\x9c\xda]|\x1f\x8b", data):
        with suppress(zlib.error):
            either_format = zlib.decompressobj(zlib.MAX_WBITS | 32)
            parts.append(unpacked(either_format.decompress(data[header.start() :])))
    return b"".join(parts)


class Project:
    """A program that loses an element, and says its secrets wherever it can."""

    def __init__(self, folder: Path, draw: Random) -> None:
        def word(letters: str, least: int, most: int) -> str:
            return "".join(draw.choices(letters, k=draw.randint(least, most)))

        forms = ["{}", "sk_test_{}", "https://{}@dummy.invalid/1", "me:{}@tcp(db)/a", "{}+/&="] * 2
        self.folder = folder
        self.cores = [word(string.ascii_letters + string.digits, 16, 40) for _ in forms]
        pairs = [
            (word(string.ascii_uppercase + "_", 5, 16), form.format(core))
            for form, core in zip(forms, self.cores, strict=True)
        ]
        self.shell = dict(pairs[:5])
        self.echo = "echo settings: " + " ".join(f'"${name}"' for name in self.shell)
        files = {
            "app/server.py": SERVER,
            "app/talker.py": SYSTEM,
            "app/names": " ".join(dict(pairs)),
            "app/.env": "\n".join(map("=".join, pairs[5:])),
            "app/build.sh": f"{self.echo} | tee app/built",
            "plan.toml": PLAN,
        }
        (folder / "app").mkdir()
        for name, text in files.items():
            (folder / name).write_text(text)

    def call(self, *words: object, code: int = 1) -> str:
        names = ("PATH", "HOME", "XDG_CACHE_HOME", "DOCKER_HOST")
        names += ("REPRISE_NO_PULL", "REPRISE_BASE_IMAGE")
        needed = {name: os.environ[name] for name in names if name in os.environ}
        variables = {**needed, **self.shell, "LISTED": LISTED}
        done = subprocess.run(
            words, cwd=self.folder, env=variables, capture_output=True, text=True, check=False
        )
        assert done.returncode == code, done.stdout + done.stderr
        return done.stdout + done.stderr

    def stored(self, pattern: str) -> Path:
        return min((self.folder / "store").rglob(pattern))

    def leaks(self) -> list[str]:
        """Return the files with a part of a secret, also compressed or in base64."""
        parts = [core[start : start + 9].encode() for core in self.cores for start in range(3)]
        parts += [*map(b64encode, parts)]
        found = []
        for file in filter(Path.is_file, (self.folder / "store").rglob("*")):
            data = unpacked(file.read_bytes())
            if any(part in data for part in parts):
                found.append(str(file.relative_to(self.folder)))
        return found


@pytest.fixture
def project(request, tmp_path):
    return Project(tmp_path, Random(request.node.name))


def test_a_night_stores_no_secret(project):
    """That covers its build, its run with the pages, and its memory."""
    project.call(REPRISE, "nightly", "plan.toml")

    assert project.leaks() == []
    assert "settings: *** ***" in project.stored("build.txt").read_text()
    assert f'***" {LISTED}' in project.stored("node.log").read_text()
    assert "no access with ['***'" in project.stored("history.jsonl").read_text()
    assert '"candidate":"***' in project.stored("trace.jsonl").read_text()


@pytest.mark.long("runs")
def test_a_night_stores_no_password_of_its_plan_or_of_a_configuration(tmp_path):
    """The node prints the configuration, and nothing tells before the run that it will open it."""
    project = Project(tmp_path, Random("written"))
    of_build, of_option, of_file = (f"Gq7Lm2Xv9Tz4Rk8w{letter}" for letter in "abc")
    project.cores = [of_build]  # the others begin like it
    (tmp_path / "app/etc").mkdir()
    (tmp_path / "app/etc/db.conf").write_text(f"password = {of_file}\n")
    (tmp_path / "app/talker.py").write_text(SYSTEM.replace("(System):", WITH_OPTION))
    prints = f"print(open({str(tmp_path / 'app/etc/db.conf')!r}).read(), flush=True)\n"
    (tmp_path / "app/server.py").write_text(prints + SERVER)
    plan = PLAN.replace('"sh app/', f'"echo TOKEN={of_build}; sh app/')
    plan = plan.replace("time_limit_s = 1", f'time_limit_s = 1, options.password = "{of_option}"')
    (tmp_path / "plan.toml").write_text(plan)

    output = project.call(REPRISE, "nightly", "plan.toml")

    assert project.leaks() == []
    assert of_build[:9] not in output
    assert "password = ***" in project.stored("node.log").read_text()


@pytest.mark.long("runs")
def test_a_simulation_stores_no_secret_and_is_the_same_in_another_shell(project):
    """Its nodes read a file of variables."""
    project.call(REPRISE, *RUN, "--world=sim")
    project.shell = {"ANY_KEY": "refused"}
    project.call(REPRISE, *RUN, "--world=sim")

    results = {path.resolve() for path in project.folder.glob("store/*/*/results.json")}
    first, second = (json.loads(result.read_text()) for result in results)
    assert first["fingerprint"] == second["fingerprint"]
    assert project.leaks() == []
    assert b"*" * 16 in unpacked(project.stored("activity.msgpack").read_bytes())
    assert "panic: refused" in project.stored("report.html").read_text()


@pytest.mark.long("runs")
@pytest.mark.parametrize("world", ["docker", "ssh"])
def test_a_run_in_containers_or_on_hosts_stores_no_secret(tmp_path, world):
    """Its logs and disks reach the store in other ways."""
    project = Project(tmp_path, Random(world))
    (tmp_path / "app/talker.py").write_text(SYSTEM + ELSEWHERE)
    project.call("sh", "app/build.sh", code=0)
    if world == "ssh":
        reach = ssh_lab.lab().reach()
        where = ["--hosts", reach.hosts[0], "--ssh-key", reach.key]
        where += ["--known-hosts", reach.known_hosts]
    else:
        docker_lab.image()
        where = []

    project.call(REPRISE, *RUN, "--world", world, *where)

    assert project.leaks() == []
    assert f'***" {LISTED}' in project.stored("node.log").read_text()
    assert project.stored("settings").read_text().count(" ***") == len(project.cores) - 1
    assert "panic: refused" in project.stored("report.html").read_text()


@pytest.mark.long("runs")
def test_a_bisection_stores_no_secret(project):
    """Each commit is built and run."""
    git = ("git", "-c", "user.name=a", "-c", "user.email=a@example.invalid")
    project.call(*git, "init", code=0)
    for lost in "01":
        (project.folder / "app/server.py").write_text(SERVER.replace("LOST = 1", f"LOST = {lost}"))
        project.call(*git, "add", "app", code=0)
        project.call(*git, "commit", "-m", lost, code=0)
    project.call("sh", "app/build.sh", code=0)
    project.call(REPRISE, *RUN, "--world=sim")
    run = project.stored("results.json").parent

    build = "sh app/build.sh; echo listed: $LISTED"
    project.call(REPRISE, "bisect", run, "--good=HEAD~", "--build", build, code=0)

    assert project.leaks() == []
    assert "built with settings: ***" in (run / "nodes/n1/node.log").read_text()
    assert "settings: ***" in project.stored("?" * 12 + ".log").read_text()
    assert f"listed: {LISTED}" in project.stored("?" * 12 + ".log").read_text()


@pytest.mark.long("runs")
def test_an_exploration_stores_no_secret_and_replays(project):
    """Its check has a secret in its command, which a replay takes from the shell again."""
    name, value = next(iter(project.shell.items()))
    run = f"{project.echo} > {{data}}/file; {project.echo}"
    check = f"{project.echo}; test '{value}' = ${name} && "
    check += "(test ! -s {output} || test -s {data}/file)"

    project.call(REPRISE, "explore", "--run", run, "--check", check)
    project.call(REPRISE, "replay", project.stored("cause-1"), code=0)

    assert project.leaks() == []
    assert "settings: ***" in project.stored("check.log").read_text()
    del project.shell[name]
    assert f"needs ${name}" in project.call(REPRISE, "replay", project.stored("cause-1"), code=254)


@pytest.mark.long("runs")
def test_the_exploration_of_a_node_stores_no_secret(project):
    """It starts the node without a world."""
    project.call(REPRISE, "explore", "--system", "./app/talker.py")

    assert project.leaks() == []
    assert "settings: ***" in project.stored("node.log").read_text()
