"""How Sphinx builds the manual as a site: ``sphinx-build -W -c docs/site . site``.

The pages stay plain Markdown. The navigation comes from the links in docs/README.md, and the two
pages in this folder get their content from the docstrings and from ``--help``.
"""

import re
from collections.abc import Iterator
from pathlib import Path, PurePosixPath

import click
from sphinx.application import Sphinx

import reprise
from reprise.commands.cli.error_handling import COMMANDS, load_command

project = "Reprise"
release = reprise.__version__
extensions = ["myst_parser", "sphinx.ext.autodoc"]
html_theme = "furo"
html_title = f"Reprise {release}"
html_extra_path = ["index.html"]

root_doc = "docs/README"
include_patterns = ["*.md", "docs/*.md", "docs/site/*.md", "benchmarks/**.md", "examples/**.md"]
include_patterns += ["cluster/reference/README.md"]
exclude_patterns = ["site", "store", ".*", "**/target", "**/node_modules"]

myst_heading_anchors = 4
myst_enable_extensions = ["html_image"]
default_role = "code"
highlight_language = "none"
autodoc_member_order = "bysource"
autodoc_typehints = "none"
suppress_warnings = ["misc.highlighting_failure"]

_TOP = Path(__file__).parents[2]


def _navigation(index: str) -> str:
    """Return a table of contents for each section of the `index`, and one of the other pages."""
    sections = {
        section.partition("\n")[0]: re.findall(r"(?m)^\| \[[^\]]*\]\(([^)#]+)\.md\)", section)
        for section in index.split("\n## ")[1:]
    }
    sections["From the code"] = ["site/api", "site/help"]
    sections["The project"] = [f"../{page.stem}" for page in sorted(_TOP.glob("*.md"))]
    return "".join(
        "\n".join(["\n```{toctree}", ":hidden:", f":caption: {title}", *pages, "```\n"])
        for title, pages in sections.items()
    )


def _api() -> Iterator[str]:
    """The list in the docstring of the package gives the order and the headings."""
    for topic, names in re.findall(r"(?m)^\* ([^:]+):((?:.|\n  )*)", reprise.__doc__ or ""):
        yield f"## {topic}"
        for name in re.findall(r"`(\w+)`", names):
            is_class = isinstance(getattr(reprise, name), type)
            kind = "class" if is_class else "function"
            # Their members only implement those of `System`.
            members = "   :members:\n" if is_class and topic != "Built-in systems" else ""
            yield f"```{{eval-rst}}\n.. auto{kind}:: reprise.{name}\n{members}```"


def _help(command: click.Command, words: str) -> Iterator[str]:
    text = command.get_help(click.Context(command, info_name=words, terminal_width=90))
    yield f"## {words}\n\n````text\n{text}\n````"
    for name, subcommand in getattr(command, "commands", {}).items():
        yield from _help(subcommand, f"{words} {name}")


def _complete_page(_app: Sphinx, page: str, source: list[str]) -> None:
    if page == root_doc:
        source[0] += _navigation(source[0])
    elif page == "docs/site/api":
        source[0] = "\n\n".join([source[0], *_api()])
    elif page == "docs/site/help":
        parts = (part for name in COMMANDS for part in _help(load_command(name), f"reprise {name}"))
        source[0] = "\n\n".join([source[0], *parts])
    elif PurePosixPath(page).parts[:-1] not in ((), ("docs",)):
        source[0] = f"---\norphan: true\n---\n{source[0]}"  # only links lead to it


def setup(app: Sphinx) -> None:
    """Let Sphinx call this file for each page."""
    app.connect("source-read", _complete_page)
