"""``reprise check`` with what users of other checkers bring: excerpts, reentrant locks, failed
writes that were read, banks without a total, and operations that never returned.
"""

from __future__ import annotations

import json

import pytest

import reprise
from reprise.commands.cli import main
from reprise.commands.cli.exit_codes import Exit
from reprise.harness.check.run_checker import LinearizableObject
from reprise.harness.checkers.checker import Run
from reprise.harness.formats.catalogue import load_operations


def edn(steps: str) -> str:
    """Operations one after the other, from ``PROCESS TYPE F VALUE; ...``."""
    lines = []
    for step in steps.split(";"):
        process, kind, f, value = (*step.split(maxsplit=3), "nil")[:4]
        asked = value
        if f in ("read", "get", "dequeue", "pop"):
            asked = f"{value.split()[0]} nil]" if value.startswith("[:k") else "nil"
        lines += [
            f"{{:process {process} :type :{event_type} :f :{f} :value {given}}}\n"
            for event_type, given in (("invoke", asked), (kind, value))
        ]
    return "".join(lines)


@pytest.fixture
def checked(tmp_path, capsys):
    """``checked(text, "MODEL OPTIONS")``: the results."""

    def results(text: str, options: str) -> dict:
        (tmp_path / "history").write_text(text)
        main(["check", str(tmp_path / "history"), "--json", "-m", *options.split()])
        message = capsys.readouterr()
        assert not message.err
        return json.loads(message.out.splitlines()[-1])

    return results


EXCERPTS = {
    "register": ("0 ok read 7; 0 ok write 1; 0 ok read 1", "0 ok read 7"),
    "cas-register": ("0 ok cas [7 8]; 0 ok read 8", "0 ok cas [7 9]"),
    "register --independent": ("0 ok read [:k1 7]; 0 ok read [:k2 8]", "0 ok read [:k1 8]"),
    "multi-register": ("0 ok txn [[:read :x 1] [:read :y 2]]", "0 ok txn [[:read :x 2]]"),
    "kv": ('0 ok append "c"; 0 ok get "abc"; 0 ok append "d"; 0 ok get "abcd"', '0 ok get "bcd"'),
    "append": ("0 ok append 3; 0 ok read [1 2 3]", "0 ok read [1 3]"),
    "set": ("0 ok read #{1 2}; 0 ok add 3; 0 ok add 1; 0 ok read #{1 2 3}", "0 ok read #{2 3}"),
    "counter": ("0 ok add 1; 0 ok read 41; 0 ok add 1; 0 ok read 42", "0 ok read 43"),
    "counter-bounds": ("1 info add 1; 0 ok read 41; 0 ok read 42", "0 ok read 43"),
    "mutex": ("0 ok release; 1 ok acquire", "0 ok acquire"),
    "owner-mutex": ("0 ok release; 1 ok acquire", "0 ok release"),
    "reentrant-mutex": ("0 ok release; 0 ok release; 1 ok acquire", "0 ok release"),
}


@pytest.mark.parametrize("model", EXCERPTS)
def test_an_excerpt_may_begin_with_any_value_but_only_one(model, checked):
    """What an initial value explains is valid with ``--initial any`` alone; the rest
    stays invalid.
    """
    good, bad = EXCERPTS[model]

    assert checked(edn(good), model)["valid"] is False
    assert checked(edn(good), f"{model} --initial any")["valid"] is True
    results = checked(edn(f"{good}; {bad}"), f"{model} --initial any")
    assert results["valid"] is False
    assert results["evidence"][0]["operations"]


def test_the_finding_on_an_excerpt_shows_both_values(checked):
    """Of two reads that disagree about the initial value, neither is wrong alone."""
    (found,) = checked(edn("0 ok read 7; 1 ok read 8"), "register --initial any")["evidence"]

    assert found["what"].startswith("no initial value fits")
    assert [operation["words"] for operation in found["operations"]] == [
        "read() -> 7",
        "read() -> 8",
    ]


