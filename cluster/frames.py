"""Classifies the frames of a backtrace as code of the user, of a package or of the language, and
chooses the function that a crash is attributed to. Pure.

That name is part of the signature by which crashes are grouped. So it has nothing that an edit
elsewhere changes: no file, line, hash or number of a closure.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from enum import IntEnum
from typing import Final, NamedTuple


class CodeOwner(IntEnum):
    """Whose code a frame is."""

    LANGUAGE = 0
    PACKAGE = 1
    USER = 2


class BacktraceFrame(NamedTuple):
    """One frame of a backtrace. `function` is empty if it has no name."""

    function: str
    owner: CodeOwner


def function_to_blame(stack: Iterable[BacktraceFrame]) -> str:
    """Return the first function of the user, or else of a package: a program may be installed."""
    named = (frame for frame in stack if frame.function and frame.owner > CodeOwner.LANGUAGE)
    return max(
        named, key=lambda frame: frame.owner, default=BacktraceFrame("", CodeOwner.USER)
    ).function


def _owner(text: str, *, language: str, package: str) -> CodeOwner:
    if re.search(package, text):
        return CodeOwner.PACKAGE
    return CodeOwner.LANGUAGE if re.search(language, text) else CodeOwner.USER


def of_python(function: str, file: str) -> BacktraceFrame:
    """Return a frame of Python. A script in ``bin`` only starts an installed program."""
    language = r"^<frozen |/lib(?:64)?/python\d"
    if function == "<module>":
        language += r"|/bin/[\w-]+$"
    elif function.startswith("<"):
        function = ""
    return BacktraceFrame(
        function, _owner(file, language=language, package=r"/(?:site|dist)-packages/")
    )


GO_LIBRARY: Final = (
    r"^(?:archive|bufio|bytes|compress|container|context|crypto|database|encoding|errors|fmt|hash"
    r"|html|internal|io|iter|log|maps|math|net|os|path|reflect|regexp|runtime|slices|sort|strconv"
    r"|strings|sync|syscall|testing|text|time|unicode)[./]"
)
"""How the functions of Go's standard library begin."""
_GO_PACKAGE: Final = r"@v\d|/vendor/|^go\.uber\.org/zap|\.Panic(?:f|ln)?\t"


def of_go(function: str, file: str) -> BacktraceFrame:
    """Return a frame of Go, whose `file` begins with a tab."""
    name = re.sub(r"\.(?:func|gowrap|deferwrap)?\d+\b|-range\d+|\[\.\.\.\]|[(*)]", "", function)
    owner = _owner(function + file, language=GO_LIBRARY, package=_GO_PACKAGE)
    return BacktraceFrame(name.rpartition("/")[2], owner)


def of_rust(function: str, file: str) -> BacktraceFrame:
    """Return a frame of Rust. Modules are named after files, so only a type stays in the name."""
    crate = re.search(r"(\w+)(?:\[\w+\])?::", function)
    if not crate or crate[1] in ("std", "core", "alloc", "__rustc"):
        return BacktraceFrame("", CodeOwner.LANGUAGE)
    path = re.sub(r"::\{.*\}|::h[0-9a-f]{16}$| as .*(?=>::)", "", function)
    *outer, name = re.findall(r"\w+", _without_generics(path)) or [""]
    types = [name for name in outer[-1:] if name[0].isupper()]
    owner = _owner(file, language=r"^/rustc/", package=r"cargo/(?:registry|git)/|/vendor/")
    return BacktraceFrame("::".join([*types, name]), owner)


_JAVA_PACKAGE: Final = (
    r"^(?:org\.(?:springframework|hibernate|postgresql|sqlite|eclipse|slf4j|json|h2|rocksdb"
    r"|apache\.(?:commons|catalina|tomcat|logging|http|kafka\.(?:clients|common)))"
    r"|com\.(?:fasterxml|google|zaxxer|mysql|mongodb|rabbitmq)|io\.(?:netty|grpc|lettuce|vertx)"
    r"|redis\.clients|okhttp3|reactor)\."
)
"""Java prints no paths, so libraries are known only by their names."""


def of_java(function: str) -> BacktraceFrame:
    """Return a frame of Java, named by class and method."""
    name = re.sub(r"lambda\$|\$\d+|\$\$[\w$]*", "", ".".join(function.split(".")[-2:]))
    language = r"^(?:javax?|jakarta|jdk|sun|com\.sun|kotlinx?|scala|clojure)\."
    return BacktraceFrame(name, _owner(function, language=language, package=_JAVA_PACKAGE))


def of_node(function: str, file: str) -> BacktraceFrame:
    """Return a frame of Node."""
    language = r"^(?:node:|internal/|<anonymous>|native\)|index \d)"
    owner = _owner(file, language=language, package="/node_modules/")
    is_named = function and "<anonymous>" not in function
    return BacktraceFrame(function.removeprefix("Object.") if is_named else "<anonymous>", owner)


def of_native(function: str, file: str) -> BacktraceFrame:
    """Return a frame of C or C++, without the types of its result and its arguments."""
    plain = _without_generics(function.replace("(anonymous namespace)::", "")).partition("(")[0]
    name = plain.rpartition(" ")[2].partition(".")[0]
    language = (
        r"^(?:__|_start |std::|(?:new|delete|free|[cm]alloc|realloc|mem(?:cpy|move|set|cmp)"
        r"|strn?(?:cpy|cat|len|cmp|dup))\b)|libsanitizer|compiler-rt|sysdeps/|/include/c\+\+/"
        r"|/lib(?:c|\w+san|stdc\+\+)\.so"
    )
    package = r"/lib(?!c\.|\w+san\.|stdc)[\w.+-]+\.so"
    return BacktraceFrame(name, _owner(f"{name} {file}", language=language, package=package))


def _without_generics(name: str) -> str:
    count = 1
    while count:
        name, count = re.subn(r"(?<=[\w:])<[^<>]*>", "", name)
    return name
