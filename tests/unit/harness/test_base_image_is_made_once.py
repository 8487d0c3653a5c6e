"""Commands that need the base image at the same time share one."""

from __future__ import annotations

import threading
from concurrent.futures import ThreadPoolExecutor
from types import SimpleNamespace

from reprise.cluster.worlds.hosts.docker import base


def test_two_commands_that_both_miss_the_base_make_it_once(tmp_path, monkeypatch) -> None:
    """A second one would change the tags of the images that the first command has built."""
    made, both_begin = [], threading.Barrier(2)
    (sources := tmp_path / "sources.list").touch()
    monkeypatch.setattr(base, "SOURCES", (sources,))
    monkeypatch.setattr(base.shutil, "which", lambda _: "true")
    monkeypatch.setattr(base, "has_image", lambda *_: bool(made))
    api = SimpleNamespace(import_image_from_file=lambda *words, **_: made.append(words))

    def make(_):
        return base._bootstrap(SimpleNamespace(api=api), lambda _: both_begin.wait())

    with ThreadPoolExecutor(2) as pool:
        tags = {*pool.map(make, range(2))}

    assert (tags, len(made)) == ({base.bootstrap_tag()}, 1)


def test_tests_make_the_base_without_trying_to_pull_it(monkeypatch) -> None:
    """A user gets the official image."""
    pulled = []
    client = SimpleNamespace(images=SimpleNamespace(pull=pulled.append))
    monkeypatch.setattr(base, "has_image", lambda *_: False)
    monkeypatch.setattr(base, "_bootstrap", lambda *_: "made here")

    assert (base.base_image(client, "", print), pulled) == ("made here", [])
    monkeypatch.delenv("REPRISE_NO_PULL")
    assert (base.base_image(client, "", print), pulled) == (base.OFFICIAL, [base.OFFICIAL])
