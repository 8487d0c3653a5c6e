"""Input has bounds, long values are shortened, and no control character reaches the output."""

from __future__ import annotations

import bz2
import gzip
import io
import json
import lzma
import re
from xml.dom import minidom

import pytest

from reprise.commands.cli import check, main
from reprise.commands.cli.exit_codes import Exit
from reprise.harness.formats import edn, jepsen_edn, source, unpacking
from reprise.harness.formats.catalogue import detect, load_operations
from reprise.reports.night_junit import render_junit
from reprise.reports.night_page import render_summary
from reprise.reports.night_summary import NightRow, NightView

ASK = "{:process 0 :type :invoke :f :read :value nil}\n"
ODD = "\x1b[31m\x1b]0;title\x07\x9b2J\r\x7f\u202e\uffff"
CONTROL = re.compile("[\0-\x08\x0b-\x1f\x7f-\x9f\u202e\uffff]")


def read_of(value: str) -> str:
    """A history of one read."""
    return f"{ASK}{{:process 0 :type :ok :f :read :value {value}}}\n"


@pytest.fixture
def message(tmp_path, capsys):
    """``said(content, "COMMAND OPTIONS")``: exit code and output of the command on such a file."""

    def run(content: str | bytes, words: str = "check -m register") -> tuple[int, str]:
        path = tmp_path / "input"
        path.write_bytes(content.encode() if isinstance(content, str) else content)
        code = main([*words.split(), str(path)])
        return code, "".join(capsys.readouterr())

    return run


@pytest.mark.slow
@pytest.mark.parametrize(
    "packed",
    [gzip.compress, bz2.compress, lzma.compress],
)
def test_unpacking_stops_at_the_limit(packed, message, monkeypatch, tmp_path):
    """The refusal names the limit, and the format is known from the beginning alone."""
    monkeypatch.setattr(unpacking, "UNPACKED_FREE_BYTES", 2 << 20)

    code, output = message(packed(ASK.encode() + b"\n" * (8 << 20)))

    assert code == Exit.MISTAKE
    assert "limit of 2,097,152 bytes and 200 times its size" in output
    assert detect(tmp_path / "input") == "edn"


def test_a_file_is_unpacked_only_once(message):
    """An archive can contain itself."""
    assert "unpack it first" in message(gzip.compress(gzip.compress(ASK.encode())))[1]


@pytest.mark.parametrize("packed", [gzip.compress, bz2.compress, lzma.compress])
def test_an_archive_that_was_cut_off_is_refused(packed, message):
    """Its first operations alone would pass."""
    code, output = message(packed(read_of("nil").encode() * 5000)[:-20])

    assert (code, "cannot be unpacked" in output) == (Exit.MISTAKE, True)


def test_the_content_tells_the_compression_and_not_the_name(tmp_path):
    """A browser unpacks a download and keeps its name."""
    (tmp_path / "history.edn.gz").write_text(ASK)
    (tmp_path / "history.edn").write_bytes(gzip.compress(ASK.encode("utf-16")))

    assert [detect(path) for path in tmp_path.iterdir()] == ["edn", "edn"]


@pytest.mark.parametrize("value", ["[" + "1 " * 600 + "]", "#{" + "[:a] " * 50 + "}"])
def test_an_operation_has_a_limited_number_of_values(value, message, monkeypatch):
    """The refusal names the limit."""
    monkeypatch.setattr(edn, "TOKENS_MAX", 100)
    monkeypatch.setattr(jepsen_edn, "_SHAPE_CHARACTERS_MAX", 100)

    assert "line 2 has more than 100 values" in message(read_of(value))[1]


@pytest.mark.parametrize("form", ["%s\n", "[%s]"])
def test_an_operation_in_json_has_a_limited_number_of_values(form, message, monkeypatch):
    """Millions of empty lists would fill the memory."""
    monkeypatch.setattr(source, "JSON_VALUES_MAX", 100)
    operation = json.dumps({"type": "invoke", "f": "write", "value": [[]] * 60})

    assert "line 1 has more than 100 values" in message(form % operation)[1]


def test_a_form_of_many_blocks_is_read_a_few_times(tmp_path, monkeypatch):
    """It is not read again with every block, which would take quadratic time."""
    monkeypatch.setattr(source, "BLOCK_BYTES", 64)
    lengths = []
    monkeypatch.setattr(
        jepsen_edn,
        "read_form",
        lambda text, *more: lengths.append(len(text)) or edn.read_form(text, *more),
    )
    text = read_of("#{" + "1\n" * 5_000 + "}")
    (tmp_path / "history").write_text(text)

    operations, _ = load_operations(tmp_path / "history", "edn")

    assert len(operations[1].value) == 5_000
    assert sum(lengths) < 3 * len(text)


