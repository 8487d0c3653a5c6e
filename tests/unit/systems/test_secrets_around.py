"""Which values of the shell and of files of variables are masked, and which must not be."""

from __future__ import annotations

import os
import shlex
from types import SimpleNamespace

import pytest

from reprise.cluster.masking.mask import Mask, Secrets
from reprise.cluster.masking.recognition import passwords_of
from reprise.cluster.masking.variables import secrets_among
from reprise.cluster.systems.described import described
from reprise.cluster.systems.secrets_around import (
    secrets_in_simulation,
    secrets_of_start,
    secrets_of_system,
)
from reprise.cluster.worlds.masked_folder import masking
from reprise.cluster.worlds.system.node import NodeSlot

ORDINARY = """
USER=postgres DEBUG=1 LANG=en_US.UTF-8 HOSTNAME=fv-az1234-567 TERM=xterm-256color CI=true
GITHUB_REPOSITORY=acme/shop GITHUB_REF_NAME=fix/lost-write GITHUB_RUN_ID=12345678901
GITHUB_SHA=3f786850e387550fdab836ed7e6dc881de23001b RUNNER_ARCH=X64 PG_VERSION=16.4-1.pgdg120+1
PATH=/nowhere/bin:/bin DATA=/usr/lib GIT_ASKPASS=echo GIT_AUTHOR_NAME=Alice AUTH_MODE=required
KEY_PREFIX=order KEYSPACE=shop MAX_KEYS=100000 NODE=n1 PEERS=n1=10.77.0.1:2380,n2=10.77.0.2:2380
API=http://localhost:8000/ CACHE=redis://cache:6379/0 JOURNAL=journal.log EMPTY= EMPTY_TOKEN=
"""
SYSTEM = """
[system]
command = ["sh", "-c", ". {here}/conf/live.env; serve shop.api:app"]
protocol = "redis"
ready = [["redis-cli", "-a", "dummy-of-hook", "ping"]]
keep_variables = ["PEER_TOKEN"]
"""


def test_an_ordinary_shell_has_no_secret():
    """So it changes no log and no cause."""
    assert secrets_among(assignment.split("=", 1) for assignment in ORDINARY.split()) == Secrets()


@pytest.mark.parametrize(
    ("name", "value", "printed"),
    [
        ("ANY", "hunter2", "hunter2"),
        ("SIGNING_KEY", "swordfish", "swordfish"),
        ("GITHUB_TOKEN", "ghs_dummy", "ghs_dummy"),
        ("ANY", "/dummy+Zq7", "/dummy+Zq7"),
        ("HEADER", "Bearer dummy4Zq7dummy4Zq7", "dummy4Zq7dummy4Zq7"),
        ("https_proxy", "http://me:hunter2@proxy:3128", "hunter2"),
    ],
)
def test_any_other_value_is_masked(name, value, printed):
    """So is the part of it that a program shows alone."""
    assert secrets_among([(name, value)]).mask().text(f"got {printed}.") == "got ***."


@pytest.mark.parametrize(
    ("command", "expected"),
    [
        ("app '--dsn=me:a@b@tcp(db:3306)/shop' me:c@/shop", {"a@b", "c"}),
        ("mysql -u root -P3306 '-pa b' shop", {"a b"}),
        ("sh -c 'mysqladmin -pa ping && redis-cli -p 1 -a b ping'", {"a", "b"}),
        ("sh -c 'mysql -p shop; mkdir -pv x; redis-cli ping; cp -a x y'", set()),
        ("install -d /var/lib/mysql -pv", set()),
    ],
)
def test_passwords_are_known_in_connection_strings_and_after_short_options(command, expected):
    """Other programs mean something else by these options."""
    assert {*passwords_of({}, shlex.split(command))} == expected


def test_a_system_masks_its_surroundings_but_not_what_it_lists_or_states(tmp_path, monkeypatch):
    """The list also holds for a name that sounds like a password."""
    shell = {"PEER_TOKEN": "ring-0-a", "APP": "shop.api:app", "ANY": "dummy-of-shell"}
    monkeypatch.setattr(os, "environ", shell | {"PGPASSWORD": "shop"})
    (tmp_path / "conf").mkdir()
    (tmp_path / "conf/live.env").write_text("export A='dummy-of-file'")
    (tmp_path / ".env.example").write_text("A=only-a-sample")
    system = described(SYSTEM, tmp_path / "shop.toml")

    assert secrets_of_system(system) == (("dummy-of-hook",), ("dummy-of-file", "dummy-of-shell"))
    assert secrets_of_start(system, ["serve", "--token", "ring-0-a"], shell) == Secrets()


@pytest.mark.parametrize("length", [14, 15, 16])
def test_one_of_many_secrets_is_found_at_any_offset(length):
    """They are searched for in pieces."""
    secret = "Zq7-horse-battery"[:length]
    mask = Mask([secret, *(f"another-dummy-secret-{number}" for number in range(20))])

    for offset in range(17):
        assert mask.text("." * offset + secret) == "." * offset + "***"


@pytest.mark.parametrize(
    ("pattern", "line"), [("joined ring-0", "joined ring-0-a"), (r"joined \*", "joined ***")]
)
def test_an_episode_finds_a_line_with_and_without_its_stars(tmp_path, pattern, line):
    """A user's pattern gets the real line, which the checker of a refusal matches again."""
    slot = SimpleNamespace(_log_text=lambda _: ("up\njoined ring-0-a", 19))

    with masking(tmp_path, Secrets(values=("ring-0-a",)), ()):
        assert NodeSlot.find_log_line(slot, 0, pattern) == (line, 19)


def test_files_of_variables_count_up_to_the_root_of_the_repository(tmp_path, monkeypatch):
    """Not above it, and not without one. A simulation knows them too."""
    (folder := tmp_path / "shop/api/tests").mkdir(parents=True)
    monkeypatch.chdir(folder)
    monkeypatch.setattr(os, "environ", {})
    for parent in folder.parents[:3]:
        (parent / ".env").write_text(f"A=dummy-of-the-{parent.name}")
    system = described('[system]\ncommand = ["serve"]\nprotocol = "redis"', folder / "shop.toml")
    assert secrets_of_system(system) == Secrets()

    (tmp_path / "shop/.git").touch()

    assert secrets_of_system(system).values == ("dummy-of-the-api", "dummy-of-the-shop")
    assert secrets_in_simulation(system) == secrets_of_system(system)
