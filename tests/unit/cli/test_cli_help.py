"""What the help shows first, and how `run` and `search` point to each other."""

import shlex

import pytest

from reprise.commands.cli import main, run
from reprise.commands.cli.error_handling import COMMANDS, load_command


@pytest.mark.parametrize("name", COMMANDS)
def test_each_help_opens_with_an_example_that_has_its_options(name, capsys):
    """Subcommands have their own."""
    top = load_command(name)
    below = getattr(top, "commands", {})
    for path in ([name], *([name, subcommand] for subcommand in below)):
        assert main([*path, "--help"]) == 0
        opening = capsys.readouterr().out.partition("\n\n")[0]
        words = shlex.split(opening.splitlines()[-1])

        assert words[: 2 + len(path)] == ["Example:", "reprise", *path]
        command = next((below[word] for word in words[3:4] if word in below), top)
        options = {option for parameter in command.params for option in parameter.opts}
        assert {word for word in words if word.startswith("--")} <= options


@pytest.mark.parametrize(
    ("command", "parts"),
    [
        ([], ["Main commands", "  search ", "Other commands", "  export ", "  keys "]),
        (["search"], ["Use reprise run", "Common options", "  --budget", "Other", "  --wide"]),
    ],
)
def test_what_everybody_needs_comes_first(command, parts, capsys):
    """That holds for commands and for options."""
    main([*command, "--help"])

    assert sorted(parts, key=capsys.readouterr().out.index) == parts


@pytest.mark.parametrize(
    ("words", "line"),
    [
        (["run", "--seeds=3"], "--seeds is an option of search, not of run; use reprise search"),
        (["search", "--hosts", "h"], "--hosts is an option of run, not of search; use reprise run"),
        (["search", "--world", "ssh"], "use reprise run"),
    ],
)
def test_an_option_of_the_other_command_names_it(words, line, capsys):
    """Nothing runs."""
    assert main(words) == 254
    assert line in capsys.readouterr().err


@pytest.mark.slow
def test_run_takes_a_workload_that_the_client_supports(monkeypatch, tmp_path, capsys):
    """It names the workloads that it leaves out."""
    requests = []
    monkeypatch.setattr(run, "_run", requests.append)
    monkeypatch.chdir(tmp_path)
    main(["new", "system", "mydb"])

    assert main(["run", "--system", "./mydb.py"]) == 0
    assert [request.workload for request in requests] == ["register"]
    assert "running register; the client also supports" in capsys.readouterr().err
