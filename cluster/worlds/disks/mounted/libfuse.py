"""Loads mfusepy with libfuse 3. No other module imports mfusepy. The import may raise OSError."""

import os
from collections.abc import Callable

__all__ = ["FUSE", "LIBRARY", "fuse_get_context", "fuse_new", "replace_main"]

# mfusepy chooses at its import, and prefers version 2, which GRUB installs on Debian.
os.environ["FUSE_LIBRARY_NAME"] = "fuse3"
try:
    import mfusepy  # type: ignore[import-untyped]
    from mfusepy import FUSE, fuse_get_context, fuse_version_major
except OSError as error:
    if "FUSE_LIBRARY_PATH" in os.environ:
        raise OSError("FUSE_LIBRARY_PATH names no library that can be loaded; unset it") from error
    raise OSError("libfuse 3 is missing; install the package fuse3") from error
if fuse_version_major != 3:
    raise OSError(f"FUSE_LIBRARY_PATH names libfuse {fuse_version_major}, not 3; unset it")

LIBRARY = mfusepy._libfuse  # noqa: SLF001 - pyproject.toml bounds its version
# One function with two names: releases before 3.13 lack the first, and 3.17 lacks the second.
fuse_new = getattr(LIBRARY, "fuse_new_31", None) or LIBRARY.fuse_new


def replace_main(main: Callable[..., int]) -> None:
    """Let `FUSE` call `main` in place of libfuse's ``fuse_main_real``."""
    mfusepy.fuse_main_real = main
