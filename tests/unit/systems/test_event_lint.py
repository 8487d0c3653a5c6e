"""``reprise lint`` says which Raft events are malformed or missing."""

import asyncio
import re
from itertools import count
from pathlib import Path
from types import SimpleNamespace

import pytest

from reprise.cluster.raft_events import KINDS
from reprise.cluster.raft_lines import events_in
from reprise.cluster.systems.system import System
from reprise.cluster.worlds.world import AwaitedEvent
from reprise.commands.campaign.systems import client_lint
from reprise.commands.campaign.systems.event_lint import lint_events
from reprise.commands.campaign.systems.event_uses import ITSELF, RULES, rules_of
from reprise.commands.campaign.systems.event_verdicts import EventLint, judge_events
from reprise.commands.campaign.systems.lint_verdicts import MethodLint
from reprise.commands.cli import main

APPLIED = '{"raft":"applied","index":1}'


def judge(*lines):
    log = "\n".join(lines).encode()
    return judge_events([(log, events_in(log))])


@pytest.mark.parametrize(
    ("line", "what"),
    [
        ('{"raft":"voted"}', "`voted` cannot be read: Object missing required field `term`"),
        ('{"raft":"leader","term":"x"}', "`leader` cannot be read: Expected `int`, got `str`"),
        ('{"raft":"leader","term":None}', "`leader` cannot be read: it is no JSON object"),
        (
            '{"raft":"comitted","index":1}',
            "`comitted` is no kind of event; did you mean `committed`",
        ),
        ('{"fields":{"raft":"applied"}}', "`applied` cannot be read: Object missing required"),
        ("{Raft:leader Term:3}", "`leader` cannot be read: its form is unknown"),
    ],
)
def test_an_event_that_cannot_be_read_is_a_problem(line, what):
    """Equal mistakes are named once, with their first line."""
    found = judge("starting", line, line)

    [problem] = found.problems
    assert problem.what.startswith(what)
    assert (problem.line, problem.lines) == (line, 2)
    assert sum("is missing" in advice for advice in found.advice) == 7, "not that kind too"


def test_another_use_of_the_field_raft_is_no_event():
    """Such a program gets no advice."""
    assert judge('{"level":"info","raft":"enabled"}', "ready") == EventLint()


def test_a_misspelt_field_is_named_and_those_of_a_logger_are_not():
    """The reader ignores both, so neither is a problem."""
    found = judge('9:00 {"raft":"started","lastIndex":3,"time":5,"status":"ok","state":1}')

    assert not found.problems
    assert [advice for advice in found.advice if "ignored" in advice] == [
        "`lastIndex` in `started` is ignored; did you mean `last_index`?"
    ]


def test_what_is_missing_gets_advice_with_its_rules():
    """A field counts if any event has it, also as null."""
    found = judge(
        APPLIED, '{"raft":"applied","index":2,"first":2}', '{"raft":"started","vote":null}'
    )

    assert (found.seen, found.problems) == ({"started": 1, "applied": 2}, [])
    assert "`state` in `applied` would add to: replicas-agree" in found.advice
    assert "`read` is missing, and would add to: stale read" in found.advice
    assert any(advice.startswith("`installed` was not seen") for advice in found.advice)
    assert not any("`first`" in advice or "`vote`" in advice for advice in found.advice)


def test_no_advice_asks_for_a_field_that_is_printed_as_null():
    """The disk is empty at a first start."""
    found = judge('{"raft":"started","applied":null,"last_index":null,"state":null}')

    assert [advice for advice in found.advice if "in `started`" in advice] == [
        "`term`, `vote` in `started` would add to: persistence"
    ]


def test_the_advice_has_the_kinds_of_the_protocol_and_the_rules_of_its_page():
    """A new kind or rule needs its advice."""
    page = (Path(__file__).parents[3] / "docs/raft-events.md").read_text()
    table = page.partition("| Rule |")[2].partition("\n\n")[0]
    rows = re.findall(r"^\| (\w.*?) \|", table, re.MULTILINE)
    rules = {rule for row in rows for rule in row.split(", ")}

    assert RULES.keys() == KINDS.keys()
    assert all({*RULES[kind]} <= {ITSELF, *KINDS[kind].__struct_fields__} for kind in KINDS)
    assert {rule for kind in KINDS for rule in rules_of(kind)} == rules


def lint_of(folder, nodes, *, at_start="", at_write="", at_stop="", log_map=""):
    """Return the verdict on a store that prints these lines at these times."""
    log = folder / "node.log"
    log.write_text(f"{at_start}\n")

    async def show(line):
        with log.open("a") as file:
            file.write(f"{line}\n")
        return True

    slot = SimpleNamespace(
        service=SimpleNamespace(raft_events=log_map),
        name="n1",
        host=SimpleNamespace(log=log),
        log_end=lambda: log.stat().st_size,
        next_event=lambda kind: AwaitedEvent(kind, str(log), log.stat().st_size),
    )
    world = SimpleNamespace(
        system=type("Store", (System,), {"nodes": nodes, "command": None, "client": None})(),
        slots={"n1": slot},
        stop=lambda _node: show(at_stop),
        now_ns=count(step=10**9).__next__,
        sleep=lambda _ns: asyncio.sleep(0),
    )
    return asyncio.run(lint_events(world, lambda: show(at_write)))


def test_events_that_come_only_at_the_exit_are_a_problem(tmp_path):
    """No run with kills would see them."""
    [problem] = lint_of(tmp_path, 3, at_stop=APPLIED).problems

    assert "only when a node exits" in problem.what


@pytest.mark.parametrize("at_write", ["", APPLIED])
def test_a_write_without_an_event_is_a_sign_of_a_buffer(tmp_path, at_write):
    """Earlier events have come when the buffer was full."""
    found = lint_of(tmp_path, 3, at_start=APPLIED, at_write=at_write)

    assert any("buffered" in advice for advice in found.advice) == (not at_write)


@pytest.mark.parametrize(("nodes", "at_start"), [(1, "ready"), (3, "ready"), (3, APPLIED)])
def test_a_map_that_matches_no_line_is_a_problem(tmp_path, nodes, at_start):
    """Other events do not make up for it."""
    [problem] = lint_of(tmp_path, nodes, at_start=at_start, log_map="etcd").problems

    assert "no line of the log has matched the map" in problem.what


def test_only_a_replicated_system_without_events_hears_of_them(tmp_path):
    """A single node has no use for them."""
    assert lint_of(tmp_path, 3) == EventLint()
    assert lint_of(tmp_path, 1) is None


@pytest.mark.parametrize(
    ("lines", "code", "shown"),
    [
        ([], 0, "no Raft events"),
        ([APPLIED], 0, "`leader` is missing"),
        (['{"raft":"applied"}'], 1, "! `applied` cannot be read"),
    ],
)
def test_only_a_malformed_event_fails_the_lint(
    tmp_path, monkeypatch, capsys, *, lines, code, shown
):
    """Each kind is optional."""

    def lint_system(_system, _folder, _promises, take_events):
        take_events(judge(*lines))
        return [MethodLint("add", 1, 1, "")], []

    file = tmp_path / "db.toml"
    file.write_text('[system]\ncommand = ["db"]\nclient = ["client"]\n')
    monkeypatch.setattr("reprise.commands.campaign.run.isolation.ensure_isolation", lambda: None)
    monkeypatch.setattr(client_lint, "lint_system", lint_system)

    assert main(["lint", "--quiet", "--system", str(file)]) == code
    assert shown in capsys.readouterr().out
