"""A web server, the worker of a job library, and Redis."""

import runpy
import sys
from pathlib import Path

from job_libraries import installed

import reprise

HERE = Path(__file__).parent
Client = runpy.run_path(str(HERE.parent / "known" / "shop_system.py"))["Client"]


def words(role, node, options):
    return [sys.executable, "-S", "-u", HERE / "front.py", role, options["library"], node.address]


def variables(node, options):
    return {
        "PYTHONPATH": str(installed(options["library"], options["bug"])),
        "DATABASE": node.services["db"][0].address,
        "BUG": options["bug"],
    }


class Worker(reprise.Service):
    may_exit = True  # The libraries expect a supervisor.

    def command(self, node):
        return words("worker", node, self.options)

    def environment(self, node):
        return variables(node, self.options)


class Orders(reprise.System):
    port = 8000
    services = {"db": "redis", "worker": Worker}
    options = {"library": ("celery", "dramatiq", "rq", "taskiq"), "bug": ("yes", "no")}
    promises = {"jobs": "at-least-once"}
    settle_s = 5

    def command(self, node):
        return words("web", node, self.options)

    def environment(self, node):
        return variables(node, self.options)

    def client(self, node):
        return Client(node)
