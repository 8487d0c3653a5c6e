"""Merge the names of files that differ only in random letters, such as temporary files. Pure.

The nemesis counts a program's operations by kind of file, and a search plans a crash at each. A
name like ``tmp-xkqzw`` never comes again, so no crash could be aimed at it. Here all such names get
one pattern.
"""

import re
from collections import Counter, defaultdict
from collections.abc import Mapping
from itertools import takewhile
from typing import Final

from reprise.cluster.worlds.disks.file_kinds import LETTERS
from reprise.harness.planned_fault_names import FileSite

_LONG_WORD: Final = re.compile(r"[\w*]{5,}")


def with_random_names_joined(counts: Mapping[FileSite, int], least: int) -> Counter[FileSite]:
    """Return `counts`, with one kind for the files or folders with random letters in their names.

    Such a file shows by its use: it is created only once, and at `least` so many like it differ in
    one word alone.
    """
    created: Counter[str] = Counter()
    for site, count in counts.items():
        created[site.files] += count if site.operation in ("create", "mkdir") else 0
    kinds = kinds_of_random_names(created, least)
    joined: Counter[FileSite] = Counter()
    for site, count in counts.items():
        joined[site._replace(files=kinds.get(site.files, site.files))] += count
    return joined


def kinds_of_random_names(created: Mapping[str, int], least: int) -> dict[str, str]:
    """Return the joint kind for each such name, from how often each kind of file was `created`."""
    alike: defaultdict[tuple[str, str], dict[str, str]] = defaultdict(dict)
    for files in (files for files, count in created.items() if count == 1):
        for word in _LONG_WORD.finditer(files):
            alike[files[: word.start()], files[word.end() :]][files] = word[0]
    kinds: dict[str, str] = {}
    for (before, after), words in alike.items():
        if len(words) >= least:
            columns = takewhile(
                lambda column: len({*column}) == 1, zip(*words.values(), strict=False)
            )
            shared = "".join(column[0] for column in columns).rstrip("*")
            kinds |= dict.fromkeys(words, f"{before}{shared}{LETTERS}{after}")
    return kinds
