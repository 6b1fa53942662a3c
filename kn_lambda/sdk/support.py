"""The client's methods for a support desk: what has happened to an event, and how to recover it.

IDs come from customers' tickets, so each method can be limited to a function or a tenant.
"""

import json
import math
from collections.abc import Iterator
from datetime import UTC, datetime
from itertools import chain, islice
from typing import Any, Final

from kn_lambda.api.retries import count_failures, retry_failures
from kn_lambda.api.transport import Transport, build_path, function_path
from kn_lambda.sdk.errors import InvalidRequest, InvocationFailed, NotFound, Unavailable, translate_errors
from kn_lambda.sdk.json_values import encode_json, to_plain
from kn_lambda.sdk.names import PRODUCTION, check_id, qualify_name, require_string

MAX_PAGE_SIZE: Final = 100
_QUEUES: Final = ("waiting", "poison")


class SupportMethods:
    """A part of `Client`. An `owner` is `TENANT/NAME`, or a tenant for all of its functions."""

    _transport: Transport

    @translate_errors()
    def get_event(
        self, owner: str, id: str, *, since: datetime | None = None, stage: str = PRODUCTION
    ) -> dict[str, Any]:
        """Return what each function did with the event that was published with an ID."""
        query = _select(owner, stage, event_id=id or "")
        return to_plain(self._transport.get("/event-status", since=_seconds_since(since), **query))

    @translate_errors()
    def get_logs(
        self,
        name: str,
        *,
        tail: int = 100,
        since: datetime | None = None,
        event_id: str | None = None,
        stage: str = PRODUCTION,
    ) -> list[dict[str, Any]]:
        """Return the last lines of a function's log, oldest first, with the `text` that the CLI shows."""
        path, lines = function_path(qualify_name(name, stage), "logs"), list[dict[str, Any]]()
        if event_id is None:
            events = self._transport.stream_events(path, tail=str(tail), since=_seconds_since(since))
            for kind, data, _ in events:
                if kind == "unread":
                    raise Unavailable(json.loads(data)["message"])
                if kind == "message":
                    lines.append(json.loads(data))
        else:
            query = _select(name, stage, event_id=event_id)
            for page in self._read_pages("/logs", since=_seconds_since(since), **query):
                lines[:0] = to_plain(page["lines"])
                if len(lines) >= tail:
                    break
        for line in lines:
            line["raw"], line["text"] = line["text"], line.pop("message", line["text"])
        return lines[max(0, len(lines) - tail) :]

    @translate_errors()
    def list_runs(
        self, name: str, *, text: str | None = None, limit: int = 100, stage: str = PRODUCTION
    ) -> list[dict[str, Any]]:
        """Return an owner's recorded runs, newest first. `text` is searched in their events and errors."""
        size = max(1, min(limit, MAX_PAGE_SIZE))
        pages = self._read_pages("/runs", all="true", limit=size, **_select(name, stage, text=text))
        return to_plain(list(islice(chain.from_iterable(page["runs"] for page in pages), max(0, limit))))

    def get_run(self, id: str, *, tenant: str | None = None) -> dict[str, Any]:
        """Return a run with its event and its result. With `tenant`, it finds only that tenant's runs."""
        owner = tenant if tenant is None else check_id(tenant)
        try:
            with translate_errors():
                run = self._transport.get(build_path("runs", id))
            if owner in (None, run["third_party_id"].partition("..")[0]):
                return to_plain(run)
        except NotFound:
            if owner is None:
                raise
        # A customer must not learn whether another one has this run.
        raise NotFound(f"tenant {owner} has no run {id[:100]!r}", status=404, code="not_found")

    def retry_run(
        self, id: str, *, tenant: str | None = None, from_step: str = "", again: bool = False
    ) -> str:
        """Retry a run, and return the ID of the retry, which is a new one only for a durable run."""
        path = build_path("runs", self.get_run(id, tenant=tenant)["id"], "retry")
        with translate_errors():
            query = {"from": from_step, "again": again and "true"}
            reply = self._transport.request("POST", path, b"", query=query, repeatable=False).json()
            if reply["status"] == "failed":
                error = reply["result"].get("error") or {}
                raise InvocationFailed(error.get("message", reply["message"]), code=error.get("code", ""))
            return str(reply["run_id"])

    @translate_errors()
    def retry_all(self, name: str, *, dry_run: bool = False, stage: str = PRODUCTION) -> dict[str, Any]:
        """Replay a function's dead letters, retry its failed runs that have none, and return a report."""
        report = count_failures(self._transport, function := qualify_name(name, stage))
        if not dry_run:
            *_, report = retry_failures(self._transport, function, report["continue"])
        if report["stopped"]:
            raise Unavailable(f"not all failures were retried: {report['stopped']}")
        return to_plain(report)

    @translate_errors()
    def list_dead_letters(
        self, owner: str, *, event_id: str | None = None, limit: int = 100, stage: str = PRODUCTION
    ) -> list[dict[str, Any]]:
        """Return dead letters, oldest first, followed by those in the poison queue."""
        query, letters = _select(owner, stage, event_id=event_id), list[dict[str, Any]]()
        for place in _QUEUES:
            after = ""
            while after is not None and len(letters) < limit:
                count = min(limit - len(letters), 1000)
                page = self._transport.get("/api/dlq/letters", place=place, count=count, after=after, **query)
                if not page["complete"]:
                    raise Unavailable("the dead-letter queue could not be read in time; retry later")
                letters, after = [*letters, *page["letters"]], page["next"]
        return to_plain(letters)

    @translate_errors()
    def replay_dead_letter(self, owner: str, id: str, *, stage: str = PRODUCTION) -> None:
        """Send the event of a dead letter to its function again."""
        # The count includes further copies of the event, which are removed with it.
        selection = _select(owner, stage) | {"ids": [require_string(id)], "count": MAX_PAGE_SIZE}
        for place in _QUEUES:
            body, headers = encode_json(selection | {"place": place}), {"Content-Type": "application/json"}
            report = self._transport.request(
                "POST", "/api/dlq/replay", body, headers=headers, repeatable=False
            ).json()
            if report["replayed"]:
                return
            if report["failures"]:
                raise InvalidRequest(report["failures"][0]["error"])
            if report["stopped"] or not report["complete"]:
                raise Unavailable(report["stopped"] or "the dead-letter queue could not be read in time")
        raise NotFound(f"{owner} has no dead letter {id[:100]!r}", status=404, code="not_found")

    @translate_errors()
    def pause(self, name: str, *, stage: str = PRODUCTION) -> None:
        """Stop running a function. Its events are held until `resume`."""
        self._transport.request("PUT", function_path(qualify_name(name, stage), "pause"), b"")

    @translate_errors()
    def resume(self, name: str, *, stage: str = PRODUCTION) -> None:
        """Run a paused function again."""
        self._transport.request("DELETE", function_path(qualify_name(name, stage), "pause"))

    @translate_errors()
    def purge_backlog(self, name: str, *, stage: str = PRODUCTION) -> int:
        """Delete the events that wait for a function, and return their number."""
        path, count = function_path(qualify_name(name, stage), "backlog"), 0
        while True:
            report = self._transport.request("DELETE", path).json()
            count += int(report["purged"])
            if report["complete"]:
                return count
            if not report["purged"]:
                raise Unavailable("the dead-letter queue could not be read in time; retry later")

    def _read_pages(self, path: str, **query: object) -> Iterator[dict[str, Any]]:
        while True:
            yield (page := self._transport.get(path, **query))
            if not page["continue"]:
                return
            query["continue"] = page["continue"]


def _select(owner: str, stage: str, **filters: str | None) -> dict[str, Any]:
    """Return the parameters that select an owner's data. An empty filter would select all of it."""
    if empty := [name for name, value in filters.items() if value == ""]:
        raise InvalidRequest(f"{empty[0]} is empty; pass at least one character")
    if "/" in require_string(owner):
        tenant_id, function = qualify_name(owner, stage).split("/")
        return {"third_party_id": tenant_id, "parser_id": function, **filters}
    return {"third_party_id": check_id(owner), "stage": check_id(stage), **filters}


def _seconds_since(since: datetime | None) -> int | None:
    if since is None:
        return None
    return max(1, math.ceil((datetime.now(UTC) - since.astimezone(UTC)).total_seconds()))
