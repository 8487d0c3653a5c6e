"""How long is the manual, and can a stranger read it?

    python benchmarks/manual.py words
    python benchmarks/manual.py sentences SEED

``words`` counts the words of the pages in docs/: all that white space separates, and those of the
text and the tables without code blocks and Markdown's marks.

``sentences`` draws 40 sentences from the paragraphs and lists of these pages, and prints each with
its paragraph. A reader who knows nothing else restates them. Another one, who has the whole manual
and the source, judges each restatement. A sentence counts only if that is right.
"""

import argparse
import random
import re
from collections.abc import Iterator
from itertools import pairwise
from pathlib import Path

from markdown_it import MarkdownIt
from markdown_it.token import Token

PAGES = sorted(Path(__file__).resolve().parents[1].glob("docs/*.md"))
SAMPLE = 40


def tokens_of(page: Path) -> list[Token]:
    """Return the blocks of a page."""
    return MarkdownIt().enable("table").parse(page.read_text())


def text_of(block: Token) -> str:
    """Return what a reader sees of a block; nothing for a block of code."""
    forms = {"code_inline": "`{}`", "softbreak": " "}
    return "".join(forms.get(part.type, "{}").format(part.content) for part in block.children or [])


def sentences() -> Iterator[tuple[str, str]]:
    """Yield each sentence with its paragraph."""
    for page in PAGES:
        for opening, block in pairwise(tokens_of(page)):
            if opening.type == "paragraph_open":
                paragraph = text_of(block)
                for sentence in re.split(r"(?<=[.?]) +(?=[A-Z`\"])", paragraph):
                    yield sentence, paragraph


def main() -> None:
    """Print the counts, or the sample."""
    parser = argparse.ArgumentParser(description=__doc__)
    commands = parser.add_subparsers(dest="command", required=True)
    commands.add_parser("words")
    commands.add_parser("sentences").add_argument("seed", type=int)
    given = parser.parse_args()
    if given.command == "words":
        everything = sum(len(page.read_text().split()) for page in PAGES)
        text = sum(len(text_of(block).split()) for page in PAGES for block in tokens_of(page))
        print(f"{len(PAGES)} pages: {text:,} words of text, {everything:,} with code and marks")
        return
    rng = random.Random(given.seed)  # noqa: S311 - no secret
    sample = rng.sample([*sentences()], SAMPLE)
    for number, (sentence, paragraph) in enumerate(sample, 1):
        print(f"{number}. Sentence: {sentence}\n   Paragraph: {paragraph}\n")


if __name__ == "__main__":
    main()
