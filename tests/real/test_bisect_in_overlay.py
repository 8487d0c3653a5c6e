"""A bisection runs each commit's own code, and its builds leave nothing behind."""

import json
import os
import shutil
import signal
import socket
import subprocess
import sys
import time
from contextlib import suppress
from pathlib import Path

import pytest

pytestmark = [pytest.mark.slow, pytest.mark.real, pytest.mark.long("nights")]

COMMAND = [sys.executable, "-P", "-m", "reprise.commands.cli"]
WITHOUT_ROOT = ["unshare", "--user", "--map-user=1000", "--map-group=1000"]
ENTRY = """
[[entries]]
name = "mine"
run = "register"
worlds = ["{world}"]
budget = "1h"
scenario = {{ system = "./mydb.py", nemesis = [], time_limit_s = 0.3, rate = 200.0 }}
"""
RIGHT, WRONG = "values.get(key)", "777"


class Checkout:
    """A store whose server imports its answer from `library`, and reads a file beside the
    checkout. The source of the answer is in ``src``.
    """

    def __init__(self, top, library, build="", world="sim", prefix=()):
        self.top, self.folder, self.prefix = top, top / "checkout", [*prefix]
        self.build, self.world, self.environment = build, world, {**os.environ}
        (self.folder / "src").mkdir(parents=True)
        library.mkdir(exist_ok=True)
        subprocess.run([*COMMAND, "new", "system", "mydb"], cwd=self.folder, check=True)
        (top / "beside.txt").write_text("settings\n")
        server = self.folder / "mydb_server.py"
        imports = (
            f"import json, sys\nsys.path.insert(0, {str(library)!r})\n"
            "from answers import answer_of\n"
            "open(__file__.rpartition('/')[0] + '/../beside.txt').close()\n"
        )
        text = server.read_text().replace(RIGHT, "answer_of(values, key)")
        server.write_text(text.replace("import json\n", imports))
        (self.folder / ".gitignore").write_text("__pycache__\nplan.toml\nstore\n.venv\n")
        self.git("init", "-q")
        self.commit("Begin", RIGHT)

    def git(self, *words):
        who = ["-c", "user.name=test", "-c", "user.email=test@localhost"]
        subprocess.run(["git", *who, *words], cwd=self.folder, check=True)

    def commit(self, subject, answer):
        (self.folder / "src/answers.py").write_text(f"answer_of = lambda values, key: {answer}\n")
        self.git("add", "-A")
        self.git("commit", "-qm", subject)

    def start_night(self, keys=""):
        plan = f'name = "n"\nshrink = "0s"\nbuild = {json.dumps(self.build)}\n{keys}\n'
        (self.folder / "plan.toml").write_text(plan + ENTRY.format(world=self.world))
        words = [*self.prefix, *COMMAND, "nightly", "plan.toml", "--quiet"]
        return subprocess.Popen(words, cwd=self.folder, env=self.environment)

    def night(self, keys=""):
        """Return the causes of a night."""
        self.start_night(keys).wait()
        results = max(self.folder.glob("store/nights/n/2*/results.json"))
        return json.loads(results.read_text())["causes"]


def blamed(causes):
    result = causes[0]["bisection"]
    return result["candidates"][result["commit"]] if result["commit"] else result


def installing(top, **named):
    """Return a checkout after its first night, whose build installs only what is newer."""
    build = f"cp -u src/answers.py {top}/installed/"
    checkout = Checkout(top, top / "installed", build, **named)
    assert checkout.night() == []
    checkout.commit("Invent a value", WRONG)
    return checkout


@pytest.mark.parametrize("prefix", [(), WITHOUT_ROOT], ids=["as-given", "without-root"])
@pytest.mark.parametrize("world", ["sim", "local"])
def test_an_installed_program_is_that_of_each_commit_and_afterwards_todays(tmp_path, world, prefix):
    """The installed file is not even written again."""
    checkout = installing(tmp_path, world=world, prefix=prefix)
    subprocess.run(checkout.build, shell=True, cwd=checkout.folder, check=True)
    before = (tmp_path / "installed/answers.py").stat().st_mtime_ns

    assert blamed(checkout.night()) == "Invent a value"
    assert (tmp_path / "installed/answers.py").stat().st_mtime_ns == before


