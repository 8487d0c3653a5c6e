"""The public API of Reprise; see `reprise.api`."""

from typing import TYPE_CHECKING

from reprise_command import import_packages

import_packages()

if TYPE_CHECKING:
    from commands.public_api import *  # noqa: F403 - its `__all__` says what
else:
    from reprise.api import __all__, __dir__, __getattr__  # noqa: F401 - Python looks for them
