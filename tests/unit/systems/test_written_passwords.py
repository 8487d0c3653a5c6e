"""A stored run has no password that stands in a file or an option, and no file that is closed."""

from pathlib import Path

import pytest

from reprise.cluster.masking.written import (
    STAND_IN,
    variables_for,
    with_passwords,
    with_stand_ins,
    without_passwords,
)
from reprise.cluster.worlds.linux.portable_files import make_portable
from reprise.commands.campaign.project.copies import choose_copy
from reprise.commands.campaign.project.keeping import UsedFiles, keep_project
from reprise.commands.campaign.run.outcome import stored_text
from reprise.commands.campaign.subjects.known_names import known
from reprise.harness.records.project import read_project
from reprise.harness.scenario import Scenario, load_scenario
from reprise.harness.store import RunFolder

KEY = "Gq7Lm2Xv9Tz4Rk8w"


@pytest.mark.parametrize(
    ("file", "text"),
    [
        ("db.conf", "password = %s\n"),
        ("redis.conf", "port 1\nrequirepass %s\r\n"),
        ("compose.yaml", "environment:\n  POSTGRES_PASSWORD: %s\n"),
        ("compose.yaml", "environment:\n  - DB_PASSWORD=%s\n"),
        ("db.json", '{"user": "app", "password": "%s"}'),
        ("db.xml", "<password>%s</password>"),
        ("db.toml", 'login = { user = "app", password = "%s" }'),
        ("db.toml", 'command = ["db", "--password", "%s"]'),
        ("settings", "password=%s"),
        ("db.py", 'connect(password="%s")'),
        ("db.py", 'PASSWORD: str = "%s"'),
        ("db.py", 'URL = "postgresql://app:%s@db/shop"'),
        ("db.go", 'password := "%s"'),
        ("start.sh", "mysql -uroot -p%s shop"),
        ("start.sh", "export PGPASSWORD=%s"),
    ],
)
@pytest.mark.parametrize("password", [KEY, "swordfish", "hunter2!"])
def test_a_copy_has_a_stand_in_for_each_password(file, text, password):
    """Nothing else changes."""
    assert with_stand_ins(text % password, file) == text % STAND_IN


@pytest.mark.parametrize("name", ["TOKEN", "licence", "api_key"])
def test_a_generated_key_is_masked_wherever_its_file_has_it(name):
    """Its name need not say password."""
    text = f'{name} = "%s"\nsend("AUTH %s")'

    assert with_stand_ins(text % (KEY, KEY), "db.py") == text % (STAND_IN, STAND_IN)


@pytest.mark.parametrize(
    ("file", "text"),
    [
        ("db.py", 'password = os.environ.get("TOY")'),
        ("db.py", "connect(password=given)\nself.password = password2"),
        ("db.py", 'token = "fencing"\nkey = "user:1"\npassword = f"{given}"'),
        ("db.py", "def log_in(password: Secret) -> None:\n    pass\n    return_value = 1"),
        ("db.py", 'columns = ["password", "created_at"]  # the password changes daily'),
        ("db.go", "token := lastReadIDValue"),
        ("compose.yaml", "A_PASSWORD: ${GIVEN}\nB_PASSWORD: postgres\nPASSWORD_FILE: /run/a"),
        ("compose.yaml", "secrets:\n  db_password:\n    file: ./password.txt"),
        ("db.conf", "# password is optional\npassword_encryption = md5\nsecret = {given}"),
    ],
)
def test_code_and_settings_stay_as_they_are(file, text):
    """The copy must still run."""
    assert with_stand_ins(text, file) == text


@pytest.mark.parametrize(
    "options",
    [
        {"password": "swordfish"},
        {"api_token": KEY},
        {"url": f"amqp://app:{KEY}@queue"},
        {"login": {"user": "app", "password": KEY}},
        {"flags": ["--password", KEY]},
    ],
)
def test_stored_options_get_their_password_back_from_a_variable(options):
    """Without it they keep the stand-in."""
    stored = without_passwords(options)

    assert STAND_IN in str(stored)
    assert with_passwords(stored, variables_for(options)) == options
    assert with_passwords(stored, {}) == stored


