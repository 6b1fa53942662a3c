"""Reads `GET /backlogs` of the consumer or of the local Broker."""

import json

import urllib3
from urllib3.exceptions import HTTPError

from automation.adapters.http.failures import describe_connection_error
from automation.errors import DependencyUnavailable
from automation.functions.backlog import Backlog
from automation.functions.waiting_outcomes import WaitingOutcomes
from automation.status.backlogs import READ_TIMEOUT_SECONDS, DeliveryReport


class HttpDeliveryReports:
    """See DeliveryReports. Thread-safe."""

    def __init__(self, broker_url: str) -> None:
        self._url = f"{broker_url.rstrip('/')}/backlogs"
        self._http = urllib3.PoolManager(timeout=urllib3.Timeout(total=READ_TIMEOUT_SECONDS), retries=False)

    def read(self) -> DeliveryReport:
        try:
            response = self._http.request("GET", self._url)
        except HTTPError as error:
            raise DependencyUnavailable(
                f"the Broker did not respond: {describe_connection_error(error)}"
            ) from error
        try:
            document = json.loads(response.data)
            backlogs = {
                each["name"]: Backlog.from_json({"error": None} | each) for each in document["backlogs"]
            }
            return DeliveryReport(
                backlogs=backlogs,
                stalled_seconds=document["stalled_seconds"],
                alarm=document["alarm"],
                lost_outcomes=document.get("lost_outcomes", {}),  # The local Broker has neither.
                outcomes=WaitingOutcomes.from_json(document["outcomes"])
                if "outcomes" in document
                else WaitingOutcomes(),
            )
        except (ValueError, KeyError, TypeError):
            raise DependencyUnavailable(f"the Broker reports no backlogs: status {response.status}") from None

    def close(self) -> None:
        self._http.clear()
