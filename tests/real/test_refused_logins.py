"""A system in TOML whose server refuses the login does not wait for its whole start timeout."""

import pytest

from reprise.commands.cli import main

pytestmark = [pytest.mark.real, pytest.mark.slow]

SYSTEM = """
[system]
protocol = "redis"
command = ["redis-server", "--dir", "{data}", "--requirepass", "word"]
login = { password = "other" }
ready_timeout_s = 15
"""
RUN = "run set --nemesis none --world"


@pytest.mark.long("runs", gate=["local"])
@pytest.mark.parametrize(
    "words", [f"{RUN} local", f"{RUN} sim", "explore"], ids=["local", "sim", "explore"]
)
def test_a_wrong_password_in_toml_is_named(tmp_path, monkeypatch, capsys, require, words):
    """The advice is about the login, and not about a longer wait."""
    require("namespaces", "makes the network of the nodes")
    require("fuse", "mounts their disks")
    require("redis", "refuses the login")
    monkeypatch.setattr("reprise.cluster.worlds.system.readiness.LOGIN_S", 0.1)
    monkeypatch.chdir(tmp_path)
    (tmp_path / "db.toml").write_text(SYSTEM)

    assert main([*words.split(), "--system", str(tmp_path / "db.toml")]) in (254, 255)

    said = capsys.readouterr().err
    assert "n1 refuses the login" in said
    assert "WRONGPASS" in said
