"""TOML files are read as people save them, and within bounds."""

import pytest

from reprise.harness.errors import UserMistake
from reprise.harness.toml_reader import BYTES_MAX, read_toml

TEXT = '# Prüfung\nname = "a # b"\n[system]\nport = 1\n'


@pytest.mark.parametrize("newline", ["\n", "\r\n", "\r"])
@pytest.mark.parametrize(
    "encoding", ["utf-8", "utf-8-sig", "utf-16", "utf-16-le", "utf-16-be", "utf-32", "cp1252"]
)
def test_a_file_is_read_however_it_was_saved(tmp_path, encoding, newline):
    """Byte order marks, line ends and the encoding of comments make no difference."""
    path = tmp_path / "a.toml"
    path.write_bytes(TEXT.replace("\n", newline).encode(encoding))
    assert read_toml(path) == {"name": "a # b", "system": {"port": 1}}


@pytest.mark.parametrize(
    ("content", "reason"),
    [
        pytest.param(b'a = 1\nb = "# \xfc"', "line 2 is not valid UTF-8; save", id="encoding"),
        pytest.param(b"a = ", r"is not TOML: Invalid value \(at end of document\)", id="syntax"),
        pytest.param("a =\xa01".encode(), r"column 4\); it has .*no-break space", id="invisible"),
        pytest.param(b"a = " + b"[" * 99 + b"]" * 99, "more than 64 deep", id="deep"),
        pytest.param(b"a = " + b"[" * 100_000, "more than 64 deep", id="deeper"),
        pytest.param(b'a."b".' * 50_000 + b"a = 1", "more than 64 deep", id="key"),
        pytest.param(b"a = " + b"9" * 5000, "more than 100 digits", id="number"),
        pytest.param(b"a = 0x" + b"f" * 5000, "more than 100 digits", id="hex"),
        pytest.param(b"\n" * (BYTES_MAX + 1), "limit of 4,194,304 bytes", id="size"),
    ],
)
def test_a_refusal_names_the_file_and_the_reason(tmp_path, content, reason):
    """What cannot be read is the user's mistake, in one line."""
    path = tmp_path / "a.toml"
    path.write_bytes(content)
    with pytest.raises(UserMistake, match=rf"a\.toml.*{reason}"):
        read_toml(path)


def test_dots_in_text_are_no_parts_of_a_key(tmp_path):
    """The bound on keys does not apply to strings, comments and lists of numbers."""
    dots = "a." * 100
    path = tmp_path / "a.toml"
    path.write_text(f'# {dots}\na = \'{dots}\'\nb = """\n"{dots}"""\nc = {[0.5] * 100}\n')
    assert read_toml(path) == {"a": dots, "b": f'"{dots}', "c": [0.5] * 100}