def test_any_is_a_word_and_the_string_a_value(checked, tmp_path):
    """In quotes it is the initial value itself; programs say ``initial="any"``."""
    assert checked(edn('0 ok read "any"'), 'register --initial "any"')["valid"] is True
    assert checked(edn("0 ok read 7"), 'register --initial "any"')["valid"] is False
    assert reprise.check(tmp_path / "history", "register", initial="any").valid is True


@pytest.mark.parametrize("model", ["queue", "stack", "set-full", "list-append", "bank", "causal"])
def test_other_models_refuse_an_unknown_initial_value(model, capsys):
    """The message lists the models that take it."""
    assert main(["check", "history", "-m", model, "--initial", "any"]) == Exit.MISTAKE
    assert f"does not apply to the model {model}, only to register," in capsys.readouterr().err


TWICE = "0 ok acquire; 0 ok acquire; 0 ok release"


@pytest.mark.parametrize(
    ("steps", "options", "valid"),
    [
        (f"{TWICE}; 0 ok release; 1 ok acquire", "", True),
        (f"{TWICE}; 1 ok acquire", "", False),
        (f"{TWICE}; 1 ok release", "", False),
        (f"{TWICE}; 0 ok release; 0 ok release", "", False),
        (f"{TWICE}; 0 info release; 1 ok acquire", "", True),
        (f"0 ok acquire; {TWICE}", "", True),
        (f"0 ok acquire; {TWICE}", "--max-holds 2", False),
        (TWICE, "--max-holds 2", True),
        ("0 ok acquire [1 nil]; 0 ok acquire [1 nil]; 1 ok acquire [2 nil]", "--independent", True),
        ('0 ok acquire {:client "a"}; 0 info acquire; 5 ok release {:client "a"}', "", True),
        ('0 ok acquire {:client "a"}; 0 info acquire; 5 ok release {:client "b"}', "", False),
        ('0 info acquire "uid"; 5 ok release {:client "a"}; 1 ok acquire {:client "b"}', "", True),
    ],
)
def test_a_reentrant_lock_is_free_after_as_many_releases(steps, options, valid, checked):
    """Only the holder takes it again; the holder is the process, or the client that Hazelcast
    names.
    """
    assert checked(edn(steps), f"reentrant-mutex {options}")["valid"] is valid


def test_a_holder_gets_its_fencing_token_again(checked):
    """That is no duplicate in a reentrant lock, until it has released the lock."""
    twice = "0 ok acquire 1; 0 ok acquire 1; 0 ok release 1; 0 ok release 1"

    assert checked(edn(twice), "fenced-lock")["valid"] is False
    assert checked(edn(twice), "fenced-lock --max-holds 2")["valid"] is True
    assert checked(edn(f"{twice}; 0 ok acquire 1"), "fenced-lock --max-holds 2")["valid"] is False


FAILED = {
    "register": "0 ok write 1; 3 fail write 2; 0 ok read 2",
    "register --nil absent": "0 ok write 2; 3 fail write 2; 0 ok write 1; 0 ok read 2",
    "cas-register": "0 ok write 1; 3 fail cas [1 2]; 0 ok cas [2 3]",
    "register --independent": "0 ok write [:k1 2]; 3 fail write [:k2 2]; 0 ok read [:k2 2]",
    "multi-register": (
        "0 ok txn [[:write :y 2]]; 3 fail txn [[:write :x 2]]; 0 ok txn [[:read :x 2]]"
    ),
    "kv": '0 ok put "a"; 3 fail append "b"; 0 ok get "ab"',
    "append": "0 ok append 1; 3 fail append 2; 0 ok read [1 2]",
    "set": "0 ok add 1; 3 fail add 2; 0 ok read #{1 2}",
    "queue": "0 ok dequeue; 3 fail enqueue 2; 0 ok dequeue 2",
    "stack": "0 ok push 1; 3 fail push 2; 0 ok pop 2",
    "set-full": "0 ok add 1; 3 fail add 2; 0 ok read #{1 2}",
    "total-queue": "0 ok dequeue; 3 fail enqueue 2; 0 ok dequeue 2",
    "causal": "0 ok write 1; 3 fail write 2; 0 ok read 2",
    "session-guarantees": "0 ok write 1; 3 fail write 2; 0 ok read 2",
}


