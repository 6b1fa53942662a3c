"""Counts and purges the queues of functions through the dead-letter service.

Only the control plane knows which queues belong to a function. It therefore authorizes the user itself, and
sends the request with a session that has no tenant.
"""

import datetime
import json
from collections.abc import Sequence
from typing import Any, Final

from automation.adapters.http.dead_letters import PREFER_TO_WAIT, DeadLetterClient
from automation.adapters.http.failures import describe_response
from automation.dead_letters.stores import DeadLetterQueue
from automation.errors import DependencyUnavailable, StackBusy
from automation.events.model import FunctionId
from automation.functions.missed_work import DeadLetterReport
from automation.status.backlogs import Purged
from components.settings.token_rules import OPERATE, READ
from service.auth.sessions import SCHEME, Sessions
from service.auth.tokens import Holder

_CONNECTIONS: Final = 4


class HttpFunctionQueues:
    """See FunctionQueues. Thread-safe."""

    def __init__(self, url: str, sessions: Sessions) -> None:
        self._client = DeadLetterClient(url, connections=_CONNECTIONS) if url else None
        self._sessions = sessions

    def is_configured(self) -> bool:
        """See FunctionQueues."""
        return bool(self._client and self._create_session())

    def count(self, queue: str) -> int:
        """See FunctionQueues."""
        return int(self._request("GET", f"/queues/{queue}", b"")["events"])

    def count_dead_letters(self) -> DeadLetterReport:
        """See FunctionQueues."""
        counts = self._request("GET", "/dlq/counts", b"")
        return DeadLetterReport(
            counts["functions"],
            counts["above_share"],
            counts["ample_room"],
            counts["lost_outcomes"],
        )

    def purge(self, function: FunctionId, queues: Sequence[str]) -> Purged:
        """See FunctionQueues."""
        body = json.dumps({"function": str(function), "queues": queues}).encode()
        report = self._request("POST", "/queues/purge", body)
        return Purged(report["queued"], report["overflow"], report["complete"])

    def purge_dead_letters(self, function: FunctionId, until: datetime.datetime) -> None:
        """See FunctionQueues."""
        names = {"third_party_id": function.third_party_id, "parser_id": function.parser_id}
        selection = {**names, "until": until.isoformat(), "confirm": True}
        for queue in DeadLetterQueue:
            body = json.dumps({**selection, "place": queue}).encode()
            while self._request("POST", "/api/dlq/purge", body)["purged"]:
                pass

    def purge_outcomes(self, tenant: str, queue: str) -> int:
        """See FunctionQueues."""
        body = json.dumps({"tenant": tenant, "queue": queue}).encode()
        return int(self._request("POST", "/outcomes/purge", body)["purged"])

    def close(self) -> None:
        """Release connections."""
        if self._client:
            self._client.close()

    def _create_session(self) -> str:
        return self._sessions.for_forwarding(OPERATE, Holder(rights=frozenset({READ, OPERATE})))

    def _request(self, method: str, path: str, body: bytes) -> Any:
        assert self._client is not None, "callers check `is_configured`"
        headers = {"authorization": SCHEME + self._create_session(), "content-type": "application/json"}
        if method == "POST":
            headers |= PREFER_TO_WAIT
        response = self._client.forward(method, path, headers, body)
        if response.status != 200:
            error = StackBusy if response.status == 409 else DependencyUnavailable
            raise error(
                f"the dead-letter service returned {describe_response(response.status, response.body)}"
            )
        return json.loads(response.body)
