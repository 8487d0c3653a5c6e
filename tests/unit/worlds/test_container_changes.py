"""Which changes of a container keep its node from getting crash states."""

import pytest

from reprise.cluster.worlds.disks.container_changes import ContainerChanges, not_rebuilt
from reprise.cluster.worlds.disks.crash_images.content import Content
from reprise.cluster.worlds.disks.crash_images.losses import CrashImage


def changes(files, removed=()):
    image = CrashImage()
    for number, (path, data) in enumerate(files.items()):
        (content := Content()).write(0, data)
        image.files[path] = number, 0o644, content
    return ContainerChanges(image, [*removed])


@pytest.mark.parametrize(
    ("first", "last", "named"),
    [
        ({"etc/db.conf": b"id=1"}, {"etc/db.conf": b"id=1"}, []),
        ({"etc/db.conf": b"id=1"}, {"etc/db.conf": b"id=2"}, ["/etc/db.conf"]),
        ({}, {"var/db/log": b"\x01\x02"}, ["/var/db/log"]),
        ({"var/db/vote": b"1"}, {}, ["/var/db/vote"]),
        ({"run/db.pid": b"1"}, {"run/db.pid": b"2"}, []),
        ({}, {"var/log/db.log": b"12:00:01 started\n"}, []),
    ],
)
def test_only_later_changes_of_data_and_settings_count(first, last, named):
    """A state has the files of the first start."""
    assert not_rebuilt(changes(first), changes(last)) == named


def test_a_file_that_was_removed_from_the_image_counts():
    """A new container would have it again."""
    removed = changes({}, ["etc/first-start"])

    assert not_rebuilt(removed, removed) == ["/etc/first-start"]
