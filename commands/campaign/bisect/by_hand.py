"""A bisection that the user has started. It does for itself what a night does for its own: hold the
lock of the checkout, and let the last build be today's.
"""

from __future__ import annotations

import time
from pathlib import Path
from threading import Event

from msgspec.structs import replace

from reprise.commands.campaign.bisect.checkout_lock import using_checkout
from reprise.commands.campaign.bisect.job import BisectionOrder, bisect_run, find_program
from reprise.commands.campaign.bisect.todays_build import build, secrets_of_build
from reprise.commands.campaign.run.real_worlds import Say
from reprise.harness.records.bisection import Bisection


def bisect_by_hand(order: BisectionOrder, notice: Say) -> tuple[Bisection, Path]:
    """See `bisect_run`. The wait for the lock takes nothing from the budget."""
    repository = find_program(order.run, order.here)[1]
    left_s, exposed = order.end_s - time.monotonic(), Event()
    with using_checkout(repository, notice, builds=bool(order.build)):
        order = replace(order, end_s=time.monotonic() + left_s, on_exposure=exposed.set)
        try:
            return bisect_run(order)
        finally:
            if exposed.is_set():
                here = order.here if order.here.is_relative_to(repository) else repository
                _build_today(order, here, notice)


def _build_today(order: BisectionOrder, folder: Path, notice: Say) -> None:
    order.say("building your checkout, to replace what the builds of old commits have left")
    built = build(order.build, folder).masked(secrets_of_build(order.build, folder).mask())
    if built.ending:
        last = "".join(built.output.splitlines()[-1:])
        notice(f"after the bisection, your build {built.ending} ({last}); run it again")
