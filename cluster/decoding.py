"""Makes the first use of a type with msgspec safe in threads.

msgspec 0.22 stores its description of a class before it has described the fields. Another thread
that decodes that class meanwhile ends the process with SIGSEGV. So each type that names a class of
ours goes through `prepared` on its way to a decoder; tests/test_decoding.py checks that.
"""

import os
import threading
from typing import TypeVar

import msgspec

_Type = TypeVar("_Type")

_describing = threading.RLock()
"""One for all types, since they share nested classes."""

if hasattr(os, "register_at_fork"):  # a child must inherit no half-described class
    os.register_at_fork(
        before=_describing.acquire,
        after_in_parent=_describing.release,
        after_in_child=_describing.release,
    )


def prepared(kind: _Type) -> _Type:
    """Return `kind` once msgspec has described all of its classes. It does that only once."""
    with _describing:
        msgspec.msgpack.Decoder(kind)
    return kind
