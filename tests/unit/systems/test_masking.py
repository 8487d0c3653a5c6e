"""Passwords are recognised, and masked in text, in what worlds read, and in a run's files."""

from __future__ import annotations

import io
import json
import shlex
import string
import subprocess
import sys
import time
import traceback
from base64 import b64encode
from contextlib import closing
from urllib.parse import quote, quote_plus

import pytest

from reprise.cluster.masking.active_masks import mask_error, masked, masked_head
from reprise.cluster.masking.mask import Mask, Secrets
from reprise.cluster.masking.recognition import is_harmless, passwords_of, passwords_of_file
from reprise.cluster.worlds.log_excerpt import log_excerpt
from reprise.cluster.worlds.log_tail import log_tail
from reprise.cluster.worlds.masked_folder import RunSecrets, mask_folder
from reprise.cluster.worlds.system.log_search import find_matches

WORD = "Zq7-horse-battery"
STARS = b"*" * len(WORD)
AWKWARD = 'Zq7 "it\'s" /\\&\N{EURO SIGN}@Zq7'


@pytest.fixture
def _in_force(tmp_path):
    with closing(RunSecrets(tmp_path, is_guarded=False)) as secrets:
        secrets.add(Secrets((WORD,)))
        yield
    assert masked(WORD) == WORD


def test_only_numbers_and_plain_words_under_plain_names_are_harmless():
    """Both the name and the value must be plain."""
    plain = ["everysec", "3", "0.5", "64mb", "7.2.4", "allkeys-lru", "WARN", ""]
    others = ["hunter2", "xKqPzR", "a b c", "redis://db", "4111111111111111", "right-horse-staple"]
    names = ["ADMIN_PW", "dbpass", "MYSQL_PWD", "API_KEY", "PIN", "ERLANG_COOKIE", "CREDS"]

    assert [value for value in (*plain, *others) if is_harmless("PING_MODE", value)] == plain
    assert not any(is_harmless(name, "word") for name in names)


@pytest.mark.parametrize(
    ("variables", "command", "expected"),
    [
        ({"PGPASSWORD": "a", "PASSWORD_FILE": "b", "PWD": "c", "CLUSTER_TOKEN": "d"}, "", {"a"}),
        ({"URL": "postgres://app:a%40b@db/app"}, "", {"a%40b", "a@b"}),
        ({"URL": "redis://:a@b@db", "PEER": "http://db:80/a@b"}, "", {"a@b"}),
        ({"DSN": "host=db password='a b' user=c"}, "", {"a b"}),
        ({}, "db --requirepass 'a b' --masterauth=c --no-password d", {"a b", "c"}),
        ({}, "sh -c 'db --password a --token $TOKEN'", {"a"}),
    ],
)
def test_passwords_are_known_by_their_names_and_in_urls(variables, command, expected):
    """The name of a file or of a variable is none."""
    assert {*passwords_of(variables, shlex.split(command))} == expected


def test_the_parts_of_a_secret_file_are_masked_alone():
    """A program shows one field of its credentials."""
    mask = Mask(passwords_of_file('{\n "password": "hunter2",\n "id": "AKIA0123456789ABCD"\n}'))

    assert mask.text("{ id hunter2 AKIA0123456789ABCD }") == "{ id *** *** }"


@pytest.mark.parametrize("spell", [str, quote, quote_plus, json.dumps, shlex.quote, repr])
def test_an_escaped_password_is_masked(spell):
    """Only its quotes stay."""
    assert Mask([AWKWARD]).text(spell(AWKWARD)).strip("'\"") == "***"


@pytest.mark.parametrize("logger", [json.dumps, repr])
@pytest.mark.parametrize("program", [json.dumps, repr])
@pytest.mark.parametrize("sign", ["\\", '"', "'", "ü", "\t"])
def test_a_password_that_a_program_and_then_its_logger_escape_is_masked(sign, program, logger):
    """So it is when a program logs its settings through a formatter for JSON."""
    password = f"Hw4rTq{sign}Lp92xVb"

    shown = Mask([password]).text(logger(program({"password": password})))

    assert "Hw4rTq" not in shown
    assert "Lp92xVb" not in shown


