"""Open the file of a history as UTF-8, also if it is compressed, or in UTF-16 or UTF-32.

Such a file is converted into a temporary copy, so that readers can seek in it. Unpacking stops as
soon as a file grows more than a history does.
"""

import codecs
import os
import sys
from collections.abc import Iterable, Iterator
from contextlib import ExitStack, contextmanager
from itertools import chain
from pathlib import Path
from tempfile import SpooledTemporaryFile
from typing import IO, BinaryIO, Final, cast

from xopen import xopen

from reprise.harness.errors import UserMistake
from reprise.harness.text_files import HEAD_BYTES, wide_encoding

MEMORY_MAX: Final = 1 << 26
"""Size up to which a converted copy stays in memory."""

UNPACKED_FREE_BYTES: Final = 1 << 28
GROWTH_MAX: Final = 200
"""Beyond the free bytes, a file may unpack to so many times its size. Histories grow 10 to 50
times.
"""

_BLOCK_BYTES: Final = 1 << 20


@contextmanager
def open_decoded(path: Path, needed_bytes: int = sys.maxsize) -> Iterator[BinaryIO]:
    """Yield the content of `path` in UTF-8; it may end after the `needed_bytes`.

    Raises OSError, and UserMistake if the file cannot be unpacked or converted.
    """
    with ExitStack() as stack:
        file = stack.enter_context(path.open("rb"))
        # Without a name xopen goes by the content: a browser may unpack a file and keep its .gz.
        nameless = stack.enter_context(os.fdopen(file.fileno(), "rb", closefd=False))
        content = stack.enter_context(xopen(nameless, "rb", threads=0))
        with _reporting_damage(path):
            head = content.read(HEAD_BYTES)
        encoding = wide_encoding(head)
        if content is nameless and not encoding:
            nameless.seek(0)
            yield nameless
            return
        blocks: Iterable[bytes] = chain([head], _blocks(content, file, path))
        if encoding:
            blocks = (text.encode() for text in codecs.iterdecode(blocks, encoding))
        copy = stack.enter_context(SpooledTemporaryFile(max_size=MEMORY_MAX))
        with _reporting_damage(path):
            for block in blocks:
                copy.write(block)
                if copy.tell() >= needed_bytes:
                    break
        copy.seek(0)
        yield cast(BinaryIO, copy)


def _blocks(content: IO[bytes], file: BinaryIO, path: Path) -> Iterator[bytes]:
    """Yield the rest of the `content` of `file`."""
    unpacked_bytes = 0
    while block := content.read(_BLOCK_BYTES):
        unpacked_bytes += len(block)
        packed_bytes = os.lseek(file.fileno(), 0, os.SEEK_CUR)
        if unpacked_bytes > max(UNPACKED_FREE_BYTES, GROWTH_MAX * packed_bytes):
            raise UserMistake(
                f"{path} unpacks to more than the limit of {UNPACKED_FREE_BYTES:,} bytes "
                f"and {GROWTH_MAX} times its size; if it is sound, unpack it first"
            )
        yield block


@contextmanager
def _reporting_damage(path: Path) -> Iterator[None]:
    try:
        yield
    except UnicodeError as error:
        raise UserMistake(f"{path} cannot be read as text: {error}") from None
    except Exception as error:  # each decompressor has errors of its own
        if isinstance(error, UserMistake) or getattr(error, "errno", None):
            raise
        raise UserMistake(f"{path} cannot be unpacked: {error}") from None