def test_an_editable_install_in_the_checkout_leads_to_each_commit(tmp_path):
    """The environment and the store lie in the checkout, and in no commit."""
    checkout = Checkout(tmp_path, tmp_path / "empty")
    environment = checkout.folder / ".venv"
    subprocess.run([sys.executable, "-m", "venv", "--without-pip", environment], check=True)
    [packages] = environment.glob("lib/*/site-packages")
    (packages / "mydb.pth").write_text(f"{checkout.folder}/src\n")
    system = checkout.folder / "mydb.py"
    system.write_text(system.read_text().replace("sys.executable", f'"{environment}/bin/python"'))
    checkout.commit("Install", RIGHT)
    assert checkout.night() == []
    checkout.commit("Invent a value", WRONG)

    assert blamed(checkout.night()) == "Invent a value"


def test_a_copy_that_no_build_renews_is_named_and_nothing_is_claimed(tmp_path):
    """Every commit runs the copy that the user has made by hand."""
    checkout = installing(tmp_path)
    shutil.copy(checkout.folder / "src/answers.py", tmp_path / "installed")
    checkout.build = ""

    result = blamed(checkout.night())

    assert (result["end"], result["candidates"]) == ("skipped", {})
    assert "../installed/answers.py" in result["obstacle"]


def test_a_commit_whose_build_installs_nothing_is_not_blamed_for_todays_program(tmp_path):
    """It is the one before the guilty commit."""
    build = f"test -e off || cp src/answers.py {tmp_path}/installed/"
    checkout = Checkout(tmp_path, tmp_path / "installed", build)
    assert checkout.night() == []
    (checkout.folder / "off").touch()
    checkout.commit("Install nothing", RIGHT)
    (checkout.folder / "off").unlink()
    checkout.commit("Invent a value", WRONG)

    result = blamed(checkout.night())

    assert [*result["candidates"].values()] == ["Invent a value", "Install nothing"]


def stop_in_old_build(checkout, ending, keys=""):
    """End a night once a build has installed the good commit, and wait until that build is gone."""
    name = f"{checkout.top}/old-build"
    wait = f"grep -q {WRONG} src/answers.py || sh -c 'sleep 1000; :' {name}"
    plain, checkout.build = checkout.build, f"{checkout.build}; {wait}"

    def is_waiting():
        for file in Path("/proc").glob("[0-9]*/cmdline"):
            try:
                if file.read_bytes().endswith(f"\0{name}\0".encode()):
                    return True
            except OSError:
                continue
        return False

    night = checkout.start_night(keys)
    while not is_waiting():
        assert night.poll() is None
        time.sleep(0.05)
    night.send_signal(ending)
    night.wait()
    end_s = time.monotonic() + 30
    while is_waiting():
        assert time.monotonic() < end_s, "the build has outlived its night"
        time.sleep(0.05)
    checkout.build = plain


@pytest.mark.parametrize("ending", [signal.SIGTERM, signal.SIGKILL])
def test_a_night_that_is_stopped_in_an_old_build_leaves_todays_program(tmp_path, ending):
    """The build ends with it."""
    stop_in_old_build(installing(tmp_path), ending)

    assert WRONG in (tmp_path / "installed/answers.py").read_text()


