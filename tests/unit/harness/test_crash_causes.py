"""Which states of a recording are tried, and the causes that are made of their failures."""

from __future__ import annotations

import pytest
from scripted_disk import PAGE, Script, files_of

from reprise.cluster.worlds.disks.crash_images.crash_states import (
    basic_states,
    by_need_of_repair,
    further_states,
)
from reprise.cluster.worlds.disks.crash_images.losses import CrashState, image_of
from reprise.cluster.worlds.disks.recorded_operations import CallStack, FileOperation, FileRecording
from reprise.commands.campaign.explore.callers import Callers
from reprise.commands.campaign.explore.cause_stories import CauseStories
from reprise.commands.campaign.explore.causes import find_causes
from reprise.commands.campaign.explore.checked_states import CheckedStates
from reprise.commands.campaign.explore.program.accepted import AcceptedCauses, complete_entries
from reprise.commands.campaign.explore.program.workplace import StepEnding
from reprise.commands.campaign.explore.symptom import LINE_MAX, Symptom
from reprise.harness.records.crash_causes import NOT_ATOMIC, NOT_SYNCED, REORDERED


def checked(script, is_well):
    """The states of a script, with a check that gets the files and the lines of output."""
    disk = script.disk()

    def check(states):
        for state in states:
            files = files_of(image_of(disk, state))
            try:
                message = "" if is_well(files, disk.output.decode().split()) else "wrong"
            except ValueError as error:
                message = str(error)
            yield state, Symptom(message, message) if message else None

    return CheckedStates(disk, check)


def whole_causes(script, is_well):
    states = checked(script, is_well)
    assert states.try_all([*basic_states(states.disk), *further_states(states.disk)], lambda: True)
    stories = CauseStories(states.disk, Callers(states.disk.recording, lambda _: []))
    found = [stories.cause(cause) for cause in find_causes(states, stories.kind_of, lambda: True)]
    assert sum(cause.failures for cause in found) == len(states.failures)
    complete_entries(found)
    return found


def causes(script, is_well):
    """Kind, story and advice of each cause."""
    found = whole_causes(script, is_well)
    return [(cause.kind, [line.operation for line in cause.story], cause.advice) for cause in found]


def has_all(files, printed):
    return all(word.encode() in files["log"] for word in printed)


def appends(*, sync):
    script = Script(log=b"", trace=b"")
    for number, word in enumerate("abcd"):
        script.write("trace", number, b".")
        script.write("log", number, word.encode())
        if sync:
            script.fsync("log")
        script.print(word)
    return script


def test_a_missing_sync_is_one_cause_however_often_it_fails():
    """The other file that is never synced is not blamed, and the earliest failure is shown."""
    assert causes(appends(sync=False), has_all) == [
        (
            NOT_SYNCED,
            ['output "a"', "write log[0+1]"],
            "no sync lies between them: sync log after the write",
        )
    ]
    assert causes(appends(sync=True), has_all) == []


def test_a_write_just_after_its_fsync_may_lack_a_flush():
    """In the source, such a write stands before the fsync."""
    script = Script(log=b"")
    script.fsync("log")
    script.write("log", 0, b"a")
    script.print("a")

    [(_, _, advice)] = causes(script, has_all)

    assert advice.endswith("flush the buffer first")


def test_a_header_before_its_data_is_reordered():
    """The operation that is kept is the one with which the failures begin."""
    script = Script(db=bytes(PAGE), trace=b"")
    script.print("open")
    script.truncate("db", 2 * PAGE)
    script.write("db", 0, b"\2")
    script.write("trace", 0, b".")
    script.fsync("db")

    found = causes(script, lambda files, _: len(files["db"]) >= files["db"][0] * PAGE)

    assert [cause[:2] for cause in found] == [(REORDERED, ["write db[0+1]", "truncate db 8192"])]


def test_a_rewrite_in_place_is_not_atomic():
    """A kill is enough, so no loss is blamed; the story says which operation ends the danger."""
    script = Script(config=b"old")
    script.print("open")
    script.truncate("config", 0)
    script.fsync("config")  # it leaves the image of the truncate, which is not checked again
    script.write("config", 0, b"n")
    script.write("config", 1, b"ew")
    script.fsync("config")

    found = causes(script, lambda files, _: files["config"] in (b"old", b"new"))

    assert found[0][:2] == (NOT_ATOMIC, ["truncate config 0", "write config[1+2]"])
    assert len(found) == 1


def test_a_torn_overwrite_is_not_atomic():
    """Losing all of it does no harm."""
    script = Script(db=b"o" * PAGE)
    script.print("open")
    script.write("db", 0, b"n" * PAGE)
    script.fsync("db")

    found = causes(script, lambda files, _: len(set(files["db"])) == 1)

    assert [(kind, story[0]) for kind, story, _ in found] == [(NOT_ATOMIC, "write db[0+4096]")]


