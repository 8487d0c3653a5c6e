"""A failure fits into a terminal, and a long step shows that it is alive."""

import os

import pytest

from reprise.cluster.worlds.world import DiskCrash
from reprise.commands.campaign.explore.operation_crashes import CrashFinding, OperationCrashes
from reprise.commands.campaign.run import sign_of_life
from reprise.commands.campaign.run.sign_of_life import SilenceTimer, reporting_activity
from reprise.commands.cli import explore_system, main
from reprise.commands.cli.check_file import print_check
from reprise.commands.cli.fitting import (
    FAILURE_LINES,
    Block,
    Need,
    Verbatim,
    fitted,
    from_here,
    narrowed,
)
from reprise.commands.cli.wrapping import WIDTH
from reprise.harness.run_result import CheckResult


def test_the_least_needed_lines_are_left_out_and_counted():
    """The others keep their order, and the report stays last."""
    blocks = [
        Block(Need.ALWAYS, ["INVALID"]),
        Block(Need.CONTEXT, ["context"] * 10),
        Block(Need.EVIDENCE, ["story"] * 20),
        Block(Need.SETTING, ["disk"]),
        Block(Need.ALWAYS, ["  report:    here"]),
    ]

    assert fitted(blocks) == [
        "INVALID",
        *["story"] * 20,
        "disk",
        "  not shown: 10 of 33 lines; see the report",
        "  report:    here",
    ]


def test_long_lines_go_on_below_their_text_unless_they_are_to_be_copied():
    """A word that no line can hold is cut too."""
    command = Verbatim("  reproduce: " + "word " * 40)

    *lines, last = narrowed(["  limit:     " + "word " * 30, "  ! " + "x" * 150, command])

    assert max(map(len, lines)) <= WIDTH
    assert (lines[1][:17], last) == (" " * 13 + "word", command)


def test_runs_below_the_current_folder_are_relative(tmp_path, monkeypatch):
    """The program keeps its path, and so do a node's file and a folder beside this one."""
    monkeypatch.chdir(tmp_path)
    run = "store/set/20270104T162142.811Z"
    others = f"{tmp_path}/reprise {tmp_path}/wal {tmp_path}2/{run}"

    assert from_here(f"{others} '{tmp_path}/{run}'") == f"{others} '{run}'"


@pytest.mark.slow
def test_a_failure_of_the_reference_cluster_fits_and_has_one_command(tmp_path, monkeypatch, capsys):
    """Its rule, the faults of its node and the words of the registry are all there."""
    monkeypatch.chdir(tmp_path)

    assert main(["run", "registry", "--bug", "B-S1", "--quiet"]) == 1

    output = capsys.readouterr().out
    lines = [line for line in output.splitlines() if "reproduce:" not in line]
    assert len(lines) < FAILURE_LINES
    assert max(map(len, lines)) <= WIDTH
    assert str(tmp_path) not in output
    assert output.count("store/registry/") == 2, "the run, and its report"
    for label in ("broken:", "after:", "words:", "story:", "shrink:"):
        assert f"\n  {label}" in output


def test_the_findings_of_an_explored_server_fit(capsys):
    """Those that are left out are counted."""
    crashes = (DiskCrash(operation="write", number=number) for number in range(1, 21))
    findings = [CrashFinding(crash, "wal", "it does not start " * 12, "run") for crash in crashes]
    found = OperationCrashes(
        valid=False, operations={"write": 20}, crashes=20, struck=20, start_s=1, findings=findings
    )
    blocks = explore_system._describe(found, "mydb", "its first start", power=False)

    explore_system._print(found, "mydb", blocks, json=False, quiet=False)

    lines = capsys.readouterr().out.splitlines()
    assert len(lines) <= FAILURE_LINES
    assert lines[-2:] == [
        "  ! and 8 more",
        "  not shown: 15 of 39 lines; see the report, or give --json",
    ]


def test_a_check_counts_all_findings_however_many_fit(capsys):
    """Only two of these do."""
    evidence = [{"what": "a cycle" + "\nstep" * 8}] * 7

    print_check(CheckResult(valid=False, file="h.edn", evidence=evidence))

    output = capsys.readouterr().out
    assert (output.count("a cycle"), output.count("7 findings in all")) == (2, 1)


def test_only_a_long_silence_gets_a_line():
    """Any output ends it, and a bar that moves is none."""
    now = [0.0]
    silence = SilenceTimer(lambda: now[0])

    def line_at(time_s):
        now[0] = time_s
        return silence.line()

    assert [line_at(13), line_at(14), line_at(15)] == [
        "",
        "reprise: still working, 14 s so far\n",
        "",
    ]
    silence.end()
    assert line_at(28) == ""
    silence.is_shown = True
    assert line_at(99) == ""


def test_the_line_reaches_standard_error_while_the_command_blocks(monkeypatch):
    """The main thread here waits in a system call."""
    monkeypatch.setattr(sign_of_life, "SILENCE_MAX_S", 0.0)
    monkeypatch.setattr(sign_of_life, "_LOOK_S", 0.01)
    monkeypatch.setattr(os, "isatty", lambda _: False)
    (reader, writer), before = os.pipe(), os.dup(2)
    os.dup2(writer, 2)
    try:
        with reporting_activity():
            said = os.read(reader, 22)
    finally:
        os.dup2(before, 2)
        for descriptor in (reader, writer, before):
            os.close(descriptor)

    assert said == b"reprise: still working"
