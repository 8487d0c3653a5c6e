"""Tell the webhook of a plan how its night has ended, whichever way that was.

Its address is a secret. One from the environment is taken out of it before anything is started, so
that neither the build nor a node can show it.
"""

from __future__ import annotations

import os
import re
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Final

from reprise.cluster.masking.mask import Secrets
from reprise.cluster.masking.written import passwords_written_in
from reprise.cluster.systems.secrets_around import secrets_around
from reprise.commands.campaign.nightly.plan import ADDRESS
from reprise.commands.campaign.nightly.webhook import post_summary
from reprise.commands.campaign.run.full_disk import disk_full, is_from_full_disk
from reprise.commands.campaign.run.real_worlds import Say
from reprise.harness.errors import HarnessError, UserMistake
from reprise.harness.history.shown import printable
from reprise.harness.toml_reader import parse_toml, read_toml_text
from reprise.harness.user_files import describe_error, mistake_in_file

VARIABLE: Final = "REPRISE_WEBHOOK"


class Announcer:
    """Posts messages about a night of the file `plan`. `notice` prints why one was not sent."""

    def __init__(self, plan: Path, address: str, notice: Say) -> None:
        self._plan, self._notice = plan, notice
        self._text = ""
        written = {}
        with suppress(HarnessError, OSError, ValueError):  # that is how the night is going to end
            self._text = read_toml_text(plan)
            written = parse_toml(self._text)
        self._name = written.get("name", plan.name)
        self._address = address or str(written.get("webhook", ""))
        self.summary: Path | None = None
        """The file with what the night has found so far, once it has a folder."""

    def post(self, text: str) -> bool:
        """Send `text`, and return whether a webhook has taken it."""
        if not self._address:
            return False
        if failure := post_summary(self._address, text):
            self._notice(f"the summary was not sent: {failure}")
        return not failure

    def post_news(self, news: str) -> None:
        """Send `news`, which is masked here, and what the night has found so far."""
        secrets = Secrets((self._address, *passwords_written_in({"plan.toml": self._text})))
        mask = secrets_around(self._plan.parent).joined(secrets).mask()
        found = ""
        with suppress(OSError):
            found = self.summary.read_text(encoding="utf-8") if self.summary else ""
        self.post(printable(f"{self._name}: {mask.text(news)}\n") + found)


@contextmanager
def announcing(plan: Path, store: Path, notice: Say) -> Iterator[Announcer]:
    """Yield the announcer of a night, and let it report the exception that ends the block.

    Raises UserMistake if the environment has something else than an address.
    """
    address = os.environ.pop(VARIABLE, "").strip()
    if not re.fullmatch(ADDRESS, address):
        raise UserMistake(f"{VARIABLE} is not an http(s) URL; correct it")
    announcer = Announcer(plan, address, notice)
    try:
        yield announcer
    except (Exception, KeyboardInterrupt) as error:
        announcer.post_news(f"the night has not finished: {_reason(error, store)}")
        raise


def _reason(error: BaseException, store: Path) -> str:
    """Say whose fault `error` is: the machine's, the user's or that of Reprise."""
    if isinstance(error, KeyboardInterrupt):
        return "it was interrupted; the same command continues it"
    if is_from_full_disk(error):
        return str(disk_full(store.absolute()))
    if isinstance(error, HarnessError):
        return str(error)
    if isinstance(error, MemoryError):
        return "the machine has not enough memory"
    if isinstance(error, OSError):
        return f"the machine has refused a call: {error}"
    assert isinstance(error, Exception)
    return mistake_in_file(error) or f"internal error of Reprise, {describe_error(error)}"
