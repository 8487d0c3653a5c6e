"""Parts whose creation fails, to simulate a defect of the program."""

from typing import Any, NoReturn

from reprise.cluster.reference.machine.components import Components


def broken() -> Components:
    """Return parts whose state machine raises an unexpected exception."""

    def machine(*_: Any) -> NoReturn:
        raise ZeroDivisionError("planted")

    return Components(machine=machine)
