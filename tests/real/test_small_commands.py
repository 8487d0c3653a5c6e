"""One real run of each command whose other tests stop short of one."""

import re
import signal
import subprocess
import sys
from contextlib import closing
from http.client import HTTPConnection

import docker_lab
import pytest

import reprise
from reprise.commands.cli import main

pytestmark = [pytest.mark.real, pytest.mark.slow]

REPRISE = [sys.executable, "-P", "-m", "reprise.commands.cli"]


def test_serve_lists_a_run_until_ctrl_c(tmp_path):
    """It prints the free port that it has taken."""
    run = reprise.run("set", time_limit_s=0.5, nemesis=["none"], store=tmp_path)
    command = [*REPRISE, "serve", "--port", "0", "--store", tmp_path]

    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as server:
        try:
            [address] = re.findall(r"127\.0\.0\.1:\d+", server.stdout.readline())
            with closing(HTTPConnection(address)) as connection:
                connection.request("GET", "/")
                page = connection.getresponse().read().decode()
        finally:
            server.send_signal(signal.SIGINT)
        server.communicate()

    assert run.folder.name in page
    assert server.returncode == 0


def test_fetch_finds_all_libraries_where_the_tests_run(capsys):
    """How the script installs them is in test_entry_script.py."""
    assert main(["fetch"]) == 0
    assert capsys.readouterr().out == "nothing is left to fetch\n"


def test_image_names_the_image_of_the_containers():
    """It does not build it a second time."""
    tag = docker_lab.image()

    output = subprocess.check_output([*REPRISE, "image"], text=True)

    assert output.startswith(f"{tag} is up to date")
