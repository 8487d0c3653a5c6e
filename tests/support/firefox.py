"""A headless Firefox, driven by its own protocol, Marionette, on a port of this machine."""

from __future__ import annotations

import json
import socket
import subprocess
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any, BinaryIO

from browser import ANSWER_S

_SETTINGS = {"marionette.port": 0, "network.dns.disabled": True}


class Firefox:
    """Its one tab."""

    def __init__(self, stream: BinaryIO) -> None:
        self._stream = stream
        self._receive()
        self._command("WebDriver:NewSession", {})

    def navigate(self, address: str, done: str) -> None:
        """Open `address`, and wait until the expression `done` is true."""
        self._command("WebDriver:Navigate", {"url": address})
        deadline = time.monotonic() + ANSWER_S
        while not self.evaluate(done):
            assert time.monotonic() < deadline, address
            time.sleep(0.03)

    def evaluate(self, script: str) -> Any:
        """Return the value of an expression."""
        call = {"script": f"return {script}", "args": []}
        return self._command("WebDriver:ExecuteScript", call)["value"]

    def _command(self, name: str, parameters: dict[str, Any]) -> Any:
        message = json.dumps([0, 1, name, parameters]).encode()
        self._stream.write(b"%d:%s" % (len(message), message))
        self._stream.flush()
        _, _, error, result = self._receive()
        assert error is None, error
        return result

    def _receive(self) -> Any:
        length = b""
        while (byte := self._stream.read(1)) not in (b":", b""):
            length += byte
        return json.loads(self._stream.read(int(length)))


@contextmanager
def running_firefox(program: str) -> Iterator[Firefox]:
    """Start one with an empty profile."""
    with tempfile.TemporaryDirectory(prefix="reprise-", ignore_cleanup_errors=True) as profile:
        lines = [f'user_pref("{name}", {json.dumps(value)});' for name, value in _SETTINGS.items()]
        Path(profile, "user.js").write_text("\n".join(lines))
        words = [program, "--headless", "--marionette", "--no-remote", "--profile", profile]
        with subprocess.Popen(words, stdout=subprocess.DEVNULL, stderr=subprocess.STDOUT) as child:
            try:
                port, deadline = Path(profile, "MarionetteActivePort"), time.monotonic() + ANSWER_S
                while not (port.exists() and port.read_text()):
                    assert time.monotonic() < deadline, "Firefox did not start"
                    time.sleep(0.1)
                address = ("127.0.0.1", int(port.read_text()))
                with (
                    socket.create_connection(address, ANSWER_S) as link,
                    link.makefile("rwb") as io,
                ):
                    yield Firefox(io)
            finally:
                child.terminate()
