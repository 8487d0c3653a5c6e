"""Exactly-once execution: the last request of each client and its response, stored as rows.

A request that is committed twice, because its client or a new leader retried it, takes effect only
the first time; the second time it gets the first response. The session row is staged with the
effect, so one batch makes both durable and a replay finds both or neither. Source: Ongaro's thesis
(2014) §6.3.

The number of sessions is limited. The least recently used one, by its position in the raft log, is
dropped first, so all replicas drop the same one. A client without a session is no longer protected:
the limit must exceed the number of clients that may still retry.
"""

from collections.abc import Iterable

import msgspec

from reprise.cluster.reference.machine.kv_requests import STALE, KvRequest, KvResponse
from reprise.cluster.reference.machine.row_keys import SESSION_PREFIX, session_key
from reprise.cluster.reference.machine.rows import StagedRows

_STALE = KvResponse(False, None, STALE)


class Session(msgspec.Struct, frozen=True, array_like=True):
    """A client's last request: its number, its position in the log and its response.

    `stamp` is the position: unique and increasing.
    """

    sequence: int
    stamp: int
    response: KvResponse


_encode = msgspec.msgpack.Encoder().encode
_decode = msgspec.msgpack.Decoder(Session).decode


class Sessions:
    """The sessions of a replica, at most `sessions_max`; `stored` are their rows."""

    def __init__(
        self, rows: StagedRows, stored: Iterable[tuple[bytes, bytes]], sessions_max: int
    ) -> None:
        found = [(_decode(value), key[len(SESSION_PREFIX) :].decode()) for key, value in stored]
        found.sort(key=lambda pair: pair[0].stamp)
        self._rows = rows
        self._sessions_max = sessions_max
        self._by_client = {client: session for session, client in found}
        """Ordered by stamp: `record` moves a client to the end."""

    def answered(self, request: KvRequest) -> KvResponse | None:
        """Return the earlier response to `request`, or None if it is new.

        The response is the error ``stale`` if a later request of the client was executed.
        """
        session = self._by_client.get(request.client)
        if session is None or request.sequence > session.sequence:
            return None
        return session.response if request.sequence == session.sequence else _STALE

    def record(self, request: KvRequest, response: KvResponse, stamp: int) -> None:
        """Stage `response` as the client's last one; drop the oldest session over the limit."""
        by_client = self._by_client
        client = request.client
        session = Session(request.sequence, stamp, response)
        by_client.pop(client, None)
        by_client[client] = session
        self._rows.put(session_key(client), _encode(session))
        if len(by_client) > self._sessions_max:
            oldest = next(iter(by_client))
            del by_client[oldest]
            self._rows.delete(session_key(oldest))
