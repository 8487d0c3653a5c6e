"""The shipped workflows for GitHub Actions, night after night, and the shipped line for cron.

The steps come from the workflows' files. GitHub's actions have stand-ins, which behave as their
sources and manuals say: a cache that fails only warns, and an artifact is a zip of plain files.
"""

import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
import zipfile
from pathlib import Path

import pytest
import yaml

pytestmark = [
    pytest.mark.slow,
    pytest.mark.real,
    pytest.mark.timeout(900),
    pytest.mark.long("proofs"),
]

ROOT = Path(__file__).parents[2]
INSTALLING = ("actions/setup-python", "Allow other systems", "Install Reprise")
WITHOUT_ROOT = "" if os.geteuid() else "setpriv --reuid 65534 --regid 65534 --clear-groups"
COMMIT = "git add -A && git -c user.name=test -c user.email=test@localhost commit -qm change"
PLAN = """
name = "night"
build = "mkdir -p build && cc -o build/tally tally.c"
shrink = "0s"

[[entries]]
name = "tally"
run = "crash.toml"
worlds = ["sim"]
budget = "2m"
"""
SCENARIO = """
workload = "counter"
system = "./tally.py"
concurrency = 2
rate = 100.0
time_limit_s = 0.5
options = { read_percent = 20 }

[[faults]]
f = "episode"
when = { kind = "at", time_s = 0.1 }
value.steps = ["arm-disk n1 power before truncate log 1", "await-crash", "restore n1"]
"""
LITTER = """
__attribute__((constructor)) static void litter(void) {
    close(creat("started-12:00", 0644));
    symlink("/nowhere", "current");
}
"""
GH = """#!/bin/bash
# The three calls of GitHub's command. Run 666 is that of a fork, which has changed the workflow.
filter=${!#}
case "$1 $2" in
"run list")
    { echo '{"databaseId": 666, "event": "pull_request"}'; seq "$GITHUB_RUN_NUMBER" -1 1 |
        jq '{databaseId: ., event: "schedule"}'; } | jq -s . | jq -r "$filter" ;;
"run download") python3 -m zipfile -e "$HOME/$5.zip" "$7" ;;
*)
    run=$(basename "$(dirname "$2")")
    [ "$run" = 666 ] || [ -e "$HOME/night-$run-1.zip" ] && expired=false || expired=true
    jq -n "{artifacts: [{id: 1, name: \\"night-$run-1\\", expired: $expired}]}" | jq -r "$filter" ;;
esac
"""


def workflow_of(name):
    return yaml.safe_load((ROOT / "examples" / f"github-{name}.yml").read_text())


def upload(path, archive):
    """Zip as the action does: without modes, links, hidden files and empty folders."""
    files = [path] if path.is_file() else [path for path in path.rglob("*") if not path.is_dir()]
    with zipfile.ZipFile(archive, "x") as zipped:
        for file in files:
            name = str(file.relative_to(path.parent))
            assert not re.search(r'[":<>|*?\r\n]', name)
            if "/." not in name:
                zipped.writestr(name, file.read_bytes())