@pytest.mark.parametrize(("byte", "words"), [(b"x", "has a line longer"), (b"\n", "is longer")])
def test_standard_input_has_a_limit(byte, words, monkeypatch, capsys):
    """A stream without an end would fill the disk."""
    monkeypatch.setattr(source, "LINE_BYTES_MAX", 1_000)
    monkeypatch.setattr(check, "PIPED_BYTES_MAX", 1_000)
    monkeypatch.setattr("sys.stdin", io.TextIOWrapper(io.BytesIO(byte * 2_000)))

    assert main(["check", "-", "-m", "register"]) == Exit.MISTAKE
    assert f"standard input {words} than the limit of 1,000 bytes" in capsys.readouterr().err


@pytest.mark.parametrize(
    ("content", "words", "limit"),
    [
        (read_of("[" * 990 + "]" * 990), "check -m register", "200 levels"),
        (read_of("[" * 990 + "]" * 990), "convert --to edn", "200 levels"),
        (read_of("0x" + "f" * 3_900), "check -m register", "4,000 digits"),
        (read_of("9" * 30), "check -m counter", "63 bits"),
        (f"w(1,1,{'9' * 5_000},0)", "check -m rw-register", "not of the form"),
    ],
    ids=["deep", "deep in convert", "hexadecimal", "amount", "session"],
)
def test_a_value_beyond_a_limit_is_refused(content, words, limit, message):
    """That is the user's mistake, in one line."""
    code, output = message(content, words)

    assert code == Exit.MISTAKE
    assert limit in output


@pytest.mark.parametrize("model", ["register", "set-full", "causal"])
@pytest.mark.parametrize(
    "value",
    ['"' + "x" * 100_000 + '"', "[" + "7 " * 20_000 + "]", "[" * 199 + "]" * 199, "{[1] 2, nil 3}"],
    ids=["string", "list", "deep", "odd keys"],
)
def test_values_in_findings_are_shortened(model, value, message, tmp_path):
    """Text, JSON and report stay small."""
    code, output = message(read_of(f"[{value}]"), f"check -m {model} --json --out {tmp_path}/out")

    assert code == Exit.INVALID
    assert len(output) < 10_000
    assert (tmp_path / "out" / "report.html").stat().st_size < 70_000


@pytest.mark.parametrize(
    "words",
    ["check -m register", "check -m register --json x", "convert --to edn", "convert --to jsonl"],
)
def test_no_control_character_of_a_history_is_printed(words, message):
    """It is shown as its escape, whichever command prints it."""
    _, output = message(json.dumps({"f": ODD, "value": ODD}) + "\n", words)

    assert "title" in output
    assert not CONTROL.search(output)


@pytest.mark.parametrize("to", ["edn", "jsonl"])
def test_escapes_keep_a_converted_history_exact(to, message, tmp_path):
    """What was printed reads as the original."""
    _, output = message(json.dumps({"f": ODD, "value": ODD}) + "\n", f"convert --to {to}")
    (tmp_path / "again").write_text(output)

    (operation,), _ = load_operations(tmp_path / "again", to)

    assert operation.f == operation.value == ODD


@pytest.mark.parametrize("words", ["run --scenario", "nightly"])
def test_no_control_character_of_a_scenario_or_plan_is_printed(words, message, tmp_path):
    """A key is named in the refusal, escaped."""
    command, *option = words.split()
    code, output = message(
        f"{json.dumps(ODD)} = 1", " ".join([command, "--store", str(tmp_path), *option])
    )

    assert code == Exit.MISTAKE
    assert "title" in output
    assert not CONTROL.search(output)


def test_pictures_are_well_formed_xml(message, tmp_path):
    """A key with control characters stands in the picture of a cycle."""
    first, second = [["r", ODD, None], ["w", "y", 1]], [["r", "y", None], ["w", ODD, 1]]
    events = [(0, "invoke", first), (1, "invoke", second), (0, "ok", first), (1, "ok", second)]
    lines = [{"process": p, "type": kind, "f": "txn", "value": value} for p, kind, value in events]

    message("\n".join(map(json.dumps, lines)) + "\n", f"check -m rw-register --out {tmp_path}/out")

    picture = next((tmp_path / "out").glob("*/0.svg")).read_bytes().decode()
    assert not CONTROL.search(picture)
    assert minidom.parseString(picture).documentElement.tagName == "svg"


def test_junit_and_summary_of_a_night_have_no_control_characters(tmp_path):
    """Names of a plan and lines of logs stand in both."""
    row = NightRow(
        name=ODD,
        kind="run",
        grade="error",
        expect="valid",
        words=ODD,
        wall_s=1,
        budget_s=1,
        runs=(),
    )
    view = NightView(
        name="n", started="20260101T000000Z", seed=0, ended=True, rows=(row,), counts={}, past=()
    )

    assert not CONTROL.search(render_junit(view) + render_summary(view, tmp_path))
