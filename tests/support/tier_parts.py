"""The parts of the long tier, and which of them a change touches.

CONTRIBUTING.md says what each part tests.
"""

import subprocess
from collections.abc import Iterable
from fnmatch import fnmatchcase
from pathlib import Path

PARTS = (
    *("bugs", "seeds", "reference", "runs", "explore", "nights", "reports"),
    *("simulator", "disks", "containers", "systems", "pages", "python", "installations", "proofs"),
)
PARTS_OF_FILES = {
    "tests/*test_*.py": (),  # its own long tests run
    "tests/durations.json": (),
    "README.md": ("pages",),
    "docs/*": ("pages",),
    "*.md": (),
    "benchmarks/*": ("bugs", "systems"),
    "examples/github-*": ("nights",),
    "examples/*": ("systems", "runs", "pages"),
    "*/reference/*": ("bugs", "seeds", "reference"),
    "cluster/systems/compose/*": ("containers", "systems"),
    "cluster/worlds/images/*": ("containers", "systems"),
    "cluster/worlds/hosts/docker/*": ("containers",),
    "cluster/worlds/hosts/ssh/*": ("containers",),
    "commands/campaign/control/*": ("containers", "installations"),
    "cluster/worlds/hosts/simulator/*": ("simulator", "python"),
    "cluster/worlds/disks/*": ("disks", "explore", "seeds"),
    "cluster/systems/*": ("systems", "runs"),
    "commands/campaign/explore/*": ("explore",),
    "commands/campaign/systems/crash_states/*": ("explore",),
    "commands/campaign/bisect/*": ("nights",),
    "commands/campaign/guard/*": ("nights",),
    "commands/campaign/named_bugs/*": ("nights",),
    "commands/campaign/nightly/*": ("nights", "proofs"),
    "harness/records/night_*": ("nights", "proofs"),
    "reports/night_*": ("nights",),
    "reports/*": ("reports", "pages"),
    "commands/campaign/judge/*": ("runs", "bugs", "nights"),
    "commands/campaign/search/*": ("runs", "bugs", "explore", "proofs"),
    "commands/campaign/shrink/*": ("runs", "bugs", "proofs"),
    "harness/checkers/*": ("runs", "bugs", "seeds"),
    "nemesis/*": ("runs", "bugs", "systems"),
    "workloads/*": ("runs", "bugs", "seeds", "systems"),
}
"""The first pattern that matches a file counts. A file that none matches touches every part."""


def parts_touched_by(files: Iterable[str]) -> set[str]:
    """Return the parts that should run after a change of these files."""
    touched = set()
    for file in files:
        patterns = [pattern for pattern in PARTS_OF_FILES if fnmatchcase(file, pattern)]
        touched.update(PARTS_OF_FILES[patterns[0]] if patterns else PARTS)
    return touched


def files_changed_since(base: str, root: Path) -> list[str]:
    """Return the files that differ from where `base` has branched off, committed or not.

    Raises CalledProcessError.
    """

    def git(*words: str) -> list[str]:
        done = subprocess.run(["git", *words], cwd=root, capture_output=True, text=True, check=True)
        return done.stdout.split("\0")[:-1]

    changed = git("diff", "-z", "--name-only", "--no-renames", "--merge-base", base, "--")
    return [*changed, *git("ls-files", "-z", "--others", "--exclude-standard")]
