"""Reads the YAML that Compose prints. Pure.

Compose leaves texts without quotes that PyYAML would take for something else: ``=``, ``<<``, or
``2024-13-01``. It prints all other values as JSON would, so only those forms are no text here.
"""

import re
from typing import Any, Final

import yaml

_FORMS: Final = {
    "null": r"null|",
    "bool": r"true|false",
    "int": r"-?(0|[1-9][0-9]*)",
    "float": r"-?[0-9]+\.[0-9]+(e[-+][0-9]+)?",
}


class _Loader(yaml.SafeLoader):  # type: ignore[misc]
    yaml_implicit_resolvers: dict[Any, Any] = {}


for _kind, _form in _FORMS.items():
    _Loader.add_implicit_resolver(f"tag:yaml.org,2002:{_kind}", re.compile(f"({_form})$"), None)


def read_printed(text: str) -> dict[str, Any]:
    """Return the project in the output of ``config``."""
    plain = text.replace("$$", "$")  # Compose escapes them again
    project: dict[str, Any] = yaml.load(plain, _Loader)  # noqa: S506 - it is a SafeLoader
    return project
