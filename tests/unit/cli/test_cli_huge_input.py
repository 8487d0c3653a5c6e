"""Input beyond the limits gets one line, at once."""

from pathlib import Path

import pytest

from reprise.cluster.systems.compose.reader import check
from reprise.cluster.systems.compose.surroundings import Surroundings
from reprise.commands.cli import main
from reprise.commands.cli.exit_codes import Exit


@pytest.fixture(autouse=True)
def _project(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def refusal(words, capsys):
    assert main(words.split()) == Exit.MISTAKE
    [line] = capsys.readouterr().err.splitlines()
    return line


@pytest.mark.parametrize(
    ("top", "entry"), [("", "30d"), ('shrink = "999999999h"', "1s"), ('bisect = "15d"', "1s")]
)
def test_a_plan_has_no_budget_that_outlasts_a_wait_of_linux(top, entry, capsys):
    """That would overflow."""
    text = f'name = "n"\n{top}\n[[entries]]\nname = "e"\nsearch = "set"\nbudget = "{entry}"\n'
    Path("plan.toml").write_text(text)

    assert "is too long; write 14d at most" in refusal("nightly plan.toml", capsys)


@pytest.mark.parametrize("words", ["search --budget", "shrink . --budget", "run --time-limit"])
@pytest.mark.parametrize("duration", ["720h", "9" * 400], ids=["a month", "infinite"])
def test_no_option_has_such_a_duration(words, duration, capsys):
    """As a float, the second one is infinite."""
    assert "is too long" in refusal(f"{words} {duration}", capsys)


def test_an_option_with_thousands_of_digits_is_no_number(capsys):
    """Python refuses to convert it."""
    assert "option keys" in refusal(f"run register -o keys={'9' * 5000}", capsys)


def aliases(count, width):
    lines = [f"x-{n + 1}: &a{n + 1} [{', '.join([f'*a{n}'] * width)}]" for n in range(count)]
    return "\n".join(["x-0: &a0 [1]", *lines])


SERVICE = "services: {db: {image: none}}\n"
MANY_SERVICES = "services:\n" + "".join(f"  s{n}: {{image: none}}\n" for n in range(600))
HUGE = {
    "deep lists": (f"{SERVICE}x-a: {'[' * 5000}{']' * 5000}", "more than 64 deep"),
    "deep aliases": (SERVICE + aliases(500, 1), "more than 64 deep"),
    "wide aliases": (SERVICE + aliases(30, 9), "more than 100,000 values"),
    "an alias in itself": (f"{SERVICE}x-a: &a [*a]", "inside its own anchor"),
    "services": (MANY_SERVICES, "more than 500 services"),
}


@pytest.mark.slow
@pytest.mark.parametrize("name", HUGE)
@pytest.mark.parametrize("file", ["compose.yaml", "compose.override.yaml"])
def test_a_huge_compose_file_is_refused_before_compose_reads_it(name, file, capsys):
    """Compose would not answer."""
    text, words = HUGE[name]
    Path("compose.yaml").write_text(SERVICE)
    Path(file).write_text(text)

    assert words in refusal("run --system ./compose.yaml", capsys)


def test_usual_anchors_are_read():
    """Services often share their settings so."""
    Path("compose.yaml").write_text("x-a: &a {image: $NAME}\nservices: {a: *a, b: {<<: *a}}")

    assert "NAME" in Surroundings(Path("compose.yaml")).names


@pytest.mark.parametrize("keys", [{"scale": 100}, {"deploy": {"replicas": 10**12}}])
def test_a_compose_file_has_no_more_containers_than_a_run_has_nodes(keys):
    """They are counted, and not listed."""
    with pytest.raises(ValueError, match="at most 99 nodes"):
        check({"services": {"db": {"image": "none", **keys}}})
