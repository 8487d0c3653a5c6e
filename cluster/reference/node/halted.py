"""`NodeHalted`: a replica cannot apply an entry, and its process must end."""

import json
from typing import Final

SAME_EVERYWHERE: Final = (
    "FsmWireMalformed",
    "FsmWireSubtagError",
    "FsmWireVersionError",
    "LocalEpochRollback",
    "UnknownEncryptionOpcode",
    "WriterUint16Collision",
)
"""Errors of an entry that halts every replica and has an effect on none."""


class NodeHalted(Exception):
    """A replica halted while applying an entry: the process must exit with code 78.

    `line` is the JSON object for the last line of standard error.
    """

    exit_code = 78

    def __init__(
        self, *, group: int, index: int, opcode: int, error_class: str, message: str
    ) -> None:
        super().__init__(f"group {group} halted at entry {index}: {error_class}: {message}")
        self.group = group
        self.index = index
        self.opcode = opcode
        self.error_class = error_class
        self.message = message

    @property
    def repeats(self) -> bool:
        """Whether another start ends the same way, because the entry and not this node is the
        cause.
        """
        return self.error_class in (*SAME_EVERYWHERE, "KekNotConfigured")

    @property
    def line(self) -> str:
        """Return the JSON object."""
        return json.dumps(
            {
                "event": "apply_halt",
                "group": self.group,
                "index": self.index,
                "opcode": self.opcode,
                "error_class": self.error_class,
                "message": self.message,
            }
        )
