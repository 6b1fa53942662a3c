"""A fake OTLP/HTTP collector that records spans."""

import base64
import contextlib
import gzip
import http.server
import json
import threading

from google.protobuf import json_format
from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import ExportTraceServiceRequest

from tests.support.servers import serve_in_thread
from tests.support.waiting import eventually


class Collector:
    """Listens until closed."""

    def __init__(self):
        self.spans = {}
        self.resources = []
        self.headers = {}
        self._lock = threading.Lock()
        collector = self

        class Handler(http.server.BaseHTTPRequestHandler):
            def do_POST(self):
                body = self.rfile.read(int(self.headers["content-length"]))
                if self.headers.get("content-encoding") == "gzip":
                    body = gzip.decompress(body)
                is_json = self.headers["content-type"] == "application/json"
                read = from_json if is_json else ExportTraceServiceRequest.FromString
                collector.headers = {name.lower(): value for name, value in self.headers.items()}
                collector.record(self.path, read(body))
                self.send_response(200)
                self.send_header("content-length", "0")
                self.end_headers()

            def log_message(self, *_):
                pass

        self._server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        self._serving = contextlib.ExitStack()
        self._serving.enter_context(serve_in_thread(self._server))
        self.endpoint = f"http://127.0.0.1:{self._server.server_port}"

    def record(self, path, request):
        assert path == "/v1/traces"
        with self._lock:
            for group in request.resource_spans:
                self.resources.append(values(group.resource.attributes))
                for scope in group.scope_spans:
                    self.spans.update({span.span_id.hex(): span for span in scope.spans})

    def wait_for(self, count):
        """Wait until there are so many spans."""
        eventually(lambda: len(self.spans), until=lambda arrived: arrived >= count)

    def close(self):
        self._serving.close()

    def tree(self, parent):
        """Return (name, children) of the spans below a span id, in the order of their beginnings."""
        children = sorted(
            (span for span in list(self.spans.values()) if span.parent_span_id.hex() == parent),
            key=lambda span: span.start_time_unix_nano,
        )
        return [(span.name, self.tree(span.span_id.hex())) for span in children]

    def named(self, name):
        (span,) = (span for span in list(self.spans.values()) if span.name == name)
        return span


def from_json(body):
    """Parse OTLP JSON, which is protobuf JSON with hex ids. Unknown fields are rejected."""

    def in_base64(fields):
        ids = {"traceId", "spanId", "parentSpanId"} & fields.keys()
        return fields | {name: base64.b64encode(bytes.fromhex(fields[name])).decode() for name in ids}

    document = json.loads(body, object_hook=in_base64)
    return json_format.ParseDict(document, ExportTraceServiceRequest())


def values(attributes):
    """Return attributes as a dict."""
    return {
        attribute.key: getattr(attribute.value, attribute.value.WhichOneof("value"))
        for attribute in attributes
    }
