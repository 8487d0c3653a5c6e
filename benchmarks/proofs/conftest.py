"""Long proofs: tests that run on demand, with the fixtures and the support files of the suite.

``--share WORD`` runs as many as begin within `SHARE_S`, in an order that the word decides. CI gives
its commit, so that all proofs get their turn. Those marked ``unpinned`` are in no share: somebody
else's release must not block a change.
"""

import hashlib
import time

import pytest

from tests.conftest import *  # noqa: F403 - pytest finds fixtures and hooks by their names here

SHARE_S = 45.0
_BEGAN_S = pytest.StashKey[float]()


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--share", default="", metavar="WORD", help="Run a share of the proofs.")


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    if word := config.getoption("share"):
        items[:] = [item for item in items if not item.get_closest_marker("unpinned")]
        items.sort(key=lambda item: hashlib.sha256(f"{word} {item.nodeid}".encode()).digest())


def pytest_runtest_protocol(item: pytest.Item) -> bool | None:
    """Leave a proof out when the time of the share is over."""
    began_s = item.config.stash.setdefault(_BEGAN_S, time.monotonic())
    is_over = item.config.getoption("share") and time.monotonic() > began_s + SHARE_S
    return True if is_over else None
