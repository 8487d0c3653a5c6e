"""A history means the same in its run, under ``check``, and after ``convert``."""

import json

import pytest

from reprise.cluster.trace import Restored
from reprise.commands.cli import main
from reprise.commands.cli.exit_codes import Exit
from reprise.harness.store import RunFolder


def jsonl(*calls):
    """Each call has the time of its invocation, a name, an argument and a result."""
    events = [
        {"time_ns": time_ns + late, "process": 0, "type": kind, "f": f, "value": value}
        for time_ns, f, argument, result in calls
        for late, kind, value in ((0, "invoke", argument), (1, "ok", result))
    ]
    return "".join(json.dumps({"index": at, **event}) + "\n" for at, event in enumerate(events))


def check(path, options):
    return main(["check", str(path), "--store", f"{path}-store", "--model", *options.split()])


LOST_WRITE = jsonl((1, "write", 1, 1), (3, "read", None, None))
KNOSSOS_NIL = "0 :invoke :write 1\n0 :ok :write 1\n0 :invoke :read nil\n0 :ok :read nil\n"
FALSE_REFUSAL = "".join(
    f"INFO  jepsen.util - 0\t:{event}\n"
    for event in ("invoke\t:write\t1", "ok\t:write\t1", "invoke\t:cas\t[1 2]", "fail\t:cas\t[1 2]")
)
INVENTED = jsonl(
    (1, "txn", [["w", 1, 1]], [["w", 1, 1]]), (3, "txn", [["r", 1, None]], [["r", 1, 7]])
)
TWO_SESSIONS = "w(1,1,0,0)\nw(1,2,0,1)\nr(1,1,1,2)\n"
CASES = {
    "a lost write": (LOST_WRITE, "register", Exit.INVALID),
    "a nil of Knossos": (KNOSSOS_NIL, "register", Exit.UNKNOWN),
    "a false refusal": (FALSE_REFUSAL, "cas-register", Exit.INVALID),
    "an invented value": (INVENTED, "rw-register", Exit.INVALID),
    "an invented value, weakest model": (INVENTED, "rw-register -c read-uncommitted", Exit.INVALID),
    "sessions without times": (TWO_SESSIONS, "rw-register", Exit.VALID),
}


@pytest.mark.parametrize("case", CASES)
@pytest.mark.parametrize("formats", [["edn", "jsonl", "edn"], ["jsonl", "edn", "jsonl"]])
def test_a_converted_history_keeps_its_verdict(tmp_path, case, formats):
    """Also if it is converted again."""
    text, options, code = CASES[case]
    path = tmp_path / "original"
    path.write_text(text)
    assert check(path, options) == code

    for number, to in enumerate(formats):
        source, path = path, tmp_path / f"{number}.{to}"
        assert main(["convert", str(source), "--to", to, "--out", str(path)]) == 0
        assert check(path, options) == code


@pytest.mark.parametrize("to", ["plume", "awdit"])
def test_an_invented_value_stays_invalid_in_a_format_without_times(tmp_path, to):
    """No model allows it."""
    (tmp_path / "original").write_text(INVENTED)
    main(["convert", str(tmp_path / "original"), "--to", to, "--out", str(tmp_path / to)])

    assert check(tmp_path / to, "rw-register") == Exit.INVALID


@pytest.mark.parametrize("to", ["plume", "awdit"])
def test_a_read_of_zero_is_not_converted_to_a_read_of_nothing(tmp_path, to, capsys):
    """Nobody has written it, but in these formats it would be the initial value."""
    (tmp_path / "original").write_text(INVENTED.replace("7]]", "0]]"))

    assert main(["convert", str(tmp_path / "original"), "--to", to]) == Exit.MISTAKE
    assert "the history reads 0" in capsys.readouterr().err


@pytest.mark.parametrize("to", ["plume", "awdit"])
def test_a_format_without_times_never_passes_a_model_of_real_time(tmp_path, to, capsys):
    """The default is a model of sessions, and is shown."""
    (tmp_path / "original").write_text(TWO_SESSIONS)
    main(["convert", str(tmp_path / "original"), "--to", to, "--out", str(tmp_path / to)])

    assert check(tmp_path / to, "rw-register") == Exit.VALID
    assert "models: strong-session-serializable" in capsys.readouterr().out
    assert check(tmp_path / to, "rw-register -c strict-serializable") == Exit.MISTAKE


@pytest.mark.parametrize(("nil", "code"), [("absent", Exit.INVALID), ("unknown", Exit.VALID)])
def test_the_option_says_what_nil_means(tmp_path, nil, code):
    """Without it the verdict of this history is unknown."""
    (tmp_path / "history").write_text(KNOSSOS_NIL)

    assert check(tmp_path / "history", f"register --nil {nil}") == code


def restored_run(path, *calls):
    """The backup has what was written until 100, and was restored between 200 and 300."""
    path.mkdir()
    run = RunFolder(path)
    run.history.write_text(jsonl(*calls))
    times = {"applied_ns": 100, "began_ns": 200, "at_ns": 300}
    run.write_trace([Restored(node="n1", incarnation=1, saved_at="n1", **times)])
    return path


def write(time_ns, value):
    return time_ns, "write", ["k", value], ["k", value]


def read(time_ns, value):
    return time_ns, "read", ["k", None], ["k", value]


WRITES = [write(10, 1), write(110, 2)]
GRANTS = [(10, "acquire", None, 8), (310, "acquire", None, 1), (320, "acquire", None, 2)]
ADDS = [(10, "add", 1, 1), (110, "add", 20, 20)]
ENQUEUES = [(10, "enqueue", 1, 1), (110, "enqueue", 2, 2)]
RESTORED = [
    ("register --independent", [*WRITES, read(310, 1)], Exit.VALID),
    ("register --independent", [*WRITES, read(310, None)], Exit.INVALID),
    ("register --independent", [*WRITES, write(310, 3), read(320, 2)], Exit.INVALID),
    ("register --independent", [*WRITES, read(120, 1), read(310, 1)], Exit.INVALID),
    ("set-full --linearizable", [*ADDS, (310, "read", None, [1])], Exit.VALID),
    ("counter", [*ADDS, (310, "read", None, 1)], Exit.VALID),
    ("counter", [*ADDS, (310, "read", None, 1), (320, "read", None, 21)], Exit.INVALID),
    ("total-queue", [*ENQUEUES, (310, "dequeue", None, 1)], Exit.VALID),
    ("total-queue", [*ENQUEUES, (310, "dequeue", None, 2)], Exit.INVALID),
    ("fenced-lock", GRANTS, Exit.VALID),
]


@pytest.mark.parametrize(("options", "calls", "code"), RESTORED)
def test_check_knows_what_the_restore_of_a_stored_run_took_back(tmp_path, options, calls, code):
    """It still finds what went wrong before the restore, and after it."""
    assert check(restored_run(tmp_path / "run", *calls), options) == code


def test_a_run_with_a_restore_is_not_converted(tmp_path, capsys):
    """Other tools would take what it took back for lost."""
    run = restored_run(tmp_path / "run", *WRITES)

    assert main(["convert", str(run), "--to", "edn"]) == Exit.MISTAKE
    assert "has restored a backup" in capsys.readouterr().err
