"""Whatever Clojure prints is read, by every reader of EDN."""

import pytest

from reprise.harness.check.models import CONVENTIONS
from reprise.harness.formats import edn_scanned
from reprise.harness.formats.catalogue import detect, load_columns, load_operations
from reprise.harness.formats.edn import read_form, write_form
from reprise.harness.history.journal import HistoryDamaged
from reprise.harness.history.values import Tagged, frozen

VALUES = {
    "#:client{:at 1, :_/bare 2, :other/x 3, 4 5}": {"client/at": 1, "bare": 2, "other/x": 3, 4: 5},
    "#:a.b {c 1}": {"a.b/c": 1},
    '#object[java.lang.Object 0x1f "Object@1f"]': Tagged(
        "object", ["java.lang.Object", 31, "Object@1f"]
    ),
    '#error {\n :at [a.B$c <init> "B.java" -2]}': Tagged(
        "error", {"at": ["a.B$c", "<init>", "B.java", -2]}
    ),
    "#my_app.Point{:x 1}": Tagged("my_app.Point", {"x": 1}),
    r'#"\d+\"]"': Tagged("regex", r"\d+\"]"),
    "#'clojure.core/+": Tagged("'", "clojure.core/+"),
    "#=(java.util.Date. 5)": Tagged("=", ["java.util.Date.", 5]),
    "'(1 2)": Tagged("quote", [1, 2]),
    "['[1]]": [Tagged("quote", [1])],
    "^{:line 1} [1]": [1],
    "[^:private ^String x]": ["x"],
    "#<Atom@1f: {:a #<Object o>} -> b>": "#<Atom@1f: {:a #<Object o>} -> b>",
    "<-(1 2)-<": [1, 2],
    "[1 #]": [1, "#"],
    r"[\o101 \, \é]": ["A", ",", "é"],
    r'"\ud83d\ude00 \ud83d"': "\U0001f600 \\ud83d",
    r'"\0\101"': "\0A",
    "[1 2 3 4 5 6 7 8 9 010 11]": [1, 2, 3, 4, 5, 6, 7, 8, 9, 8, 11],
}
UNREADABLE = [":", "::a", '{:a 1, "a" 2}', "{:a 1, ...}", "[10.0.0.1:80]", r'"\q"']


def history(field: str, printed: str) -> str:
    """Three reads, the second of which has `printed` as `field`."""
    plain = "{:type :invoke, :process 0, :f :read}\n{:type :ok, :process 0, :f :read, :%s %s}\n"
    return plain % (field, ":x") + plain % (field, printed) + plain % (field, ":x")


@pytest.mark.parametrize("printed", VALUES)
def test_a_value_is_read_and_written(printed, tmp_path):
    """It is the same alone, in an operation that follows one of the same shape, and
    after writing.
    """
    path = tmp_path / "history"
    path.write_text(history("value", printed))

    operations, _ = load_operations(path, detect(path))

    assert operations[3].value == VALUES[printed]
    assert read_form(write_form(operations[3].value))[0] == VALUES[printed]


@pytest.mark.slow
def test_the_scanner_of_large_files_reads_the_same(tmp_path, monkeypatch):
    """It leaves to the other reader what it does not understand."""
    monkeypatch.setattr(edn_scanned, "SCANNED_BYTES_MIN", 0)
    path = tmp_path / "history"
    for printed, value in VALUES.items():
        path.write_text(history("value", printed) + history("error", printed))
        columns, _ = load_columns(path, "edn", CONVENTIONS["register"])
        assert frozen(columns.values[columns.result[1]]) == frozen(value)


@pytest.mark.parametrize("printed", UNREADABLE)
def test_what_clojure_cannot_read_back_counts_only_where_it_is_judged(printed, tmp_path):
    """In an error, an unknown field or a value of the nemesis it is text; in a value it
    is refused.
    """
    path = tmp_path / "history"
    nemesis = f"{{:value {printed}, :type :info, :process :nemesis, :f :kill}}\n"
    path.write_text(history("error", printed) + history("exception", printed) + nemesis)
    assert len(load_operations(path, "edn")[0]) == 13

    path.write_text(history("value", printed))
    with pytest.raises(HistoryDamaged, match="line 4"):
        load_operations(path, "edn")


@pytest.mark.parametrize("form", ["^{:a 1} %s", "[^:a %s]", "#my-app.Op%s", "[%s #_{:a 1}]"])
def test_an_operation_may_be_decorated(form, tmp_path):
    """Metadata, the name of a record and a discarded form at the end change nothing."""
    path = tmp_path / "history"
    path.write_text(form % "{:type :invoke, :process 0, :f :read}")

    assert [operation.f for operation in load_operations(path, detect(path))[0]] == ["read"]


def test_an_error_in_a_text_history_may_have_several_lines(tmp_path):
    """The lines of an exception are no operations, but a damaged operation is still refused."""
    path = tmp_path / "history.txt"
    text = '0\t:invoke\t:read\tnil\n0\t:fail\t:read\tnil\t#error {\n :cause "x"}\n1\t:invoke'
    path.write_text(f"{text}\t:read\tnil\n")
    assert [operation.type for operation in load_operations(path, "text")[0]] == [
        "invoke",
        "fail",
        "invoke",
    ]

    path.write_text(text)
    with pytest.raises(HistoryDamaged, match="line 4"):
        load_operations(path, "text")