class GitHub:
    """Runs the job in the folder `top`, where ``origin`` is the repository."""

    def __init__(self, top):
        self.top = top
        self.caches = []
        self.number = 0

    def shell(self, script, folder=".", **variables):
        done = subprocess.run(
            [*WITHOUT_ROOT.split(), "bash", "-ec", script],
            cwd=self.top / folder,
            env={"PATH": f"{self.top}/bin:{os.environ['PATH']}", "HOME": self.top, **variables},
            capture_output=True,
            text=True,
            check=False,
        )
        print(f"$ {script}\n{done.stdout}{done.stderr}")  # noqa: T201 - shown if the test fails
        return done

    def job(self, *, broken="", allow_empty="", pull_request=""):
        """Return the steps that have failed. The cache's "restore" or "save" may be `broken`.

        With the script that makes a `pull_request`, it is the job of the guard.
        """
        self.number += 1
        self.work = self.top / f"work-{self.number}"
        self.summary = self.top / f"summary-{self.number}"
        self.broken, self.pull_request = broken, pull_request
        self.values = {
            "github.run_id": f"90{self.number}",
            "github.run_number": str(self.number),
            "github.run_attempt": "1",
            "github.base_ref": "main",
            "github.token": "",
            "inputs.allow_empty": allow_empty,
            "secrets.REPRISE_WEBHOOK": "",
        }
        [job] = workflow_of("guard" if pull_request else "nightly")["jobs"].values()
        failed = []
        for step in job["steps"]:
            name = step.get("name") or step["uses"].partition("@")[0]
            if name not in INSTALLING and self._is_due(step, failed):
                has_passed = self._step(step)
                outcome = "success" if has_passed else "failure"
                self.values[f"steps.{step.get('id')}.outcome"] = outcome
                failed += [] if has_passed else [name]
        shutil.rmtree(self.work)
        return failed

    def download(self):
        """Unpack the artifact of the last job; return its store and the states of its causes."""
        folder = f"download-{self.number}"
        self.unzip(f"night-{self.number}-1.zip", folder)
        self.shell("tar -xf store.tar.gz", folder).check_returncode()
        store = self.top / folder / "store"
        [results] = store.glob("nights/night/2*/results.json")
        return store, [cause["state"] for cause in json.loads(results.read_text())["causes"]]

    def unzip(self, archive, folder):
        self.shell(f"{sys.executable} -m zipfile -e {archive} {folder}").check_returncode()

    def _is_due(self, step, failed):
        if "if" not in step:
            return not failed
        if step["if"] == "always()":
            return True
        name, wanted = re.fullmatch(r"always\(\) && (\S+) == '(\w+)'", step["if"]).groups()
        return self.values[name] == wanted

    def _step(self, step):
        given = {
            name: re.sub(r"\$\{\{ (\S+) }}", lambda found: self.values[found[1]], str(value))
            for name, value in (step.get("with", {}) | step.get("env", {})).items()
        }
        match step.get("uses", "").partition("@")[0]:
            case "actions/checkout":
                depth = "" if given.get("fetch-depth") == "0" else "--depth 1"
                clone = f"git clone -q {depth} file://{self.top}/origin {self.work}"
                self.shell(clone).check_returncode()
                if self.pull_request:
                    change = f"git checkout -q --detach && {self.pull_request} && {COMMIT}"
                    self.shell(change, self.work).check_returncode()
            case "actions/cache/restore":
                key = self._restore(given)
                self.values[f"steps.{step.get('id')}.outputs.cache-matched-key"] = key
                return bool(key) or given.get("fail-on-cache-miss") != "True"
            case "actions/cache/save":
                packed = self.shell(f"tar -cf ../{given['key']} {given['path']}", self.work)
                if packed.returncode == 0 and self.broken != "save":
                    self.caches.insert(0, given["key"])
            case "actions/upload-artifact":
                upload(self.work / given["path"], self.top / f"{given['name']}.zip")
            case _:
                given["GITHUB_STEP_SUMMARY"] = self.summary
                given |= {"GITHUB_RUN_NUMBER": str(self.number), "GITHUB_RUN_ATTEMPT": "1"}
                given["RUNNER_TEMP"] = self.top / f"temporary-{self.number}"
                return self.shell(step["run"], self.work, **given).returncode == 0
        return True

    def _restore(self, given):
        beginnings = (given["key"], *given.get("restore-keys", "").split())
        key = next((cache for cache in self.caches if cache.startswith(beginnings)), "")
        if key and given.get("lookup-only") != "True":
            self.shell(f"tar -xf ../{key}", self.work).check_returncode()
            if self.broken == "restore":  # the download broke off
                (self.work / given["path"] / "night" / "causes.json").unlink()
                return ""
        return key


@pytest.fixture
def github():
    """A repository with a bug. The folders of pytest are closed to other users."""
    with tempfile.TemporaryDirectory() as name:
        top = Path(name)
        top.chmod(0o755)
        if WITHOUT_ROOT:
            os.chown(top, 65534, 65534)
        (top / "bin").mkdir()
        start = (
            f"#!/bin/sh\nPYTHONPATH={ROOT}/src "
            f'exec {sys.executable} -P -m reprise.commands.cli "$@"\n'
        )
        for program, text in {"reprise": start, "gh": GH}.items():
            (top / "bin" / program).write_text(text)
            (top / "bin" / program).chmod(0o755)
        github = GitHub(top)
        if github.shell("reprise --version").returncode and WITHOUT_ROOT:
            pytest.skip("only root can read this checkout or its Python")
        github.shell("git init -q -b main origin").check_returncode()
        for file in ("tally.c", "tally.py"):
            shutil.copy(ROOT / "tests" / "support" / "programs" / file, top / "origin")
        texts = {"night.toml": PLAN, "crash.toml": SCENARIO, "bugs.h": f"#define TWICE\n{LITTER}"}
        for file, text in texts.items():
            (top / "origin" / file).write_text(text)
        github.shell(COMMIT, "origin").check_returncode()
        yield github


