"""A stand-in API server for `benchmarks.pods`. It serves function pods, a quiet watch, and their logs."""

import asyncio
import datetime
import ipaddress
import socket
from collections import Counter
from multiprocessing.connection import Connection
from typing import Any, Final

from aiohttp import web

from components.manifests import function

LINES_PER_READ: Final = 20
"""Two invocations per second, for the ten seconds between two polls."""
_PODS_PER_FUNCTION: Final = 2
_TIME: Final = "%Y-%m-%dT%H:%M:%S.%fZ"


def address(number: int) -> str:
    """Return the IP address of a pod."""
    return str(ipaddress.ip_address("10.244.0.2") + number)


def _managed_fields(value: Any) -> dict[str, Any]:
    if isinstance(value, list):
        named = (item for item in value if isinstance(item, dict) and "name" in item)
        return {f'k:{{"name":"{item["name"]}"}}': _managed_fields(item) for item in named}
    items = value.items() if isinstance(value, dict) else ()
    return {f"f:{key}": {".": {}, **_managed_fields(item)} for key, item in items}


def _make_pod(number: int, started: str) -> dict[str, Any]:
    name = f"f{number // _PODS_PER_FUNCTION}"
    args = function.FunctionArgs(
        function_name=f"lambda-bench-{name}",
        namespace="bench",
        third_party_id="bench",
        parser_id=name,
        image=f"registry.test/functions@sha256:{'0' * 64}",
        broker="",
        broker_url="",
        sends_records=True,
    )
    pod: dict[str, Any] = function.knative_service(args)["spec"]["template"]
    containers = pod["spec"]["containers"]
    variables = [{"name": f"SERVING_SETTING_{index}", "value": "some value"} for index in range(35)]
    containers.append({**containers[0], "name": "queue-proxy", "env": variables})
    running = {
        "restartCount": 0,
        "ready": True,
        "image": args.image,
        "state": {"running": {"startedAt": started}},
    }
    pod["status"] = {
        "phase": "Running",
        "podIP": address(number),
        "containerStatuses": [{"name": container["name"], **running} for container in containers],
        "conditions": [
            {"type": f"T{index}", "status": "True", "lastTransitionTime": started} for index in range(5)
        ],
    }
    pod["metadata"]["labels"]["serving.knative.dev/service"] = args.function_name
    fields = [{"fieldsV1": _managed_fields(pod)}]
    pod["metadata"] |= {"name": f"pod-{number}", "creationTimestamp": started, "managedFields": fields}
    return pod


def serve(count: int, line: str, parent: Connection) -> None:
    """Send the server's URL to the parent process, and serve until this process is killed."""
    started = datetime.datetime.now(datetime.UTC)
    pods = [_make_pod(number, f"{started:{_TIME}}") for number in range(count)]
    reads = Counter[str]()

    async def list_or_watch(request: web.Request) -> web.Response:
        if "watch" in request.query:
            await asyncio.sleep(int(request.query["timeoutSeconds"]))
            return web.Response()
        first = int(request.query.get("continue", 0))
        end = first + int(request.query["limit"])
        metadata = {"resourceVersion": "1", "continue": str(end) if end < count else ""}
        return web.json_response({"metadata": metadata, "items": pods[first:end]})

    async def read_log(request: web.Request) -> web.Response:
        """Return new lines, after the last line of the previous read."""
        first = reads[request.path] * LINES_PER_READ
        reads[request.path] += 1
        times = (
            started + datetime.timedelta(milliseconds=first + index) for index in range(LINES_PER_READ + 1)
        )
        return web.Response(text="".join(f"{time:{_TIME}} {line}\n" for time in times))

    app = web.Application()
    app.router.add_get("/api/v1/namespaces/{namespace}/pods", list_or_watch)
    app.router.add_get("/api/v1/namespaces/{namespace}/pods/{name}/log", read_log)
    listener = socket.create_server(("127.0.0.1", 0))
    parent.send(f"http://127.0.0.1:{listener.getsockname()[1]}")
    web.run_app(app, sock=listener, print=None, access_log=None)
