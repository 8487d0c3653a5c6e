"""The number of this release, with its commit where git or the installer knows that."""

import json
from contextlib import suppress
from functools import cache

from reprise.cluster.python_path import IN_CHECKOUT, ROOT
from reprise.harness.git import GitFailed, git_text
from reprise.harness.version import VERSION


def describe_release() -> str:
    """Return ``0.3.0 (commit 1a2b3c4)``, or only the number."""
    commit = _commit_of_checkout() if IN_CHECKOUT else installed_commit()
    return f"{VERSION} (commit {commit[:7]})" if commit else VERSION


@cache
def installed_commit() -> str:
    """Return the commit that an install from a git URL has recorded (PEP 610), or ``""``."""
    records = ROOT.parent.glob(f"reprise_harness-{VERSION}.dist-info/direct_url.json")
    for record in () if IN_CHECKOUT else records:
        with suppress(OSError, ValueError, KeyError):
            return str(json.loads(record.read_bytes())["vcs_info"]["commit_id"])
    return ""


@cache
def _commit_of_checkout() -> str:
    """A copy that lies in another repository has no ``.git`` of its own."""
    with suppress(GitFailed):
        return git_text(ROOT, "--git-dir=.git", "rev-parse", "--verify", "--quiet", "HEAD")
    return ""
