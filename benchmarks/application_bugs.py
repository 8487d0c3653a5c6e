"""The bugs that benchmarks/applications.py plants in copies of examples/applications."""

import shutil
from pathlib import Path
from typing import NamedTuple

EXAMPLES = Path(__file__).parents[1] / "examples" / "applications"


class Bug(NamedTuple):
    """In `file`, the text `wrong` replaces `right`. A job is then ``duplicated`` or ``lost``."""

    file: str
    right: str
    wrong: str
    symptom: str


def _swapped(file: str, effect: str, acknowledgement: str) -> Bug:
    return Bug(file, effect + acknowledgement, acknowledgement + effect, "lost")


BUGS = {
    "rq_on_redis": {
        "not-idempotent": Bug("shop.py", "redis.hset(", "redis.hincrby(", "duplicated"),
        "early-ack": _swapped(
            "shop.py",
            '    redis.hset("invoices", order, 1)\n',
            '    redis.srem("unbilled", order)\n',
        ),
        "claimed-for-ever": Bug("shop.py", ", ex=CLAIM_S", "", "lost"),
    },
    "outbox": {
        "not-idempotent": Bug(
            "relay.py", "'order ' || $1::bigint", "gen_random_uuid()", "duplicated"
        ),
        "early-ack": _swapped(
            "relay.py",
            "        await database.execute(DELIVER, order)\n",
            "        await database.execute(DELETE, order)\n",
        ),
        "claimed-for-ever": Bug(
            "relay.py", " or claimed_at < now() - interval '2 seconds'", "", "lost"
        ),
    },
}


def copy_with(application: str, bug: Bug | None, folder: Path) -> Path:
    """Copy an application into `folder`, plant `bug` in it, and return its system file."""
    shutil.copytree(EXAMPLES / application, folder, ignore=shutil.ignore_patterns("__pycache__"))
    if bug is not None:
        text = (folder / bug.file).read_text()
        if text.count(bug.right) != 1:
            raise LookupError(f"{application}/{bug.file} must have {bug.right!r} exactly once")
        (folder / bug.file).write_text(text.replace(bug.right, bug.wrong))
    return folder / "system.py"
