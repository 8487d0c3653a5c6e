"""``check`` reads completions as Knossos does, and takes ``-c ''`` as elle-cli does."""

from __future__ import annotations

from pathlib import Path

import pytest

from reprise.commands.cli import main

pytestmark = pytest.mark.slow

A1, B2 = '{:value "a" :version 1}', '{:value "b" :version 2}'
VERSIONED = [("write", '"a"', A1), ("read", "nil", A1), ("write", '"b"', B2)]
WRITE_SKEW = """
{:process 0 :type :invoke :f :txn :value [[:r :x nil] [:append :y 1]]}
{:process 1 :type :invoke :f :txn :value [[:r :y nil] [:append :x 1]]}
{:process 0 :type :ok :f :txn :value [[:r :x []] [:append :y 1]]}
{:process 1 :type :ok :f :txn :value [[:r :y []] [:append :x 1]]}
{:process 0 :type :invoke :f :txn :value [[:r :x nil] [:r :y nil]]}
{:process 0 :type :ok :f :txn :value [[:r :x [1]] [:r :y [1]]]}
"""
STALE_READ = """
{:process 0 :type :invoke :f :txn :value [[:append :x 1]]}
{:process 0 :type :ok :f :txn :value [[:append :x 1]]}
{:process 1 :type :invoke :f :txn :value [[:r :x nil]]}
{:process 1 :type :ok :f :txn :value [[:r :x []]]}
{:process 0 :type :invoke :f :txn :value [[:r :x nil]]}
{:process 0 :type :ok :f :txn :value [[:r :x [1]]]}
"""


def one_by_one(operations: list[tuple[str, str, str]], form: str = "{}") -> str:
    return "".join(
        f"{{:process 0 :type :{kind} :f :{f} :value {form.format(value)}}}\n"
        for f, invoked, completed in operations
        for kind, value in (("invoke", invoked), ("ok", completed))
    )


def checked(folder: Path, history: str, *words: str) -> int:
    (folder / "history.edn").write_text(history)
    return main(["check", str(folder / "history.edn"), *words])


@pytest.mark.parametrize("keyed", [False, True])
@pytest.mark.parametrize(
    ("model", "operations", "code"),
    [
        ("register", [*VERSIONED, ("read", "nil", B2)], 0),
        ("register", [*VERSIONED, ("read", "nil", A1)], 1),
        (
            "register",
            [VERSIONED[0], ("cas", f'[{A1} "b"]', f"[{A1} {B2}]"), ("read", "nil", B2)],
            0,
        ),
        ("register", [("write", "nil", "7"), ("read", "nil", "7")], 0),
        ("register", [("write", "1", "17"), ("read", "nil", "17")], 0),
        ("register", [("write", "1", "true"), ("write", "2", '"OK"'), ("read", "nil", "2")], 0),
        ("register", [("write", "1", "true"), ("write", "2", "nil"), ("read", "nil", "1")], 1),
        ("queue", [("enqueue", '"a"', A1), ("dequeue", "nil", A1)], 0),
        ("set", [("add", "nil", "7"), ("read", "nil", "[7]")], 0),
    ],
)
def test_a_completion_says_what_was_written_unless_it_only_acknowledges(
    tmp_path, model, operations, code, keyed
) -> None:
    """That holds for each key of an independent history too."""
    history = one_by_one(operations, "[:k {}]" if keyed else "{}")

    assert checked(tmp_path, history, "-m", model, *(["--independent"] if keyed else [])) == code


def test_a_value_that_the_completion_replaced_was_never_written(tmp_path) -> None:
    """Knossos finds this history invalid."""
    history = one_by_one([("write", "1", "2"), ("read", "nil", "1")])

    assert checked(tmp_path, history, "-m", "register") == 1


def test_spare_writes_are_left_out_and_hide_no_stale_read(tmp_path, capsys) -> None:
    """A note names them, also in EDN that an earlier release converted."""
    spare = one_by_one([("spare-write", '["spare0" 0]', '["spare0" 0]')])
    stale = one_by_one([("write", "1", "1"), ("write", "2", "2"), ("read", "nil", "1")], "[:k {}]")

    assert checked(tmp_path, spare + stale, "-m", "register", "--independent") == 1
    assert "left out, as they are no part of the model: spare-write" in capsys.readouterr().out


@pytest.mark.parametrize(
    ("history", "anomalies", "code"),
    [
        (WRITE_SKEW, "G2-item", 1),
        (WRITE_SKEW, "G2", 1),
        (WRITE_SKEW, "G1,G-single", 0),
        (STALE_READ, "G-single", 0),
        (STALE_READ, "G-single-realtime", 1),
    ],
)
def test_without_a_consistency_model_only_the_named_anomalies_count(
    tmp_path, history, anomalies, code
) -> None:
    """With the default model both histories are invalid."""
    assert checked(tmp_path, history, "-m", "list-append", "-c", "", "-a", anomalies) == code
    assert checked(tmp_path, history, "-m", "list-append", "-a", "") == 1


def test_a_check_for_nothing_is_refused(tmp_path, capsys) -> None:
    """It would pass every history."""
    assert checked(tmp_path, WRITE_SKEW, "-m", "list-append", "-c", "") == 254
    assert "nothing to look for" in capsys.readouterr().err