@pytest.mark.slow
@pytest.mark.parametrize("locale", ["C", "C.UTF-8"])
@pytest.mark.parametrize("shell", ["sh", "bash"])
def test_a_password_is_masked_however_a_real_shell_quotes_it(shell, locale):
    """Each sign stands at the start, in the middle and at the end of a password."""
    signs = [*string.punctuation, " ", "''", "=~", "\n'$", "\t\\", "\x1b\a\x01", "ü$", "ü\n"]
    secrets = {f"V{at}": f"{sign}Xk9{sign}mQ2v{at}z{sign}" for at, sign in enumerate(signs)}
    values = " ".join(f'"${name}"' for name in secrets)
    script = f"exec 2>&1; export -p; set; printf '%q ' {values}; set -x; : {values}"

    shown = subprocess.check_output([shell, "-c", script], env=secrets | {"LC_ALL": locale})

    assert shown.count(b"mQ2v") >= 3 * len(secrets)
    assert [word for word in Mask(secrets.values()).data(shown).split() if b"mQ2v" in word] == []


@pytest.mark.parametrize("user", ["a", "ab", "abc"])
def test_a_password_in_base64_is_masked(user):
    """The login of HTTP has it at any offset."""
    assert Mask([WORD]).data(b64encode(f"{user}:{WORD}".encode())).count(b"*") > len(WORD)


@pytest.mark.parametrize("word", ["1", "postgres", "panic"])
def test_an_ordinary_password_is_masked_only_where_one_is_expected(word):
    """The other lines of a log, and so their causes, stay as they are."""
    line = "panic: postgres has lost key 1 in pass 1 at http://db:1/ with token=1"
    places = 'db://me:X@db --requirepass X PW=X {"password": "X"} AUTH\r\n$1\r\nX\r\n'

    assert Mask([word]).text(line) == line
    assert Mask([word]).text(places.replace("X", word)) == places.replace("X", "***")


def test_a_short_password_is_a_whole_word_and_those_that_overlap_are_one():
    """No rest of either shows."""
    mask = Mask(["corr", WORD, "battery-staple"])

    assert mask.text(f"corrupt -pcorr corr x{WORD}-staple") == "corrupt -p*** *** x***"


@pytest.mark.usefixtures("_in_force")
def test_output_is_masked_before_it_is_shortened_and_after_it_is_searched(tmp_path):
    """Half a password would not be found any more."""
    text = f"panic: {WORD * 50}\n".encode()
    (log := tmp_path / "log").write_bytes(text)

    [found] = find_matches(io.BytesIO(text), len(text), ["horse"])

    assert [found.line, log_excerpt(log)] == ["panic: " + "***" * 50] * 2
    assert log_tail(log) == text.decode().strip(), "rules decide by it, so it is real"
    assert masked(found.error) == found.line
    assert masked_head(text, 12) == b"panic: *****"


@pytest.mark.usefixtures("_in_force")
def test_the_traceback_of_a_masked_error_has_no_password():
    """A hook's error quotes its command."""
    error = ExceptionGroup("both", [OSError(2, WORD, WORD), ValueError(WORD)])
    error.__cause__ = subprocess.CalledProcessError(1, ["login", WORD])

    mask_error(error)

    assert "".join(traceback.format_exception(error)).count("***") == 4


def test_logs_and_disks_are_masked_in_place_and_nothing_else_is(tmp_path):
    """Histories stay, and so do the user's files behind links."""
    (disk := tmp_path / "nodes/db/data").mkdir(parents=True)
    word, up_to_a_block = WORD.encode(), b"." * 65530
    (history := tmp_path / "history.jsonl").write_bytes(word)
    (disk / "soft").symlink_to(history)
    (disk / "hard").hardlink_to(history)
    (disk / "wal").write_bytes(b"\0db:2380 " + word)
    (log := disk.with_name("node.log")).write_bytes(up_to_a_block + word + b" db:2380")

    mask_folder(tmp_path, Secrets((WORD,), ("db:2380",)))

    assert log.read_bytes() == up_to_a_block + STARS + b" *******"
    assert (disk / "wal").read_bytes() == b"\0db:2380 " + STARS
    assert ((disk / "hard").read_bytes(), history.read_bytes()) == (STARS, word)


@pytest.mark.slow
def test_the_folder_of_a_killed_harness_is_masked(tmp_path):
    """Its copies of mounted files are removed too."""
    (copies := tmp_path / "nodes/db/disk/image/copies").mkdir(parents=True)
    (log := tmp_path / "nodes/db/node.log").write_text(WORD)
    harness = f"""
from reprise.cluster.worlds.masked_folder import *
secrets = RunSecrets(Path({str(tmp_path)!r}), is_guarded=True)
secrets.add(Secrets(({WORD!r},)))
os.kill(os.getpid(), 9)
"""
    assert subprocess.run([sys.executable, "-c", harness], check=False).returncode == -9

    end_s = time.monotonic() + 60
    while log.read_bytes() != STARS and time.monotonic() < end_s:
        time.sleep(0.05)
    assert (log.read_bytes(), copies.exists()) == (STARS, False)
