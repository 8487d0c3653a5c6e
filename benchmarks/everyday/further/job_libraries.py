"""The releases of the job libraries, and their installation into a temporary folder."""

import fcntl
import os
import subprocess
import sys
import tempfile
from pathlib import Path

FAULTY = {
    "celery": "celery==5.4.0 kombu==5.3.7 redis==5.0.4",
    "dramatiq": "dramatiq==1.14.0 redis==4.5.5",
    "pgqueuer": "pgqueuer==0.25.0 asyncpg==0.30.0",
    "rq": "rq==1.12.0 redis==4.5.5",
    "saq": "saq==0.12.4 redis==5.0.4",
    "taskiq": "taskiq-redis==1.2.2 taskiq==0.12.1 redis==7.1.0",
}
# The other controls differ in a setting, or work around the defect.
CONTROLS = FAULTY | {
    "celery": "celery==5.4.0 kombu==5.4.0 redis==5.0.4",
    "rq": "rq==1.13.0 redis==4.5.5",
}
SYSTEMS = dict.fromkeys(FAULTY, "library_system.py") | {
    "pgqueuer": "pgqueuer_system.py",
    "saq": "saq_system.py",
}


def installed(library: str, bug: str) -> Path:
    """Return the folder with the packages of a library, and install them if it is missing."""
    packages = (FAULTY if bug == "yes" else CONTROLS)[library].split()
    top = Path(tempfile.gettempdir(), f"reprise-{os.getuid()}-job-libraries")
    top.mkdir(mode=0o755, exist_ok=True)
    if top.lstat().st_uid != os.getuid():
        raise PermissionError(f"{top} belongs to another user; set TMPDIR to a folder of your own")
    folder = top / "-".join([sys.implementation.cache_tag, *packages]).replace("==", "-")
    with (top / f"{library}.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not folder.exists():
            with tempfile.TemporaryDirectory(dir=top) as scratch:
                unfinished = Path(scratch, "packages")
                pip = [sys.executable, "-m", "pip", "--disable-pip-version-check", "install"]
                pip += ["--quiet", "--no-warn-conflicts", f"--target={unfinished}"]
                subprocess.run([*pip, *packages], check=True)
                unfinished.rename(folder)
    return folder
