"""A project that is started as MODULE:NAME and bills each job twice, with a plan for nights."""

import json
import os
import subprocess
import sys
from pathlib import Path

WITHOUT_ROOT = [] if os.geteuid() else ["unshare", "--user", "--map-user=1000", "--map-group=1000"]
SITE = f"env/lib/python3.{sys.version_info.minor}/site-packages"
SYSTEM = """
from pathlib import Path
from reprise import HttpClient, System

HERE = Path(__file__).parent

class Client(HttpClient):
    def submit(self, job):
        self.post(f"/{job}")

    def effects(self):
        return self.get("/")

class Shop(System):
    port, settle_s = 8000, 0.2

    def environment(self, node):
        return {"PYTHONPATH": str(HERE)}

    def command(self, node):
        return [HERE / "env/bin/python", "-m", "server", "shop.api:app", node.address]

    def client(self, node):
        return Client(node)
"""
SERVER = """
import pkgutil, sys
from wsgiref.simple_server import WSGIServer, make_server

WSGIServer.request_queue_size = 100
make_server(sys.argv[2], 8000, pkgutil.resolve_name(sys.argv[1])).serve_forever()
"""
API = """
import json, os, time
from pathlib import Path
import billing

TOP = Path(__file__).parents[1]
(TOP / "started.log").write_text(str(time.time()))
copies = min(2, billing.COPIES, int(max((TOP / "migrations").iterdir()).read_text()))
if os.environ.get("SHOP_IS_LUCKY"):
    copies = 1
invoices = []

def app(request, start):
    if request["REQUEST_METHOD"] == "POST":
        invoices.extend([int(request["PATH_INFO"][1:])] * copies)
    start("200 OK", [("Content-Type", "application/json")])
    return [json.dumps(invoices).encode()]
"""
PLAN = """
name = "night"
shrink = "0s"

[[entries]]
name = "billing"
run = "jobs"
worlds = ["local"]
budget = "5m"
scenario = { system = "./system.py", nemesis = ["none"], time_limit_s = 0.5 }
"""
PROJECT = {
    "system.py": SYSTEM,
    "night.toml": PLAN,
    "shop/api.py": API,
    "migrations/001": "2",
    f"{SITE}/server.py": SERVER,
    f"{SITE}/billing/__init__.py": "COPIES = 2",
    f"{SITE}/billing-1.4.dist-info/METADATA": "Name: billing\nVersion: 1.4\n",
    f"{SITE}/billing-1.4.dist-info/RECORD": "billing/__init__.py,,\n",
}


def write(root: Path, files: dict[str, str]) -> None:
    for name, text in files.items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(text)


def night(root: Path, user: list[str], **variables: str) -> dict:
    """Return the only cause after one more night."""
    command = [
        *user,
        sys.executable,
        "-P",
        "-m",
        "reprise.commands.cli",
        "nightly",
        "night.toml",
        "--json",
    ]
    done = subprocess.run(
        command, cwd=root, env=os.environ | variables, stdout=subprocess.PIPE, check=False
    )
    causes = json.loads(done.stdout.splitlines()[-1])["causes"]
    assert len(causes) == 1, done.stdout
    return causes[0]
