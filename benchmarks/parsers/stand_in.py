"""Runs the local platform with one stand-in for all of its functions' pods, which would not fit on a machine.

The stand-in responds at the gateway's address. It uses the Python wrapper's own code for its responses and
invocation records, and logs a line for each event. The platform therefore works as it does with real pods.
"""

import asyncio
import bisect
import contextlib
import datetime
import json
import logging
import time
from collections import deque
from functools import cache, partial
from pathlib import Path
from typing import Any, Final
from unittest.mock import patch

import aiohttp
import uvloop
from aiohttp import web

from benchmarks.frameworks import transfers
from components.manifests import invocation_records
from local.emulator import platform
from local.emulator.addresses import REGISTRY, Addresses
from local.emulator.apiserver.kinds import POD
from local.emulator.apiserver.pod_logs import PodLogs
from local.emulator.images import ImageConfig, ImageStore
from local.emulator.node import node
from local.emulator.node.host import Host
from local.emulator.node.pod_status import ContainerState, pod_status
from local.emulator.objects import Json, key, label, timestamp
from local.emulator.serving.gateway import Gateway
from local.emulator.serving.manifests import REVISION_LABEL, SERVICE_LABEL
from runtimes.python.wrapper import events, replies
from runtimes.python.wrapper.call_failures import Outcome, timed_out
from runtimes.python.wrapper.context import Context, Trace
from runtimes.python.wrapper.http11 import Request
from runtimes.python.wrapper.kept_calls import InvocationRecorder, RecordingSettings
from runtimes.python.wrapper.records import BATCH_SECONDS, RecordSender, _Batch
from runtimes.python.wrapper.settings import Settings

TENANTS: Final = tuple(f"c{number:03}" for number in range(1000))
HANGING: Final = "hanging"
"""The name of functions that respond only with a timeout."""
_REAL_BLOCK_START: Final = b'{"number":'
"""How the body of a real block in binary mode begins."""
_MAX_LOG_LINES: Final = 600
_DURATION_MS: Final = 0.1
_pods: dict[str, "StandInPod"] = {}
"""By the name of their Knative Service."""
_real_blocks: dict[bytes, bytes] = {}
"""One copy of each, because the copies of hanging pods would take several GB."""


class _Recorder(InvocationRecorder):
    def _run(self) -> None:
        """The sender flushes it. Two threads for each pod would spend their time waiting for the GIL."""


class _Sender(RecordSender):
    """Sends the batches from the event loop."""

    def __init__(self, url: str, pod: str) -> None:
        super().__init__(url, pod)
        self.recorder = _Recorder(RecordingSettings(), self)
        self.has_records = asyncio.Event()
        self._task = asyncio.create_task(self._send_batches())

    def _run(self) -> None:
        """See `_send_batches`."""

    async def _send_batches(self) -> None:
        while await self.has_records.wait():
            await asyncio.sleep(BATCH_SECONDS)
            self.has_records.clear()
            self.recorder.flush()
            body, self._batch = self._batch.encode(), _Batch()
            with contextlib.suppress(aiohttp.ClientError, TimeoutError):
                async with _open_session().post(self._url, data=body, headers=self._headers) as response:
                    interval = float(response.headers.get("Knative-Lambda-Interval", 0))
                await asyncio.sleep(interval - BATCH_SECONDS)


@cache
def _open_session() -> aiohttp.ClientSession:
    return aiohttp.ClientSession(connector=aiohttp.TCPConnector(limit=0, keepalive_timeout=60))


