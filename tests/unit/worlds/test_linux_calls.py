"""The calls of Linux that do not depend on the build of Python."""

import os
import select
import signal
import socket
from pathlib import Path

import pytest

from reprise.cluster.worlds.linux import linux_calls


def test_constants_equal_those_of_a_python_that_has_them():
    """Debian's has all of them."""
    ours = {name: value for name, value in vars(linux_calls).items() if name[0].isupper()}
    theirs = {**ours, **vars(os), **vars(socket)}

    assert ours == {name: theirs[name] for name in ours}


def test_a_process_is_signalled_and_awaited_by_its_descriptor():
    """Once it is gone, both calls raise the error that their callers expect."""
    pid = linux_calls.spawn_session("/bin/sleep", ["sleep", "60"], {}, log=2, default_signals=())
    with os.fdopen(linux_calls.pidfd_open(pid), "rb") as process:
        assert os.getsid(pid) == pid
        assert select.select([process], [], [], 0)[0] == []

        linux_calls.pidfd_send_signal(process.fileno(), signal.SIGKILL)

        assert select.select([process], [], [], 10)[0] == [process]
        assert os.waitpid(pid, 0) == (pid, signal.SIGKILL)
        with pytest.raises(ProcessLookupError):
            linux_calls.pidfd_send_signal(process.fileno(), signal.SIGKILL)
        with pytest.raises(ProcessLookupError):
            linux_calls.pidfd_open(pid)


def test_a_spawned_program_gets_its_variables_streams_and_signals():
    """Here SIGPIPE is both ignored and blocked, and still ends the program."""
    words = ["sh", "-c", "echo $WORD; /bin/readlink /proc/self/fd/0 >&2; kill -PIPE $$"]
    log = linux_calls.memfd_create("log")
    blocked = signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGPIPE])
    try:
        pid = linux_calls.spawn_session(
            "/bin/sh", words, {b"WORD": b"\xff"}, log=log, default_signals=(signal.SIGPIPE,)
        )

        assert os.waitpid(pid, 0) == (pid, signal.SIGPIPE)
        assert os.pread(log, 100, 0) == b"\xff\n/dev/null\n"
        assert not os.get_inheritable(log)
    finally:
        signal.pthread_sigmask(signal.SIG_SETMASK, blocked)
        os.close(log)


def test_what_cannot_be_spawned_is_an_error(tmp_path: Path):
    """A program is missing, or only a part of its command would run."""
    with pytest.raises(FileNotFoundError):
        linux_calls.spawn_session(f"{tmp_path}/none", ["none"], {}, log=2, default_signals=())
    with pytest.raises(OSError, match="null byte"):
        linux_calls.spawn_session("/bin/true", ["true", "a\0b"], {}, log=2, default_signals=())