def test_two_copies_must_both_be_lost():
    """The loss of everything is reduced to these two."""
    script = Script(one=b"", two=b"", trace=b"")
    for name in ("one", "trace", "two"):
        script.write(name, 0, b"a")
    script.print("a")

    found = causes(script, lambda files, printed: not printed or files["one"] or files["two"])

    assert [story for _, story, _ in found] == [['output "a"', "write one[0+1]", "write two[0+1]"]]


def test_of_two_losses_in_the_journal_the_later_one_is_blamed():
    """Losing the first fails too, but only because the second goes with it."""
    script = Script(a=b"1", new=b"2")
    script.unlink("a")
    script.rename("new", "current")
    script.print("done")

    found = causes(script, lambda files, printed: not printed or "current" in files)

    assert [cause[1:] for cause in found] == [
        (
            ['output "done"', "rename new current"],
            "no sync lies between them: sync the folder {data} after the rename",
        )
    ]


def test_a_loss_is_not_moved_back_into_another_bug():
    """Between the two renames a kill fails by itself; the lost write matters only after both."""
    script = Script(db=b"old")
    script.print("open")
    script.create("pack")
    script.write("pack", 0, b"new")
    script.rename("db", "backup")
    script.rename("pack", "db")
    script.fsync("db")

    found = causes(script, lambda files, _: files.get("db") in (b"old", b"new"))

    assert [cause[:2] for cause in found] == [
        (NOT_ATOMIC, ["rename db backup", "rename pack db"]),
        (REORDERED, ["rename pack db", "write pack[0+3]"]),
    ]


def checkpoint(*, rewrites):
    """A crash leaves a marker behind; while it is there, the log may be rewritten in place."""
    script = Script(log=b"pay")
    script.print("pay")
    script.create("busy")
    if rewrites:
        script.truncate("log", 0)
        script.write("log", 0, b"pay")
        script.fsync("log")
    script.unlink("busy")
    script.fsync("")
    return script


def commits(*, synced):
    script = Script(log=b"")
    for number, word in enumerate(("pay", "tip")):
        script.write("log", 3 * number, word.encode())
        if word in synced:
            script.fsync("log")
        script.print(word)
    return script


def gravest_first(files, printed):
    for word in printed:
        if word.encode() not in files["log"]:
            raise ValueError(f"{word} is lost")
    return "busy" not in files


@pytest.mark.parametrize(
    ("old", "new"),
    [
        (commits(synced=["pay"]), commits(synced=[])),
        (checkpoint(rewrites=False), checkpoint(rewrites=True)),
    ],
)
def test_an_accepted_cause_accepts_no_other_message(old, new, tmp_path):
    """The grave bug loses the same kind of operation, or lies within the window of the small."""
    AcceptedCauses(tmp_path / "known", renewed=True).mark(
        whole_causes(old, gravest_first), complete=True
    )
    found = whole_causes(new, gravest_first)

    stale = AcceptedCauses(tmp_path / "known", renewed=False).mark(found, complete=True)

    assert ({cause.message for cause in found if not cause.accepted}, stale) == (
        {"pay is lost"},
        [],
    )


def test_an_entry_without_a_message_covers_its_whole_window_until_it_is_renewed(tmp_path):
    """Its comment goes to each entry that takes its place."""
    (known := tmp_path / "known").write_text("not atomic: crash after create busy # see 12\n")
    found = whole_causes(checkpoint(rewrites=True), gravest_first)
    rough, renewed = AcceptedCauses(known, renewed=False), AcceptedCauses(known, renewed=True)

    assert (rough.mark(found, complete=True), rough.has_rough_entries) == ([], True)
    assert {cause.message for cause in found if cause.accepted} == {"wrong", "pay is lost"}
    renewed.mark(found, complete=True)
    assert not renewed.has_rough_entries
    assert (
        "not atomic: crash after truncate log; message: pay is lost  # see 12" in known.read_text()
    )


def test_a_failure_that_is_met_while_reducing_gets_its_own_cause():
    """Only the loss of both files was to be tried."""
    script = Script(one=b"", two=b"")
    lost = (script.write("one", 0, b"a"), script.write("two", 0, b"a"))
    end = script.print("a") + 1

    def is_well(files, printed):
        if printed and not files["one"]:
            raise ValueError("one is lost" if files["two"] else "both are lost")
        return True

    states = checked(script, is_well)
    states.try_all([("nothing", CrashState(end, lost))], lambda: True)
    found = find_causes(states, lambda index: index, lambda: True)

    assert {cause.symptom.message: cause.state.lost for cause in found} == {
        "both are lost": lost,
        "one is lost": lost[:1],
    }