class StandInPod:
    """Replaces the node's PodWorker with a pod that is ready at once."""

    grace_seconds = 0.0

    def __init__(self, data: Path, host: Host, pod: Json) -> None:
        namespace, name = key(pod)
        service = label(pod, SERVICE_LABEL)
        self._settings = Settings(
            service,
            namespace,
            label(pod, "third-party-id"),
            label(pod, "parser-id"),
            label(pod, REVISION_LABEL),
        )
        self._sender = _Sender(Addresses.load(data).service + invocation_records.PATH, name)
        self._lines = deque[str](maxlen=_MAX_LOG_LINES)
        # The image is prebuilt, which saves the builds. Only built images get this annotation.
        annotations = invocation_records.annotations(sends_records=True)
        pod = host.store.patch(POD, namespace, name, {"metadata": {"annotations": annotations}})
        running = {"running": {"startedAt": timestamp()}}
        containers = [
            ContainerState(each["name"], each["image"], running, ready=True, started=True)
            for each in pod["spec"]["containers"]
        ]
        status = pod_status(pod, (), containers, "127.0.0.1", {"startTime": timestamp()})
        self.pod = host.store.update_status(POD, namespace, name, status)
        _pods[service] = self

    async def stop(self, grace_seconds: float) -> None:
        """See PodWorker."""

    def release(self) -> None:
        """See PodWorker."""

    async def invoke(self, request: Request) -> web.Response:
        """Respond as the benchmark's parsers do."""
        is_real_block = request.body.startswith(_REAL_BLOCK_START)
        call = events.decode(request.headers, b"" if is_real_block else request.body, new_id=events.new_id)
        correlation_id = call.envelope.extensions.get("correlationid") or call.correlation_id
        context = Context(
            self._settings,
            call.envelope,
            correlation_id=correlation_id or call.envelope.id,
            trace=Trace(),
            metadata=call.metadata,
            cold_start=False,
        )
        if self._settings.parser_id == HANGING:
            await asyncio.sleep(seconds := self._settings.timeout_seconds)
            outcome = Outcome(None, timed_out(seconds), seconds)
        else:
            result = _parse_real_block(request.body) if is_real_block else _handle_block(call.data)
            outcome = Outcome(result, None, _DURATION_MS / 1000)
        self._sender.recorder.add(request, call.data, context, outcome)
        self._sender.add(context, outcome.duration_seconds * 1000, outcome.failure)
        self._sender.has_records.set()
        self._log(context)
        reply = replies.build_reply(
            context,
            outcome,
            memory_used_mb=20,
            debug=False,
            is_application=False,
            knative_revision=self._settings.knative_revision,
        )
        headers = dict(line.split(": ", 1) for line in reply.headers)
        return web.Response(status=reply.status, body=reply.body, headers=headers)

    def read_log(self, since: str) -> str:
        """Return the lines from an RFC 3339 time on, each with its timestamp."""
        lines = list(self._lines)
        return "".join(lines[bisect.bisect_left(lines, since.removesuffix("Z")) :])

    def _log(self, context: Context) -> None:
        now = f"{datetime.datetime.fromtimestamp(time.time(), datetime.UTC):%Y-%m-%dT%H:%M:%S.%f}000Z"
        entry = {
            "timestamp": now,
            "level": "info",
            "message": "the event was handled",
            "logger": "wrapper",
            "service": {"name": context.function_name, "namespace": context.function_namespace},
            "third_party_id": context.third_party_id,
            "parser_id": context.parser_id,
            "correlation_id": context.correlation_id,
            "invocation": {"id": context.invocation_id, "cold_start": False, "duration_ms": _DURATION_MS},
            "cloudevent": {
                "id": context.event.id,
                "type": context.event.type,
                "source": context.event.source,
            },
        }
        self._lines.append(f"{now} {json.dumps(entry, separators=(',', ':'))}\n")


def _handle_block(data: Any) -> str:
    if "receipts" in data:
        return json.dumps(transfers.handler(data))
    return json.dumps({"block": data["block"], "eventEntries": data["logs"][:1] * data.get("entries", 1)})


@cache  # Parsing the same bytes for each of hundreds of pods would take minutes.
def _parse_real_block(body: bytes) -> str:
    return _handle_block(json.loads(body))


async def _respond(gateway: Gateway, request: web.BaseRequest) -> web.Response:
    if not (pod := _pods.get(request.host.partition(".")[0])):
        return web.Response(status=404)
    if request.method != "POST":
        return web.Response()
    headers = {name.lower(): value for name, value in request.headers.items()}
    body = await request.content.read()  # `request.read` has a size limit.
    if body.startswith(_REAL_BLOCK_START):
        body = _real_blocks.setdefault(body, body)
    return await pod.invoke(Request("POST", request.path, headers, body, keep_alive=True))


async def _send_log(logs: PodLogs, request: web.BaseRequest, pod: Json, source: Any) -> web.Response:
    return web.Response(text=_pods[label(pod, SERVICE_LABEL)].read_log(request.query.get("sinceTime", "")))


def name_image(tenant: str) -> str:
    """Return an image that one of TENANTS may deploy."""
    return f"{REGISTRY}/knative-lambda-tenants-local/{tenant}/stand-in:1"


def _register_images(images: ImageStore, cache: Path) -> None:
    for tenant in TENANTS:
        images.register_builtin(name_image(tenant), ImageConfig())


if __name__ == "__main__":
    logging.basicConfig(level=logging.INFO)
    options = platform.parse()
    with (
        patch.object(node, "PodWorker", partial(StandInPod, options.data)),
        patch.object(platform, "register_images", _register_images),
        patch.object(Gateway, "_handle", _respond),
        patch.object(PodLogs, "send", _send_log),
        # Each function has exactly one pod, so the autoscaler would only take CPU time.
        patch.object(platform, "ServingOptions", partial(platform.ServingOptions, tick_seconds=60)),
    ):
        uvloop.run(platform.main(options))
