"""The build of an old commit reaches no daemon of this machine, unless it cannot do without."""

import socket
import socketserver
import subprocess
import sys
import threading
from contextlib import contextmanager
from types import SimpleNamespace

import pytest

from reprise.commands.campaign.bisect.clone import cloned
from reprise.commands.campaign.bisect.overlay import Overlay
from reprise.commands.campaign.bisect.overlay_builds import OverlayBuilds
from reprise.commands.campaign.bisect.overlay_network import Traffic, traffic_in

pytestmark = [pytest.mark.slow, pytest.mark.real]

ASKS = """
import socket, sys
server = socket.create_connection(("127.0.0.1", int(sys.argv[1])))
server.sendall(open("source").read().encode() + b"\\n")
print(server.recv(100).decode())
"""
STARTS_ITS_OWN = """
import ast, socket, sys
address = ast.literal_eval(sys.argv[1])
family = socket.AF_INET if isinstance(address, tuple) else socket.AF_UNIX
if socket.socket(family).connect_ex(address) == 0:
    sys.exit("the user's daemon has answered")
if family == socket.AF_INET:
    own = socket.create_server(address)
    socket.create_connection(address)
sys.exit(int(sys.argv[2]))
"""


@pytest.fixture
def old(tmp_path):
    """Builds a commit whose file `source` says "old". In the checkout it says "today"."""
    checkout = tmp_path / "checkout"
    checkout.mkdir()
    (checkout / "source").write_text("old")
    who = "-c user.name=test -c user.email=test@localhost"
    subprocess.run(
        f"git init -q && git add -A && git {who} commit -qm Old && git tag old",
        shell=True,
        cwd=checkout,
        check=True,
    )
    (checkout / "source").write_text("today")
    old = SimpleNamespace(checkout=checkout, outputs=[], exposures=[])

    def call(command):
        done = subprocess.run(command, stdout=subprocess.PIPE, text=True, check=False)
        old.outputs.append(done.stdout.strip())
        return done.returncode

    with cloned(checkout) as clone:
        clone.check_out("old")
        overlay = Overlay(clone, tmp_path)
        builds = OverlayBuilds(overlay, checkout, checkout, lambda: old.exposures.append(True))
        old.build = lambda code, *words: builds.build(
            [sys.executable, "-S", "-c", code, *map(str, words)], call, lambda: None
        )
        yield old


@contextmanager
def serving(answer):
    """Yield the port of a server, and the lines that it has got."""
    lines = []

    class Handler(socketserver.StreamRequestHandler):
        def handle(self):
            lines.append(self.rfile.readline().decode().strip())
            self.wfile.write(answer().encode())

    with socketserver.TCPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=[0.01]).start()
        try:
            yield server.server_address[1], lines
        finally:
            server.shutdown()


@pytest.mark.long("nights")
@pytest.mark.parametrize("kind", ["tcp", "file", "abstract"])
def test_a_build_finds_no_daemon_of_the_user(old, tmp_path_factory, kind):
    """It may start its own at the same port. If it fails for another reason, nothing is opened."""
    name = str(tmp_path_factory.mktemp("s") / "s")
    with socket.socket(socket.AF_INET if kind == "tcp" else socket.AF_UNIX) as daemon:
        daemon.bind({"tcp": ("127.0.0.1", 0), "file": name, "abstract": f"\0{name}"}[kind])
        daemon.listen()
        ends = [old.build(STARTS_ITS_OWN, repr(daemon.getsockname()), code) for code in (0, 3)]

    assert (ends, len(old.outputs), old.exposures) == ([(0, ""), (3, "")], 2, [])


@pytest.mark.long("nights")
def test_a_build_gets_the_server_that_it_needs_and_todays_build_is_due(old):
    """It is a mirror of packages, or takes an upload. The next build gets it at once."""
    with serving(lambda: "package") as (port, lines):
        ends = [old.build(ASKS, port) for _ in range(2)]

    assert (ends, old.outputs) == ([(0, "")] * 2, ["", "package", "package"])
    assert (lines, len(old.exposures)) == (["old", "old"], 2)


def test_a_build_does_not_count_if_its_server_has_used_todays_source(old):
    """No later build reaches that server."""
    with serving((old.checkout / "source").read_text) as (port, lines):
        first, second = (old.build(ASKS, port) for _ in range(2))

    assert f"port {port}, which may have used today's source" in first.obstacle
    assert (second.obstacle, lines) == (first.obstacle, ["old"])


@pytest.mark.parametrize(
    ("log", "traffic"),
    [
        ("refused 4226\nrefused 4226\nown 4226\n", Traffic()),
        ("refused 40001\nrefused 40002\nown 40002\n", Traffic()),
        ("refused 4226\nown 4226\nreached 443\nrefused 8081\n", Traffic(True, 8081)),
    ],
    ids=["own daemon", "own daemon at another port", "own daemon and a mirror"],
)
def test_only_a_port_without_a_substitute_is_missed(log, traffic):
    """Gradle's new daemon takes any free port."""
    assert traffic_in(log) == traffic