@pytest.mark.parametrize(
    ("code", "log", "message"),
    [
        (1, "3 of 17 rows are lost\nbye", "N of N rows are lost"),
        (3, "", "exit code 3"),
        (4, "checking", "exit code 4: checking"),
        (None, "checking", "no end"),
    ],
)
def test_the_message_of_a_check_is_its_error_and_how_it_ended(code, log, message):
    """The time limit differs between machines, so it is no part of it."""
    assert StepEnding(code, log, 7.0).symptom.message == message


def test_a_long_error_is_quoted_in_part():
    """The log has all of it."""
    assert StepEnding(1, "x" * 10_000, 1.0).symptom.text == "x" * LINE_MAX + "..."


def test_names_that_are_made_up_do_not_tell_causes_apart():
    """Each object is written under a temporary name, and never synced."""
    script = Script()
    for word, name in (("a", "tmp_obj_XjIeAF"), ("b", "tmp_obj_qRzcZl")):
        script.create(name)
        script.write(name, 0, word.encode())
        script.rename(name, word)
        script.fsync("")
        script.print(word)

    assert len(causes(script, lambda files, printed: all(map(files.get, printed)))) == 1


def test_equal_states_are_checked_once():
    """A sync changes neither image nor output, and a lost append leaves an earlier image."""
    script = Script(log=b"")
    script.write("log", 0, b"a")
    script.fsync("log")
    script.print("a")
    states = checked(script, has_all)

    states.try_all(basic_states(states.disk), lambda: True)

    assert states.tried == {"kill": 3, "zeros": 1}


def test_a_file_that_is_never_synced_does_not_square_the_states():
    """Ten times the operations give about ten times the states."""

    def count(rounds):
        script = Script(log=b"", trace=b"", index=bytes(PAGE))
        for number in range(rounds):
            script.write("trace", number, b".")
            script.write("index", 0, number.to_bytes(2))
            script.write("log", number, b"x")
            script.fsync("log")
            script.print("x")
        return len([*basic_states(script.disk())])

    assert count(50) <= 12 * count(5)


def test_an_end_of_the_budget_is_told():
    """No further state is checked, and the result says that some are left."""
    states = checked(appends(sync=True), has_all)

    assert not states.try_all(basic_states(states.disk), lambda: states.tried.total() < 2)
    assert states.tried.total() == 2


def test_torn_images_are_run_again_first():
    """Those after an output, where recovery has nothing to do, come last."""
    script = Script(log=b"")
    script.write("log", 0, b"a" * 2 * PAGE)
    script.fsync("log")
    end = script.print("a") + 1
    states = checked(script, lambda *_: True)
    states.try_all(basic_states(states.disk), lambda: True)

    order = by_need_of_repair(states.disk.recording, states.passed, lambda _: "alike")

    assert order[0].part is not None
    assert end in [state.point for state in order[-2:]]


def test_a_cause_that_needs_zeros_says_so():
    """Every append is synced, but recovery trusts the length of the log."""
    found = causes(appends(sync=True), lambda files, _: b"\0" not in files["log"])

    assert [(kind, story[1:]) for kind, story, _ in found] == [(NOT_ATOMIC, ["zeros in its place"])]


def test_an_append_can_leave_a_gap_before_its_last_block():
    """Recovery looks only at both ends of a record."""
    script = Script(log=b"")
    script.write("log", 0, b"a" * 3 * PAGE)
    script.fsync("log")

    [(kind, story, _)] = causes(script, lambda files, _: b"\0" not in files["log"].strip(b"\0"))

    assert (kind, story[1:]) == (NOT_ATOMIC, ["its bytes [4096+4096]", "zeros in its place"])


@pytest.mark.parametrize(
    ("writes", "synced_by", "named"),
    [
        (["db.file.WriteAt:1 write_all:2 put:3"], "close:9", "put:3"),
        (["emit:1 commit:2", "emit:1 commit:3"], "commit:4", "commit:2"),
        (["add_record:1 put:2", "add_record:1 delete:3"], "close:9", "add_record:1"),
        (["write_file:1 put:2"], "write_file:3 put:2", "write_file:1"),
        (["Write:1"], "close:9", "Write:1"),
    ],
)
def test_the_first_caller_that_is_no_wrapper_is_named(writes, synced_by, named):
    """Each stack has functions with their lines, the innermost first; the load calls the last."""

    def source_of(stack):
        frames = [frame.split(":") for frame in stack.traceback.split()]
        return [*(f"db:{number} in {name}" for name, number in frames), "load:1 in main"]

    stacks = [CallStack(traceback=traceback) for traceback in (*writes, synced_by, "")]
    kinds = [*("write" for _ in writes), "fsync", "output"]
    operations = [FileOperation(kind, stack=at) for at, kind in enumerate(kinds)]
    callers = Callers(
        FileRecording(operations=operations, start=0, data="", stacks=stacks), source_of
    )

    assert writes[0].split()[callers.named(source_of(stacks[0]))] == named
