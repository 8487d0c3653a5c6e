"""A reader who follows every link of a page in a browser, and types every command."""

from __future__ import annotations

import os
import re
import subprocess
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, NamedTuple
from urllib.parse import unquote, urldefrag, urljoin, urlparse
from urllib.request import urlopen

from browser import Page
from firefox import Firefox

_CONTENT = """({
  links: [...document.querySelectorAll('main a[href], header a[href], img:not([loading])')]
    .map((one) => one.href ?? one.src),
  ids: [...document.querySelectorAll('[id]')].map((one) => one.id),
  commands: [...document.querySelectorAll('.command code')].map((one) => one.textContent),
})"""
_IS_DRAWN = (
    "document.readyState === 'complete' && (!document.getElementById('data') || window.DONE)"
)


class Typed(NamedTuple):
    """What a command has done."""

    command: str
    code: int
    output: str


def follow_links(tab: Page | Firefox, *starts: str, within: str) -> dict[str, list[str]]:
    """Return the commands of each page to which `starts` lead. Fail at a dead link, and at one
    whose address does not begin with `within`.
    """
    pages: dict[str, dict[str, Any]] = {}
    waiting, seen = [(start, "the start") for start in starts], set()
    while waiting:
        link, source = waiting.pop()
        if link in seen:
            continue
        seen.add(link)
        address, part = urldefrag(link)
        assert address.startswith(within), f"{link} in {source} leaves the folder"
        if address not in pages and _is_page(address, source):
            pages[address] = _content(tab, address)
            waiting += [(further, address) for further in pages[address]["links"]]
        assert not part or unquote(part) in pages[address]["ids"], f"{link} in {source} is dead"
    return {address: page["commands"] for address, page in pages.items()}


def _content(tab: Page | Firefox, address: str) -> dict[str, Any]:
    if urlparse(address).path.startswith("/folder/"):  # a browser would wait for all its plots
        with urlopen(address) as answer:
            links = re.findall(r'<a href="(.*?)"', answer.read().decode())
        return {"links": [urljoin(address, link) for link in links], "ids": [], "commands": []}
    tab.navigate(address, f"location.href === {address!r} && {_IS_DRAWN}")
    return tab.evaluate(_CONTENT)


def _is_page(address: str, source: str) -> bool:
    if address.startswith("file:"):
        assert path_of(address).exists(), f"{address} in {source} is dead"
        return address.endswith(".html")
    try:
        with urlopen(address) as answer:
            answer.read()
            return answer.headers.get_content_type() == "text/html"
    except OSError as error:
        raise AssertionError(f"{address} in {source} is dead: {error}") from None


def path_of(address: str) -> Path:
    """Return the file that an address names."""
    return Path(unquote(urlparse(address).path))


def type_command(command: str, folder: Path) -> Typed:
    """Run `command` in a shell. Shrinking gets little time, and a debugger is left at once.

    Git fails, so that a bug gets no worktree of Reprise's own checkout.
    """
    is_shrinking = re.match(r"\S+ shrink ", command) and "--budget" not in command
    with TemporaryDirectory() as programs:
        Path(programs, "git").symlink_to("/bin/false")
        done = subprocess.run(
            command + (" --budget 1s --jobs 1" if is_shrinking else ""),
            shell=True,
            cwd=folder,
            env={**os.environ, "PATH": f"{programs}:{os.environ['PATH']}"},
            input="continue\n",
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            check=False,
        )
    return Typed(command, done.returncode, done.stdout)
