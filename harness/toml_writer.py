"""Write TOML with `tomli_w`, and put each array of plain values on one line.

tomlkit has that layout by itself, but its import would slow down the start of each run.

`tomllib.loads(dumps(document)) == document` for every dict of strings, integers, floats but NaN,
booleans, lists and dicts with string keys.
"""

import re
from collections.abc import Mapping
from typing import Any

import tomli_w

# Strings hold no line breaks (they are escaped), so one after "[" or "," always separates elements
# of an array.
_AFTER_OPENING = re.compile(r"(?<=\[)\n *+(?!\{ )")
_AFTER_ELEMENT = re.compile(r"(?<=,)\n *+(?!\{ |\])")
_BEFORE_CLOSING = re.compile(r"(?<! \}),\n *+(?=\])")


def dumps(document: Mapping[str, Any]) -> str:
    """Return `document` as TOML. Raises TypeError for a value that TOML cannot represent."""
    text = _AFTER_OPENING.sub("", tomli_w.dumps(document))
    return _BEFORE_CLOSING.sub("", _AFTER_ELEMENT.sub(" ", text))
