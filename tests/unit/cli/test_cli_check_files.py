"""``reprise check`` on files as people have them: each gets the verdict that its operations
deserve, or one line that names the fault.
"""

from __future__ import annotations

import gzip
import json
from pathlib import Path

import pytest

from reprise.commands.cli import main
from reprise.commands.cli.exit_codes import Exit

STALE = """\
{:process 0, :type :invoke, :f :write, :value "Zoë"}
{:process 0, :type :ok, :f :write, :value "Zoë"}
{:process 0, :type :invoke, :f :write, :value "Ann"}
{:process 0, :type :ok, :f :write, :value "Ann"}
{:process 1, :type :invoke, :f :read, :value nil}
{:process 1, :type :ok, :f :read, :value "Zoë"}
"""
LOG = """\
2021-04-13T23:32:29.76Z INFO [2021-04-13 23:32:29,761] jepsen worker 0 - \
jepsen.util 0\t:invoke\t:write\t1
2021-04-13T23:32:29.76Z INFO [2021-04-13 23:32:29,762] jepsen worker 0 - \
jepsen.util 0\t:ok\t:write\t1
2021-04-13T23:32:29.76Z INFO [2021-04-13 23:32:29,763] jepsen worker 1 - \
jepsen.util 1\t:invoke\t:read\tnil
2021-04-13T23:32:29.76Z INFO [2021-04-13 23:32:29,764] jepsen worker 1 - \
jepsen.util 1\t:ok\t:read\t2
"""
DBCOP = """{"params": {"id": 1}, "info": "", "start": "", "end": "", "data": [
[{"events": [["r", 1, null], ["w", 0, 1]], "committed": true}],
[{"events": [{"Read": {"variable": 0, "version": null}}, ["w", 1, 1]], "committed": true}]]}"""


def _edn(*lines: str) -> str:
    """Operations from ``PROCESS TYPE F VALUE``."""
    split = [line.split(maxsplit=3) for line in lines]
    return "".join(
        f"{{:process {process}, :type :{kind}, :f :{f}, :value {value}}}\n"
        for process, kind, f, value in split
    )


JUDGED = {
    "UTF-16 with a byte order mark": (STALE.encode("utf-16"), "register", False),
    "UTF-16 without one": (STALE.encode("utf-16-le"), "register", False),
    "line ends of old Macs": (
        (
            b'{"process":0,"f":"write","value":1}\r{"process":0,"type":"ok","f":"write","value":1}\r'
            b'{"process":0,"f":"read"}\r{"process":0,"type":"ok","f":"read","value":2}\r'
        ),
        "register",
        False,
    ),
    "gzip": (gzip.compress(STALE.encode()), "register", False),
    "a time before each line of a log": (LOG.encode(), "register", False),
    "a build's first line before a log": (b"Run lein test\n" + LOG.encode(), "register", False),
    "spaces for tabs": (
        b"0 :invoke :write  4\n0 :info :write  4 :timeout\n1 :invoke :read nil\n1 :ok :read 4\n",
        "register",
        True,
    ),
    "hexadecimal and octal numbers": (
        _edn("0 invoke push 0xff", "0 ok push 255", "1 invoke push 017", "1 ok push 15")
        + _edn("2 invoke pop nil", "2 ok pop 15", "2 invoke pop nil", "2 ok pop 0xFF"),
        "stack",
        True,
    ),
    "blank lines": (
        (
            '{"process":0,"f":"write","value":1}\n\n'
            '{"process":0,"type":"ok","f":"write","value":1}\n\n \n'
        ),
        "register",
        True,
    ),
    "Porcupine without ClientId": (
        (
            '[{"Input":{"Op":"put","Key":"x","Value":"1"},"Call":0,"Output":{},"Return":100},\n'
            ' {"Input":{"Op":"get","Key":"x"},"Call":25,"Output":{"Value":"1"},"Return":75}]'
        ),
        "kv",
        True,
    ),
    "intervals of Porcupine that touch": (
        (
            '{"ClientId":0,"Input":{"Op":"put","Key":"x","Value":"1"},"Call":0,"Output":{},"Return":9}\n'
            '{"ClientId":0,"Input":{"Op":"get","Key":"x"},"Call":9,"Output":{},"Return":20}'
        ),
        "kv",
        True,
    ),
    "JSON of dbcop, write skew": (DBCOP, "rw-register", False),
    "JSON of dbcop, one after the other": (
        '[[{"events":[["w",0,1]],"committed":true}],[{"events":[["r",0,1]],"committed":true}]]',
        "rw-register",
        True,
    ),
}