def test_other_options_are_stored():
    """A plain word is a setting, unless its name says password."""
    options = {"token": "strict", "password": "none", "keys": 3, "sync": "always"}

    assert without_passwords(options) == options


def failed_run(root: Path, files: dict[str, str], closed: str = "", **options) -> RunFolder:
    for name, text in {"db.toml": "", **files}.items():
        (root / "project" / name).parent.mkdir(parents=True, exist_ok=True)
        (root / "project" / name).write_text(text)
    if closed:
        (root / "project" / closed).chmod(0o700)
    (run := RunFolder(root / "run")).path.mkdir()
    scenario = Scenario(workload="set", system=str(root / "project/db.toml"), options=options)
    run.write_scenario(stored_text(scenario))
    run.scenario.chmod(0o644)
    opened = [str(root / "project" / name) for name in files]
    keep_project(scenario, UsedFiles(opened=opened), run, copies=True)
    return run


def files_with_key(run: RunFolder) -> list[Path]:
    return [file for file in run.path.rglob("*") if file.is_file() and KEY in file.read_text()]


def test_server_and_client_get_the_same_stand_in(tmp_path):
    """Only the configuration says that it is a password."""
    run = failed_run(tmp_path, {"etc/db.conf": f"password = {KEY}", "client.py": f'ask("{KEY}")'})

    assert not files_with_key(run)
    assert (run.path / "project/client.py").read_text() == f'ask("{STAND_IN}")'
    assert sorted(read_project(run.path).masked) == ["client.py", "etc/db.conf"]


@pytest.mark.slow
@pytest.mark.parametrize("between", ["\n", " "])
@pytest.mark.parametrize("secret", ['"password": "%s"', '"url": "redis://app:%s@db"'])
def test_a_long_text_gets_a_stand_in_too(tmp_path, secret, between):
    """Generated files may have a single line."""
    rows = f'"city": "Zürich",{between}' * 40_000
    text = f"{{{rows}{secret},{between}{rows}}}"

    run = failed_run(tmp_path, {"seed.json": text % KEY})

    assert not files_with_key(run)
    assert (run.path / "project/seed.json").stat().st_size == len((text % STAND_IN).encode())


@pytest.mark.slow
def test_a_long_text_that_is_full_of_passwords_is_not_copied(tmp_path):
    """To mask them all would take minutes."""
    rows = [f"password = {KEY}{number} # {'.' * 1000}\n" for number in range(1100)]

    run = failed_run(tmp_path, {"users.conf": "".join(rows)})

    assert not files_with_key(run)
    assert read_project(run.path).private == ["users.conf"]


@pytest.mark.parametrize("closed", ["etc/db.conf", "etc"])
def test_a_file_that_others_may_not_read_is_not_copied(tmp_path, closed):
    """The run has its hash."""
    run = failed_run(tmp_path, {"etc/db.conf": "anything"}, closed)

    assert not (run.path / "project/etc/db.conf").exists()
    assert read_project(run.path).private == ["etc/db.conf"]


def test_a_replay_names_the_variable_for_the_password_of_an_option(tmp_path, monkeypatch):
    """With that variable it has the original option."""
    run = failed_run(tmp_path, {}, password=KEY)
    assert not files_with_key(run)
    assert "$REPRISE_SECRET_PASSWORD is missing" in choose_copy(run).doubt

    monkeypatch.setenv("REPRISE_SECRET_PASSWORD", KEY)

    assert not choose_copy(run).left_out
    assert load_scenario(run.read_scenario(), known()).options["password"] == KEY


def test_nobody_else_may_write_to_a_stored_disk(tmp_path):
    """The program may have opened its files."""
    (data := tmp_path / "data").mkdir()
    (program := data / "program").touch()
    data.chmod(0o777)
    program.chmod(0o4777)

    make_portable(tmp_path)

    assert [path.stat().st_mode & 0o7777 for path in (data, program)] == [0o755, 0o755]
