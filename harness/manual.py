"""Messages refer to pages of the manual by their paths in a checkout. An installed package has
these pages in its own folder, so this module puts their full paths into a message.
"""

import re
from pathlib import Path
from typing import Final

from reprise.cluster.command_name import MANUAL_OUTSIDE
from reprise.cluster.python_path import IN_CHECKOUT, ROOT

_PAGE: Final = re.compile(r"(\b[Ss]ee\s+(?:\w+ in )?|\()(docs/[\w-]+\.md)")
"""A page follows the word "see" or a bracket. Any other such path may be a file of the user."""


def with_installed_pages(text: str) -> str:
    """Return `text` with the whole path of each page that it names, if Reprise is installed."""

    def whole(page: re.Match[str]) -> str:
        shown = Path(MANUAL_OUTSIDE or ROOT, page[2])
        return f"{page[1]}{shown}" if (ROOT / page[2]).is_file() else page[0]

    return text if IN_CHECKOUT else _PAGE.sub(whole, text)