@pytest.mark.parametrize("name", JUDGED)
def test_file_gets_its_verdict(name: str, tmp_path: Path) -> None:
    """However a file was stored, its operations are read as they are."""
    content, model, valid = JUDGED[name]
    path = tmp_path / "history"
    path.write_bytes(content if isinstance(content, bytes) else content.encode())

    code = main(["check", str(path), "--model", model, "--out", str(tmp_path / "out")])

    assert code == (Exit.VALID if valid else Exit.INVALID)


UNFITTING = {
    "fewer micro-operations": (
        _edn('0 invoke txn [["r" 8 nil] ["w" 8 1]]', '0 ok txn [["r" 8 nil]]'),
        ["rw-register"],
        "line 2 answers 1 micro-operations, but 2 were asked",
    ),
    "a read answered as append": (
        _edn("0 invoke txn [[:r 9 nil]]", "0 ok txn [[:append 9 []]]"),
        ["list-append"],
        "line 2 answers [append 9 []], but [r 9 None] was asked",
    ),
    "another value written": (
        _edn("0 invoke txn [[:w 9 1]]", "0 ok txn [[:w 9 2]]"),
        ["rw-register"],
        "line 2 answers [w 9 2], but [w 9 1] was asked",
    ),
    "another key of several registers": (
        _edn("0 invoke txn [[:read 9 nil]]", "0 ok txn [[:read 8 2]]"),
        ["multi-register"],
        "line 2 answers [read 8 2], but [read 9 None] was asked",
    ),
    "another key of a register": (
        _edn('0 invoke write ["k1" 1]', '0 ok write ["k2" 1]'),
        ["register", "--independent"],
        "line 2 (ok write of process 0) answers for the key 'k2', but 'k1' was asked",
    ),
    "another value of a register": (
        _edn('0 invoke write ["k1" 1]', '0 ok write ["k1" 2]'),
        ["register", "--independent"],
        "answers ['k1', 2], but ['k1', 1] was asked",
    ),
    "another message sent to a log": (
        _edn("0 invoke send [[:send 1 5]]", "0 ok send [[:send 1 [0 6]]]"),
        ["kafka"],
        "answers [send 1 [0, 6]], but [send 1 5] was asked",
    ),
}


@pytest.mark.parametrize("name", UNFITTING)
def test_answer_that_does_not_fit_is_refused(name: str, tmp_path: Path, capsys) -> None:
    """No verdict is given on an answer to another question; the line is named."""
    text, (model, *options), words = UNFITTING[name]
    path = tmp_path / "history.edn"
    path.write_text(text)

    assert main(["check", str(path), "--model", model, *options]) == Exit.MISTAKE
    assert words in capsys.readouterr().err


FITTING = {
    "nil": (_edn("0 invoke txn nil", "0 ok txn [[:w 9 1]]"), ["rw-register"]),
    "an empty list": (_edn("0 invoke txn []", "0 ok txn [[:append 9 1]]"), ["list-append"]),
    "no key": (
        _edn('0 invoke write ["k" 1]', "0 ok write nil", "0 invoke read nil", '0 ok read ["k" 1]'),
        ["register", "--independent"],
    ),
    "a version for a value": (
        _edn('0 invoke write ["k" 7]', '0 ok write ["k" 1]'),
        ["session-versions", "--independent"],
    ),
    "a message": (
        _edn("0 invoke send [[:send 1 5]]", "0 ok send [[:send 1 [0 5]]]")
        + _edn("1 invoke poll [[:poll]]", "1 ok poll [[:poll {1 [[0 5]]}]]"),
        ["kafka"],
    ),
}


@pytest.mark.parametrize("name", FITTING)
def test_invocation_that_says_little_is_read(name: str, tmp_path: Path) -> None:
    """Recorders that write nil or an empty list when they ask are understood by their answers."""
    text, (model, *options) = FITTING[name]
    path = tmp_path / "history.edn"
    path.write_text(text)

    code = main(["check", str(path), "--model", model, *options, "--out", str(tmp_path / "out")])
    assert code in {Exit.VALID, Exit.UNKNOWN}