@pytest.mark.parametrize("model", FAILED)
def test_a_failed_write_that_was_read_is_named(model, checked):
    """The finding has the process and the event at which the write failed."""
    what = checked(edn(FAILED[model]), model)["evidence"][0]["what"]

    assert "process 3" in what
    assert "recorded as failed at event 3" in what


@pytest.mark.parametrize(
    "steps",
    [
        "0 ok read 2; 3 fail write 2",
        "3 fail write 2; 0 ok write 2; 0 ok write 1; 0 ok read 2",
        "3 fail write 3; 0 ok read 2",
    ],
)
def test_a_failed_write_that_explains_nothing_is_not_named(steps, checked):
    """It came after the read, before a write that succeeded, or had another value."""
    assert "failed" not in checked(edn(steps), "register")["evidence"][0]["what"]


@pytest.mark.parametrize("name", ["register --independent", "queue", "append", "set"])
def test_a_run_names_the_failed_write_in_its_summary(name, tmp_path):
    """The one line that a run prints of the finding has it."""
    (tmp_path / "history").write_text(edn(FAILED[name]))
    history, _ = load_operations(tmp_path / "history", "edn")
    run = Run(nodes=(), history=history, trace=(), options={}, final_state={})

    (found,) = LinearizableObject(name.split()[0], keyed=" " in name).check(run).evidence

    assert "of process 3, which was recorded as failed" in found["summary"]
    assert found["failed_write"]["called"] == 2


@pytest.mark.parametrize("form", ["{{0 {}, 1 20}}", "[{} 20]", "[[0 {}] [1 20]]"])
def test_the_first_read_of_a_bank_sets_the_total(form, checked):
    """Money that is lost for good is blamed on the reads after the loss, however many they are."""
    reads = "; ".join(f"0 ok read {form.format(balance)}" for balance in (20, 13, 13))

    results = checked(edn(reads), "bank")

    assert [finding["what"] for finding in results["evidence"]] == [
        "a read has a total of 33, 7 less than expected"
    ] * 2
    assert results["notes"] == ["no --total-amount was given: the first read sets the total to 40"]
    assert checked(edn(reads), "bank --total-amount 33")["notes"] == []


@pytest.mark.parametrize(
    "end", ["9223372036854775807", "18446744073709551615", "9.3e18", "Infinity", "null", ""]
)
def test_an_operation_that_never_returned_has_an_unknown_outcome(end, checked):
    """Such a get saw nothing, and such a put may take effect late."""
    never = f',"Return":{end}' if end else ""
    text = f"""[
     {{"Input":{{"Op":"put","Key":"k","Value":"a"}},"Call":5,"Output":{{}},"Return":9}},
     {{"Input":{{"Op":"put","Key":"k","Value":"b"}},"Call":12,"Output":{{}}{never}}},
     {{"Input":{{"Op":"get","Key":"k"}},"Call":14,"Output":{{}}{never}}},
     {{"Input":{{"Op":"get","Key":"k"}},"Call":40,"Output":{{"Value":"a"}},"Return":45}},
     {{"Input":{{"Op":"get","Key":"k"}},"Call":50,"Output":{{"Value":"b"}},"Return":55}}]"""

    assert checked(text, "kv")["valid"] is True


@pytest.mark.parametrize("crash", ["", "0 info release; 0 ok acquire; "])
def test_the_finding_on_a_reentrant_lock_has_only_the_turns_that_clash(crash, checked):
    """It counts the holds of the owner, and leaves out earlier turns of others."""
    steps = f"2 ok acquire; 2 ok release; {crash}{TWICE}; 1 ok acquire"

    (found,) = checked(edn(steps), "reentrant-mutex")["evidence"]

    assert [operation["process"] % 1_000_000 for operation in found["operations"]][-4:] == [
        0,
        0,
        0,
        1,
    ]
    assert 2 not in [operation["process"] for operation in found["operations"]]
