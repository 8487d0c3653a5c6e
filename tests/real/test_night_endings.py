"""However a night ends, its webhook hears why, and nothing of it goes on running."""

import errno
import os
import signal
import subprocess
import sys
import time
from pathlib import Path
from unittest.mock import Mock

import pytest

from reprise.commands.campaign.nightly import night
from reprise.commands.campaign.run import full_disk
from reprise.commands.cli import main
from tests.unit.results.test_webhook import chat  # noqa: F401 - a fixture

pytestmark = [pytest.mark.real, pytest.mark.slow]

SECRET = "T0k3nOfTheHook"
RUN = 'run = "register"\nscenario = { seed = 1, time_limit_s = 5.0 }'
NIGHTLY = ["nightly", "night.toml", "--quiet"]
NO_ROOM = OSError(errno.ENOSPC, "No space left on device")


@pytest.fixture
def heard(chat, tmp_path, monkeypatch):  # noqa: F811 - the fixture
    """A function that returns the messages to the webhook, whose address is in the environment."""
    host, posts = chat
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("REPRISE_WEBHOOK", f"http://{host}/hook/{SECRET}")
    return lambda: [body["text"] for _, _, body in posts]


def write_plan(keys="", entry=RUN):
    Path("night.toml").write_text(
        f'name = "n"\n{keys}\n[[entries]]\nname = "e"\nbudget = "10m"\n{entry}\n'
    )


def wait_until(happened):
    end_s = time.monotonic() + 60
    while not happened():
        assert time.monotonic() < end_s
        time.sleep(0.02)


def is_running(process_id):
    try:
        return bool(Path(f"/proc/{process_id}/cmdline").read_bytes())
    except OSError:
        return False


def test_the_address_from_the_environment_shows_nowhere(heard, capsys):
    """It replaces that of the plan, and the build does not get it."""
    write_plan('webhook = "http://127.0.0.1:SECRET/"\nbuild = "env >seen; false"')

    assert main(NIGHTLY) == 255

    [message] = heard()
    assert "the plan's build exited with 1" in message
    files = [file.read_bytes().decode() for file in Path().rglob("*") if file.is_file()]
    assert "PATH=" in Path("seen").read_text()
    assert SECRET not in "".join([message, *capsys.readouterr(), *files])


def test_a_wrong_address_is_refused_and_not_repeated(heard, monkeypatch, capsys):
    """A night that nobody hears of would look like a quiet one."""
    write_plan()
    monkeypatch.setenv("REPRISE_WEBHOOK", f"chat.example/{SECRET}")

    assert main(NIGHTLY) == 254
    assert capsys.readouterr().err == "reprise: REPRISE_WEBHOOK is not an http(s) URL; correct it\n"


@pytest.mark.parametrize(
    ("keys", "options", "reason"),
    [
        ("kep = 1", [], "night.toml"),
        ("", ["--store", "night.toml/store"], "night.toml is not a folder"),
    ],
)
def test_a_night_that_cannot_begin_says_why(heard, keys, options, reason):
    """It leaves no store behind."""
    write_plan(keys)

    assert main([*NIGHTLY, *options]) == 254

    [message] = heard()
    assert message.startswith("n: the night has not finished: ")
    assert reason in message
    assert not Path("store").exists()


@pytest.mark.parametrize(
    ("error", "reason"),
    [(NO_ROOM, "the disk is full"), (KeyError("x"), "internal error of Reprise, KeyError")],
)
def test_an_error_is_put_on_the_right_party(heard, monkeypatch, tmp_path, error, reason):
    """That is the machine or Reprise, and not the program under test."""
    write_plan()
    monkeypatch.setattr("tempfile.tempdir", str(tmp_path))  # for the traceback
    monkeypatch.setattr(night, "run_within_budget", Mock(side_effect=error))

    assert main(NIGHTLY) == 255

    [message] = heard()
    assert reason in message


def test_a_disk_that_stays_full_is_waited_for_once(tmp_path, monkeypatch):
    """Many writes fail after the first, and their waits would add up."""
    clock = Mock(monotonic=Mock(return_value=0.0))
    clock.sleep.side_effect = lambda _: clock.monotonic.configure_mock(return_value=60.0)
    monkeypatch.setattr(full_disk, "time", clock)
    monkeypatch.setattr(full_disk, "write_probe", Mock(side_effect=NO_ROOM))

    for _ in range(2):
        with pytest.raises(full_disk.DiskFull):
            full_disk.wait_for_free_space(tmp_path)
    assert clock.sleep.call_count == 1


@pytest.mark.long("nights")
def test_a_night_goes_on_after_its_pages_have_met_a_full_disk(heard, monkeypatch):
    """The entry that has ended is not run again."""
    write_plan()
    errors, write_pages = [NO_ROOM], night.write_pages

    def fail_once(*arguments):
        if errors:
            raise errors.pop()
        write_pages(*arguments)

    monkeypatch.setattr(night, "write_pages", fail_once)

    assert main(NIGHTLY) == 0
    assert ["1 passed" in message for message in heard()] == [True]
    assert len([*Path("store").glob("register/*")]) == 1


@pytest.mark.long("nights")
@pytest.mark.parametrize(
    "loss", ["raise OSError(errno.ENOSPC, 'full')", "os.kill(os.getpid(), signal.SIGKILL)"]
)
def test_an_entry_whose_process_the_machine_has_ended_gets_another(heard, loss):
    """The night passes as if nothing had happened."""
    write_plan()
    Path("night.py").write_text(f"""
import errno, os, signal, sys
from reprise.commands.campaign.nightly import entry
from reprise.commands.cli import main

def lose(*_):
    os.mkdir("lost")
    {loss}

if __name__ == "__main__":
    sys.exit(main({NIGHTLY}))
if not os.path.exists("lost"):  # a spawned process imports this module again
    entry.prepare = lose
""")

    assert subprocess.run([sys.executable, "night.py"], check=False).returncode == 0
    assert Path("lost").exists()


@pytest.mark.long("nights")
@pytest.mark.parametrize(
    ("number", "news"), [(signal.SIGTERM, "it was interrupted"), (signal.SIGKILL, "it was killed")]
)
def test_a_build_has_the_lock_and_ends_with_its_night(heard, monkeypatch, number, news):
    """So does a child that ignores SIGTERM. The news of a kill comes from the next night."""
    write_plan("""build = "trap '' TERM; sleep 100 & echo $! >>pid; wait" """)
    address, pid = os.environ["REPRISE_WEBHOOK"], Path("pid")

    with subprocess.Popen([sys.executable, "-m", "reprise.commands.cli", *NIGHTLY]) as first:
        try:
            wait_until(lambda: pid.exists() and pid.read_text())
            assert main(NIGHTLY) == 254
        finally:
            first.send_signal(number)
    wait_until(lambda: not is_running(int(pid.read_text())))
    write_plan('build = "false"')
    monkeypatch.setenv("REPRISE_WEBHOOK", address)
    main(NIGHTLY)

    refused, ended, summary = heard()
    assert "another process is running" in refused
    assert news in ended
    assert "1 error" in summary