def test_a_bug_is_remembered_across_a_failed_restore_and_its_run_replays(github):
    """It is new, open and fixed in four nights, with only the cache or an artifact between them."""
    assert github.job() == ["The night"]
    store, states = github.download()
    assert states == ["new"]
    assert "too high" in github.summary.read_text()

    [litter] = store.glob("*/2*/nodes/n1/data/started-12%3A00")
    run = litter.parents[3]
    upload(run, github.top / "without-tar.zip")
    github.unzip("without-tar.zip", "unzipped")
    for copy in (run, f"unzipped/{run.name}"):
        done = github.shell(f"reprise replay {copy} --json --quiet")
        replayed = json.loads(done.stdout.splitlines()[-1])
        assert (done.returncode, replayed["program_source"]) == (0, "kept")
        assert (replayed["identical"], replayed["valid"]) == (True, False)

    assert github.job(broken="restore") == ["The night"]
    assert "from the artifact night-1-1" in github.summary.read_text()
    assert github.download()[1] == ["open"]

    assert github.job() == ["The night"]
    assert github.download()[1] == ["open"]

    github.shell(f"sed -i /TWICE/d bugs.h && {COMMIT}", "origin").check_returncode()
    assert github.job() == []
    assert github.download()[1] == ["fixed"]


def test_a_lost_cache_is_given_up_only_on_request(github):
    """Its artifact has expired. The job whose save has failed says so too."""
    github.shell(f"sed -i /TWICE/d bugs.h && {COMMIT}", "origin").check_returncode()

    assert github.job(broken="save") == ["Check that the memory was saved"]
    (github.top / "night-1-1.zip").unlink()
    assert github.job() == ["Require the memory"]
    assert "not restored" in github.summary.read_text()
    assert github.job(allow_empty="true") == []
    assert "empty list" in github.summary.read_text()


def test_the_guard_stops_a_fixed_bug_with_the_cache_of_the_nights(github):
    """It needs that cache, saves none, and passes a harmless change."""
    harmless = "echo '// harmless' >> bugs.h"
    assert github.job(pull_request=harmless) == ["actions/cache/restore", "Show the summary"]
    github.job(allow_empty="true")
    github.shell(f"sed -i /TWICE/d bugs.h && {COMMIT}", "origin").check_returncode()
    assert github.job() == []
    caches = [*github.caches]

    assert github.job(pull_request=harmless) == []
    assert "still fixed" in github.summary.read_text()
    assert github.job(pull_request="echo '#define TWICE' >> bugs.h") == ["The guard"]
    assert re.search(r"(?s)### Back: .*guilty hunk: bugs\.h:\d", github.summary.read_text())
    assert (github.top / f"guard-{github.number}-1.zip").exists()
    assert github.caches == caches


def test_the_guard_gives_the_code_of_a_fork_no_secret_and_no_right_to_write():
    """Nor does a name of the pull request become a part of a script."""
    workflow = workflow_of("guard")
    steps = workflow["jobs"]["guard"]["steps"]

    assert workflow[True] == "pull_request", "YAML reads the key `on` as true"
    assert workflow["permissions"] == {"contents": "read"}
    assert steps[0]["with"]["persist-credentials"] is False
    assert "secrets." not in str(workflow)
    assert not any("${{" in step.get("run", "") for step in steps)


def test_the_mail_of_cron_tells_a_failed_pull_from_a_failed_night(github):
    """Both have the exit code 1."""
    [line] = re.findall(r"\* \* \* +(.*)", (ROOT / "examples" / "nightly.cron").read_text())
    line = line.replace("/srv/mydb", "checkout").replace("/opt/reprise/", "")
    line = line.replace("/var/lib/reprise", "../store")
    github.shell("git clone -q origin checkout").check_returncode()

    night = github.shell('sh -c "$LINE"', LINE=line)
    shutil.rmtree(github.top / "origin")
    no_night = github.shell('sh -c "$LINE"', LINE=line)

    assert night.stdout.endswith("the night ended with exit code 1\n")
    assert no_night.stdout == "git pull failed, so nothing was tested\n"