def test_the_last_upload_is_todays_and_no_log_has_its_password(tmp_path):
    """The night is stopped after the build of the good commit has uploaded that."""
    password = "Gq7Lm2Xv9Tz4Rk8w"
    with socket.create_server(("127.0.0.1", 0)) as server:
        upload = f"echo $TOKEN; cat src/answers.py >/dev/tcp/127.0.0.1/{server.getsockname()[1]}"
        checkout = installing(tmp_path)
        checkout.build += f"; TOKEN={password} bash -c '{upload}' || exit"

        stop_in_old_build(checkout, signal.SIGTERM)

        server.setblocking(False)
        uploads = []
        with suppress(BlockingIOError):
            while True:
                with server.accept()[0] as connection:
                    uploads.append(connection.recv(100).decode().split()[-1])
    assert uploads[-2:] == [RIGHT, WRONG]
    stored = [file for file in checkout.folder.glob("store/**/*") if file.is_file()]
    assert any(
        b"*" * len(password) in file.read_bytes() for file in stored if file.suffix == ".log"
    )
    assert [file for file in stored if password.encode() in file.read_bytes()] == []


INSTALLS = """
import subprocess, sys
from pathlib import Path
from reprise.commands.campaign.bisect.clone import cloned
from reprise.commands.campaign.bisect.overlay import Overlay

with cloned(Path.cwd()) as clone:
    overlay = Overlay(clone, Path.cwd())
    overlay.reset()
    sys.exit(subprocess.call(overlay.for_build(["touch", sys.argv[1]], Path.cwd(), ())))
"""


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can give a folder to another user")
def test_a_build_without_root_installs_into_the_python_of_another_user(tmp_path):
    """All may write there, as on GitHub's runners. Only its ``bin`` is named, by the PATH."""
    python, checkout = tmp_path / "python", tmp_path / "checkout"
    script = """
        git init -q checkout; mkdir -p python/bin python/lib/python3/site-packages
        chmod -R a+rwX python; chown -R 1001:1001 python
    """
    subprocess.run(["sh", "-ec", script], cwd=tmp_path, check=True)
    file = python / "lib/python3/site-packages/mydb.pth"

    code = subprocess.call(
        [*WITHOUT_ROOT, sys.executable, "-c", INSTALLS, file],
        cwd=checkout,
        env={**os.environ, "PATH": f"{python}/bin:{os.environ['PATH']}"},
    )

    assert (code, file.exists()) == (0, False)


def without_overlays(checkout):
    """Let each trial of an overlay fail, as it does on a machine that forbids them."""
    folder = checkout.top / "bin"
    folder.mkdir()
    (folder / "true").symlink_to(shutil.which("false"))
    checkout.environment["PATH"] = f"{folder}:{os.environ['PATH']}"


def test_without_overlays_a_night_builds_old_commits_only_on_request(tmp_path):
    """Then even a killed bisection leaves no program that the next night would test."""
    checkout, asked = installing(tmp_path), 'bisect = "1h"'
    without_overlays(checkout)
    [unasked] = checkout.night()
    assert "mounts no overlay" in unasked["not_bisected"]

    stop_in_old_build(checkout, signal.SIGKILL, asked)
    assert RIGHT in (tmp_path / "installed/answers.py").read_text()
    causes = checkout.night(asked)

    assert (causes[0]["state"], blamed(causes)) == ("open", "Invent a value")
    assert WRONG in (tmp_path / "installed/answers.py").read_text()


BESIDE_A_DEAD_MOUNT = """
import os, sys
from reprise.cluster.worlds.linux import abi, entering
from reprise.commands.campaign.bisect.overlay import overlay_obstacle

if os.geteuid() != 0:
    entering.stand_for(os.getuid(), os.getgid())
entering.call("unshare", abi.NEW_MOUNTS)
entering.mount("none", "/", flags=abi.RECURSIVE | abi.PRIVATE)
device = os.open("/dev/fuse", os.O_RDWR)
owner = f"user_id={os.getuid()},group_id={os.getgid()}"
entering.mount("dead", sys.argv[1], "fuse", options=f"fd={device},rootmode=40000,{owner}")
os.close(device)
print(overlay_obstacle(), end="")
"""


def test_a_mount_whose_daemon_has_died_is_no_obstacle(tmp_path, require):
    """Another run may be ending just then. The commit would count as one that does not build."""
    require("fuse", "makes the dead mount")

    said = subprocess.check_output([sys.executable, "-c", BESIDE_A_DEAD_MOUNT, tmp_path], text=True)

    assert said == ""
