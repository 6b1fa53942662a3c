"""Finds the Knative Revisions whose pods the API server rejects. No selector can match a condition."""

from typing import Final

from automation.adapters.kubernetes.client import PAGE_SIZE
from automation.events.model import HAS_FUNCTION_LABELS
from automation.functions.pod_status import Json, condition
from kn_common.kubernetes_client.rest import Client, Gone

_WATCH_SECONDS: Final = 1


class RejectedRevisions:
    """Lists all Revisions once, and afterwards reads only their changes. Not thread-safe."""

    def __init__(self, client: Client, path: str) -> None:
        self._client = client
        self._path = path
        self._version = ""
        self._by_name: dict[str, Json] = {}

    def read(self) -> list[Json]:
        """Return the current Revisions. Raises the client's errors."""
        if self._version:
            try:
                self._read_changes()
            except Gone:
                self._version = ""
        if not self._version:
            self._list()
        return list(self._by_name.values())

    def _list(self) -> None:
        self._by_name, query = {}, {"limit": str(PAGE_SIZE)}
        while True:
            page = self._client.list(self._path, labels=HAS_FUNCTION_LABELS, **query)
            self._by_name |= {item["metadata"]["name"]: item for item in filter(_is_rejected, page["items"])}
            if not (token := page["metadata"].get("continue")):
                break
            query["continue"] = token
        self._version = page["metadata"]["resourceVersion"]

    def _read_changes(self) -> None:
        for kind, revision in self._client.watch(
            self._path, self._version, seconds=_WATCH_SECONDS, labels=HAS_FUNCTION_LABELS, bookmarks=True
        ):
            name = revision["metadata"].get("name", "")
            self._by_name.pop(name, None)
            if kind != "DELETED" and _is_rejected(revision):
                self._by_name[name] = revision
            self._version = revision["metadata"]["resourceVersion"]


def _is_rejected(revision: Json) -> bool:
    return condition(revision, "ResourcesAvailable").get("reason") == "FailedCreate"
