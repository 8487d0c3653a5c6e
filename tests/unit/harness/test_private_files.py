"""Which of the files that nodes have opened a run does not copy."""

from reprise.commands.campaign.project.private_files import private_among


def test_data_files_with_logins_are_private_and_source_files_are_not(tmp_path):
    """No variable has their secrets, so only their names can tell."""
    private = ["credentials", "client_secret_1.json", "secrets.prod.yml", "service-account.json"]
    others = ["secrets.py", "tokenizer.json", "password_reset.html"]

    found = private_among([tmp_path / name for name in private + others], None)

    assert [file.name for file in found] == private
