"""Fills in the placeholders, such as ``{port}``, in the commands of a system that is described in
TOML.

``{nodes}`` and ``{peers}`` list ``address:port`` of all nodes and of the others. After a colon they
take another port, or the text for each node and, after ``|``, what separates them::

    {nodes:2380}    {nodes:{name}=http://{address}:2380}    {peers:--join {address}| }

The name of a service lists its nodes in the same way, and ``{system}`` the system's own.

``${word}`` belongs to the shell, so it stays as it is.
"""

from __future__ import annotations

import difflib
import re
from collections.abc import Collection, Iterable, Mapping
from typing import Any

from reprise.cluster.node_names import OWN, service_of
from reprise.cluster.systems.system import Node

_LISTS = ("nodes", "peers")
NAMES = ("name", "number", "address", "port", "data", "folder", *_LISTS, "version", "here")

_ALIKE = 0.75
"""Words in braces that are less like a placeholder may mean something to the program."""

# Before Python 3.11.5, a possessive group without `|(?!)` keeps what its failed round has read.
_PLACEHOLDER = re.compile(
    r"\$\{\w+\}"
    r"|\{(?P<list>\w+):(?P<item>\d+(?:\|[^{}]*)?|[^{}]*+(?:\{\w+\}[^{}]*+|(?!))++)\}"
    r"|\{(?P<name>[^{}]+)\}"
)


def filled(word: str, node: Node, given: Mapping[str, Any]) -> str:
    """Return `word` for `node`; `given` are further values."""
    services = node.services if len(node.services) > 1 else {}
    lists = {**services, "nodes": node.nodes, "peers": node.peers}
    values = {
        "name": node.name,
        "number": node.number,
        "address": node.address,
        "port": node.port,
        "data": node.data,
        "folder": node.folder,
        "version": node.version,
        **{peer.first_name: peer.address for nodes in lists.values() for peer in nodes},
        **given,
    }

    def listed(which: str, form: str) -> str:
        item, bar, separator = form.rpartition("|") if "|" in form else (form, "", "")
        item = f"{{address}}:{item}" if item.isdecimal() else item
        return (separator if bar else ",").join(filled(item, peer, given) for peer in lists[which])

    def value(match: re.Match[str]) -> str:
        name = match["name"]
        if match["list"] in lists:
            return listed(match["list"], match["item"])
        if match["list"]:  # braces of the program, with placeholders in them
            return f"{{{match['list']}:{filled(match['item'], node, given)}}}"
        if name in values:
            return str(values[name])
        if name in lists:
            return listed(name, "{address}:{port}")
        return match[0]

    return _PLACEHOLDER.sub(value, word)


def unknown_placeholders(
    words: Iterable[str], options: Collection[str], services: Collection[str] = ()
) -> list[str]:
    """Return the words in braces that the program gets as they stand, unless they name a node.

    Raises ValueError for one that is a mistyped placeholder.
    """
    known = [*NAMES, *options, *services]
    unknown: list[str] = []
    for match in (match for word in words for match in _PLACEHOLDER.finditer(word)):
        if match["list"]:
            _refuse_alike(match["list"], [*_LISTS, *services])
            unknown += unknown_placeholders([match["item"]], options, services)
        name = match["name"] or ""
        if re.fullmatch(r"[^\W\d][\w-]*", name) and name not in known:
            if service_of(name) not in {*services} - {OWN}:
                _refuse_alike(name, known)
            unknown.append(name)
    return [*dict.fromkeys(unknown)]


def _refuse_alike(name: str, known: Collection[str]) -> None:
    near = difflib.get_close_matches(name.lower(), known, n=1, cutoff=_ALIKE)
    if near and name not in known:
        raise ValueError(f"{{{name}}} is no placeholder; did you mean {{{near[0]}}}?")
