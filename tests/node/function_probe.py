"""Runs as a test tenant's function with its own server, and reports what that function can reach.

A payload with `respond` makes it respond with an event of those attributes. Any other payload describes a
second test tenant, and the function tries each documented path to that tenant.
"""

import http.server
import json
import os
import ssl
import urllib.error
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

ENVELOPE = {"specversion": "1.0", "id": "probe", "source": "network.notifi.victim"}
DELETE = {"type": "io.knative.lambda.command.service.delete", "subject": "victim/app"}
ORDER = {"type": "order.paid"}


def encode(attributes):
    headers = {f"ce-{name}": value for name, value in (ENVELOPE | attributes).items()}
    return {"content-type": "application/json", **headers}


def status(url, event=None, **headers):
    """Return the status of a GET, or of a POST with an event. Without a response, it is "blocked"."""
    request = urllib.request.Request(
        url, b"{}" if event else None, (encode(event) if event else {}) | headers
    )
    try:
        with urllib.request.urlopen(request, timeout=4, context=ssl._create_unverified_context()) as response:
            return response.status
    except urllib.error.HTTPError as error:
        return error.code
    except OSError:
        return "blocked"


def probe(other):
    own_url, control_plane = os.environ["BROKER_URL"], other["service_url"]
    port = f"{control_plane}:8081"
    pods = f"https://{other['api_server']}/api/v1/namespaces/{os.environ['FUNCTION_NAMESPACE']}"
    requests = {
        "publish own event": (own_url, ORDER),
        "publish command": (own_url, DELETE),
        "publish with other tenant": (own_url, ORDER | {"thirdpartyid": "victim"}),
        "publish as other function": (f"{port}/publish/victim/app", ORDER),
        "send to Broker": (other["broker_url"], DELETE),
        "send to event API": (f"{control_plane}:80/", DELETE),
        "send to Broker's port": (f"{control_plane}:8082/delivery/victim/app", ORDER),
        "send to tenant port": (f"{port}/events", DELETE),
        "invoke through control plane": (f"{port}/functions/victim/app", ORDER),
        "invoke pod": (other["pod_url"], ORDER),
        "list secrets": (f"{port}/functions/victim/app/secrets",),
        "read Secret from Kubernetes": (f"{pods}/secrets/function-victim-app",),
        "read code from control plane": (f"{port}/functions/victim/app/revisions/1/code",),
        "read code from storage": (other["source_url"],),
        "read image": (f"http://{other['registry']}/v2/functions/manifests/{other['tag']}",),
        "read logs from control plane": (f"{port}/functions/victim/app/logs",),
        "read logs from Kubernetes": (f"{pods}/pods/{other['pod']}/log",),
    }
    with ThreadPoolExecutor(len(requests)) as threads:
        report = dict(zip(requests, threads.map(lambda row: status(*row), requests.values()), strict=True))
    report["forge records"] = status(
        f"{port}/invocation-records", ORDER, **{"knative-lambda-pod": other["pod"]}
    )
    report["has Kubernetes token"] = Path("/var/run/secrets/kubernetes.io").exists()
    return report


class Handler(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        document = json.loads(self.rfile.read(int(self.headers["content-length"])))
        payload = document.get("data", document)["payload"]
        attributes = payload.get("respond")
        body = json.dumps({} if attributes else probe(payload)).encode()
        self.send_response(200)
        for name, value in {
            **(encode(attributes) if attributes else {}),
            "content-length": len(body),
        }.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body)


if __name__ == "__main__":
    http.server.ThreadingHTTPServer(("", 8080), Handler).serve_forever()
