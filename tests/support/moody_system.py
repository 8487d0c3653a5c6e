"""A system whose option ``how`` says what goes wrong; tests name this file with ``--system``."""

import ctypes
import os
import sys
from pathlib import Path

from reprise import System
from reprise.commands.templates.system import Client as Plain

SERVER = Path(__file__).parents[2] / "commands" / "templates" / "server.py"
PANIC = "seq 100; echo 'panic: no licence'; seq 500 | sed 's/^/\tframe /'; exit 2"


class Client(Plain):
    """Its writes may end the process."""

    def __init__(self, node, how):
        super().__init__(node)
        self._how = how

    def write(self, key, value):
        if self._how == "segfault":
            ctypes.string_at(0)
        if self._how == "exit":
            os._exit(0)
        if self._how == "sys-exit":
            sys.exit(1)
        super().write(key, value)


class Moody(System):
    """The server of ``reprise new``, or a command that does not start."""

    port = 7000
    options = {"how": "fine"}  # noqa: RUF012 - as users write it
    ready_timeout_s = 3600

    def command(self, node):
        how = self.options["how"]
        if how == "panic":
            return ["sh", "-c", PANIC]
        if how == "never-ready":
            return [sys.executable, "-uc", "import time\nprint('hm')\nwhile 1: time.sleep(1e-5)"]
        return [sys.executable, SERVER, node.address, node.port, node.data]

    def setup(self, nodes):
        if self.options["how"] == "bad-setup":
            raise KeyError("table")

    def client(self, node):
        make = Client  # so that only a real client tells its methods
        return make(node, self.options["how"])
