"""A pattern for the error messages with which each kind of database refuses a login. So a run can
report a wrong password as a mistake of the setup.
"""

import re
from typing import Final

_WORDS: Final = {
    "redis": "NOAUTH|WRONGPASS|ERR [Ii]nvalid password",
    "postgresql": 'authentication failed|no pg_hba.conf entry|role ".*" does not exist',
    "mysql": "Access denied for user|is not allowed to connect",
    "mongodb": "Authentication failed",
    "etcd": "authentication failed|user name is empty",
    "nats": "Authorization Violation",
    "rabbitmq": "ACCESS_REFUSED|NOT_ALLOWED",
}
LOGIN_REFUSED: Final = re.compile("|".join(_WORDS.values()))