def test_report_of_etcd_is_one_history(tmp_path: Path, capsys) -> None:
    """The files of all clients are judged together; one of them alone is refused with the name of
    the folder.
    """
    reported = {
        "client-0": ("put", "2", 100, {}),
        "client-1": ("get", None, 300, {"Value": "2"}),
    }
    for client, (op, value, call, output) in reported.items():
        (tmp_path / client).mkdir()
        entry = {"Input": {"Op": op, "Key": "x", "Value": value}, "Call": call, "Output": output}
        text = json.dumps({"ClientId": int(client[-1]), **entry, "Return": call + 50})
        (tmp_path / client / "operations.json").write_text(text)
    arguments = ["--model", "kv", "--out", str(tmp_path / "out")]

    assert main(["check", str(tmp_path), *arguments]) == Exit.VALID
    part = tmp_path / "client-1" / "operations.json"
    assert main(["check", str(part), *arguments]) == Exit.MISTAKE
    assert f"check the folder {tmp_path}" in capsys.readouterr().err


def test_all_increments_are_the_reason(tmp_path: Path, capsys) -> None:
    """A counter that lost one of three increments is shown by all three and the read."""
    path = tmp_path / "history.edn"
    path.write_text(_edn(*["0 invoke add 1", "0 ok add 1"] * 3, "0 invoke read nil", "0 ok read 2"))

    arguments = ["--model", "counter", "--out", str(tmp_path / "out")]
    assert main(["check", str(path), *arguments]) == Exit.INVALID
    assert capsys.readouterr().out.count("add(1) of process 0") == 3


@pytest.mark.parametrize(
    ("arguments", "words"),
    [
        (["-m", "linearizable"], "--model with the kind of object"),
        (["-m", "serializable"], "--consistency-models serializable"),
        (["-m", "list-append", "-c", "sequential"], "use strong-session-serializable"),
        (["-m", "list-append", "-c", "linearizable"], "use strict-serializable"),
    ],
)
def test_names_of_elle_say_what_to_use(arguments: list[str], words: str, tmp_path, capsys) -> None:
    """A consistency model that cannot be checked is refused with the one that can."""
    path = tmp_path / "history.edn"
    path.write_text(STALE)

    assert main(["check", str(path), *arguments]) == Exit.MISTAKE
    assert words in capsys.readouterr().err


def test_causal_is_a_consistency_model(tmp_path: Path) -> None:
    """Transactions can be held against causal consistency by its usual name: a session forgets what
    it read.
    """
    path = tmp_path / "history.edn"
    wrote = _edn("0 invoke txn [[:append 1 1]]", "0 ok txn [[:append 1 1]]")
    path.write_text(
        wrote
        + _edn("1 invoke txn [[:r 1 nil]]", "1 ok txn [[:r 1 [1]]]")
        + _edn("1 invoke txn [[:r 1 nil]]", "1 ok txn [[:r 1 []]]")
    )

    arguments = ["-m", "list-append", "-c", "causal", "--quiet", "--out", str(tmp_path / "out")]
    assert main(["check", str(path), *arguments]) == Exit.INVALID


def test_times_against_the_order_of_lines_are_noted(tmp_path: Path, capsys) -> None:
    """Lines give the order; where the clock says otherwise, a note tells it."""
    events = _edn(
        "0 invoke txn [[:append 1 1]]",
        "0 ok txn [[:append 1 1]]",
        "1 invoke txn [[:r 1 nil]]",
        "1 ok txn [[:r 1 []]]",
    ).splitlines()
    path = tmp_path / "history.edn"
    timed = [
        f"{line[:-1]}, :time {time}}}" for line, time in zip(events, (10, 20, 1, 5), strict=True)
    ]
    path.write_text("\n".join(timed))

    arguments = ["--model", "list-append", "--out", str(tmp_path / "out")]
    assert main(["check", str(path), *arguments]) == Exit.INVALID
    assert "the times say otherwise: by them the operation of event 2" in capsys.readouterr().out


def test_out_of_memory_is_said(tmp_path: Path, monkeypatch, capsys) -> None:
    """A history that does not fit into memory is no defect."""

    def exhausted(*_: object, **__: object) -> None:
        raise MemoryError

    monkeypatch.setattr("reprise.harness.check.request.load_columns", exhausted)
    path = tmp_path / "history.edn"
    path.write_text(STALE)

    assert main(["check", str(path), "--model", "register"]) == Exit.INTERNAL
    assert capsys.readouterr().err == f"reprise: not enough memory to check {path}\n"
