"""How many public compose files get the right plan with at most three added lines.

    python -m benchmarks.public_compose FOLDER

FOLDER has OWNER/REPOSITORY/docker-compose.yml for each table of public_compose.toml. The installed
Compose reads them. Nothing is pulled, built or run: stand-ins answer for `docker image inspect`,
and variables without a default get made-up values.
"""

from __future__ import annotations

import re
import sys
import tempfile
import tomllib
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any
from unittest.mock import patch

import yaml

from reprise.cluster.systems.compose import loading
from reprise.cluster.systems.compose.composed import composed
from reprise.cluster.systems.compose.deployment import Container
from reprise.cluster.systems.compose.keys import Keys
from reprise.cluster.systems.compose.logins import login_of
from reprise.cluster.systems.compose.programs import likely_database, likely_protocol

LINES_MAX = 3
OFFICIAL = {
    "postgres": ("postgres", 5432),
    "mysql": ("mysqld", 3306),
    "mariadb": ("mariadbd", 3306),
    "mongo": ("mongod", 27017),
    "redis": ("redis-server", 6379),
    "rabbitmq": ("rabbitmq-server", 5672),
    "zookeeper": ("zkServer.sh", 2181),
}
"""The program and the port of official images. All others tell nothing."""
ACCOUNTS = (
    ("POSTGRES_USER", "POSTGRES_PASSWORD"),
    ("MONGO_INITDB_ROOT_USERNAME", "MONGO_INITDB_ROOT_PASSWORD"),
    ("MYSQL_USER", "MYSQL_PASSWORD"),
    ("MARIADB_USER", "MARIADB_PASSWORD"),
    ("root", "MYSQL_ROOT_PASSWORD"),
    ("root", "MARIADB_ROOT_PASSWORD"),
)


def stand_ins(project: Keys) -> dict[str, Keys]:
    """Return an image for each service. One that is built has a health check."""
    images: dict[str, Keys] = {}
    for name, service in project["services"].items():
        image = str(service.get("build") or service["image"])
        config: dict[str, Any] = {"Entrypoint": ["docker-entrypoint.sh"], "Cmd": ["serve"]}
        if "build" in service:
            config["Healthcheck"] = {"Test": ["CMD", "true"]}
        elif known := OFFICIAL.get(image.partition(":")[0]):
            config |= {"Cmd": [known[0]], "ExposedPorts": {f"{known[1]}/tcp": {}}}
        images[name] = {"Id": image, "Config": config}
    return images


def surround(text: str, folder: Path) -> None:
    """Make the folders and files of variables without which Compose refuses a file."""
    for service in yaml.safe_load(text)["services"].values():
        build = service.get("build", ".")
        (folder / (build if isinstance(build, str) else build["context"])).mkdir(exist_ok=True)
        files = service.get("env_file", [])
        for name in [files] if isinstance(files, str) else files:
            (folder / name).touch()
    names = re.findall(r"(?<!\$)\$\{(\w+)\}", text)
    (folder / ".env").write_text("".join(f"{name}=my_{name.lower()}\n" for name in names))


def with_lines(text: str, settings: Mapping[str, str]) -> str:
    """Return a compose file with one more line for each service in `settings`."""
    for service, keys in settings.items():
        text = text.replace(f"\n  {service}:\n", f"\n  {service}:\n    x-reprise: {{{keys}}}\n", 1)
    return text


def has_right_login(container: Container, protocol: str) -> bool:
    """Return whether the login is one of the accounts that its variables create, if any."""
    given = container.environment
    accounts = [(given.get(user, user), given[word]) for user, word in ACCOUNTS if word in given]
    login = login_of(container, protocol)
    usual_user = "postgres" if protocol == "postgresql" else "root"
    return not accounts or (login.get("user", usual_user), login.get("password")) in accounts


def mistakes(text: str, plan: Keys, file: Path) -> Iterator[str]:
    """Yield how the plan of a file differs from the right one. Raises ValueError if refused."""
    stores = plan["stores"]
    lines = dict.fromkeys(plan.get("left_out", ()), "leave_out: true")
    file.write_text(with_lines(text, lines))
    containers = loading.load_deployment(file).containers
    hinted = likely_database(containers)
    if not hinted or likely_protocol(containers[hinted]) != stores.get(hinted):
        yield f"the hint names {hinted or 'no database'}"
    lines |= {service: f"protocol: {protocol}" for service, protocol in stores.items()}
    if len(lines) > LINES_MAX:
        yield f"it needs {len(lines)} lines"
    file.write_text(with_lines(text, lines))
    system: Any = composed(loading.load_deployment(file), file)
    containers = system.deployment.containers
    services = yaml.safe_load(text)["services"]
    found = {
        "stores": sorted(map(list, system.node_stores.values())),
        "replicas": [sorted(nodes) for nodes in system.node_groups.values() if len(nodes) > 1],
        "jobs": [node for node, container in containers.items() if container.is_job],
        "left_out": sorted(services.keys() - containers.keys()),
    }
    right = {**plan, "stores": [[service] for service in sorted(stores)]}
    yield from (f"{key}: {value}" for key, value in found.items() if value != right.get(key, []))
    for service, protocol in stores.items():
        if not has_right_login(containers[service], protocol):
            yield f"the login of {service} is wrong"


def main(folder: Path) -> None:
    """Print a line for each file, and the score."""
    plans = tomllib.loads(Path(__file__).with_suffix(".toml").read_text())
    right = 0
    for name, plan in plans.items():
        text = (folder / name / "docker-compose.yml").read_text()
        found: list[str] = []
        with tempfile.TemporaryDirectory() as place, patch.object(loading, "images_of", stand_ins):
            surround(text, Path(place))
            try:
                found.extend(mistakes(text, plan, Path(place, "docker-compose.yml")))
            except ValueError as error:
                found.append(f"refused: {error}")
        right += not found
        print(f"{name}: {'; '.join(found) or 'right'}")
    print(f"{right} of {len(plans)} right")


if __name__ == "__main__":
    main(Path(sys.argv[1]))
