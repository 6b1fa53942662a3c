"""Generated JSON values and attributes, and checks that each path of an event delivers them unchanged."""

import base64
import json
import random
from decimal import Decimal
from urllib.parse import quote

import urllib3

from tests.support.waiting import eventually

ECHOES = {
    "python": {
        "handler.py": """
import base64

def handler(event, context):
    if context.event.type == "value.failing" and "replaycount" not in context.event.extensions:
        raise ValueError("until it is replayed")
    if context.event.type == "value.described":
        sent = context.event
        return [sent.id, sent.source, sent.subject, sent.extensions["note"]]
    if context.event.type == "value.relayed":
        context.emit("value.emitted", event, id=f"{context.event.id} by python")
    if isinstance(event, bytes):
        return {"statusCode": 200, "body": base64.b64encode(event).decode(), "isBase64Encoded": True}
    return event
"""
    },
    "nodejs": {
        "handler.js": """
exports.handler = async (event, { event: { id, source, subject, type, extensions } }) => {
  if (type === 'value.failing' && !extensions.replaycount) throw new Error('until it is replayed');
  if (type === 'value.described') return [id, source, subject, extensions.note];
  if (type === 'value.relayed') await knLambda.emit('value.emitted', event, { id: `${id} by nodejs` });
  if (!Buffer.isBuffer(event)) return event;
  return { statusCode: 200, body: event.toString('base64'), isBase64Encoded: true };
};
"""
    },
    "go": {
        "handler.go": """package handler

import (
	"context"
	"encoding/json"
	"errors"
)

func Handler(ctx context.Context, event any) (any, error) {
	if count, _ := ctx.Value("replaycount").(string); ctx.Value("type") == "value.failing" && count == "" {
		return nil, errors.New("until it is replayed")
	}
	if ctx.Value("type") == "value.described" {
		return []any{ctx.Value("id"), ctx.Value("source"), ctx.Value("subject"), ctx.Value("note")}, nil
	}
	if ctx.Value("type") == "value.relayed" {
		if event == nil {
			event = json.RawMessage("null") // nil means no data
		}
		emit := ctx.Value("emit").(func(string, any, ...string) error)
		return event, emit("value.emitted", event, "id", ctx.Value("id").(string)+" by go")
	}
	return event, nil
}
"""
    },
}
TYPES = ["value.published", "value.relayed", "value.emitted", "value.failing", "value.described"]
EDGES = [None, b"", b'"{}"', "", "aGk=", 0, False, [], 2**53 + 1, -(2**255), 1.5e-13]
STRUCTURED = "application/cloudevents+json"
ENVELOPE = {"specversion": "1.0", "source": "backend", "thirdpartyid": "acme"}
TEXT_EDGES = ["100%", "a%2Fb", "%25", '"quoted"', '"a\\"b"', " spaces ", "é😀"]


def generate_value(rng, depth=0):
    def text():
        return "".join(rng.choices('a0 %"\\\0\n<é€😀\u2028\ufffd', k=rng.randrange(8)))

    scalars = [
        lambda: rng.choice([-1, 1]) * rng.getrandbits(rng.choice([8, 53, 54, 64, 256])),
        lambda: rng.choice([-1, 1]) * (2**53 + rng.randrange(-2, 3)),
        lambda: rng.uniform(-1, 1) * 10.0 ** rng.randrange(-30, 30),
        lambda: rng.choice([None, True, False, str(rng.getrandbits(80))]),
        text,
    ]
    containers = [
        lambda: [generate_value(rng, depth + 1) for _ in range(rng.randrange(8))],
        # After a key with a backslash, JSON.parse of Node.js 24 can return it for another key.
        lambda: {text().replace("\\", ""): generate_value(rng, depth + 1) for _ in range(rng.randrange(8))},
    ]
    return rng.choice(scalars * (depth > 0) + containers * (depth < 4))()


def exact(value):
    """Return a form in which only equal values compare equal. JSON does not tell 1.0 from 1."""
    if isinstance(value, dict):
        return {key: exact(item) for key, item in value.items()}
    if isinstance(value, list):
        return [exact(item) for item in value]
    return ("number", Decimal(repr(value))) if type(value) in (int, float) else value


def read_results(outcomes):
    return {
        (outcome["function"], outcome["event"]["id"]): exact(
            base64.b64decode(outcome["result"]) if outcome.get("isBase64Encoded") else outcome["result"]
        )
        for outcome in outcomes
        if outcome["succeeded"] and outcome["function"] in ECHOES
    }


def generate_values():
    rng = random.Random(157)
    return [*EDGES, rng.randbytes(300), *(generate_value(rng) for _ in range(10))]


class Sender:
    """Sends events to the functions of ECHOES that are in `names`."""

    def __init__(self, client, url, token, names, list_outcomes):
        self.client, self.url, self.token = client, url, token
        self.names, self.list_outcomes = names, list_outcomes

    def post(self, path, body, headers=()):
        headers = {
            "Authorization": f"Bearer {self.token}",
            "Content-Type": "application/json",
            **dict(headers),
        }
        response = urllib3.request(
            "POST", self.url + path, body=json.dumps(body), headers=headers, timeout=60
        )
        assert response.status < 300, response.data
        return response.json()

    def require_results(self, expected):
        found = eventually(
            lambda: read_results(self.list_outcomes()), until=lambda found: found.keys() >= expected.keys()
        )
        assert {key: found[key] for key in expected} == expected

    def check_invocations(self, values):
        for name in self.names:
            assert exact([self.client.invoke(f"acme/{name}", value) for value in values]) == exact(values), (
                name
            )

    def check_events(self, values):
        expected = {}
        for number, value in enumerate(values):
            for kind in ("published", "relayed", "failing"):
                event_id = f'{kind} {number} 50%25 "é"'
                self.client.publish(f"value.{kind}", value, tenant="acme", id=event_id)
                emitted = [f"{event_id} by {name}" for name in self.names if kind == "relayed"]
                ids = (event_id, *emitted)
                expected |= {(name, each): exact(value) for name in self.names for each in ids}
        replayed = []

        def replay():
            replayed.append(self.post("/api/dlq/replay", {"force": True, "count": 100})["replayed"])
            return sum(replayed) == len(values) * len(self.names)

        eventually(replay)
        self.require_results(expected)

    def check_missing_data(self):
        """In Go's `any`, no data is nil too."""
        missing = {name: None if name == "go" else {} for name in self.names}
        assert {name: self.client.invoke(f"acme/{name}") for name in self.names} == missing
        self.client.publish("value.published", tenant="acme", id="omitted")
        expected = {(name, "omitted"): value for name, value in missing.items()}
        call = {"type": "io.knative.lambda.invoke.async", "subject": "acme/python"}
        events = [
            ({"type": "value.published", "data": None}, None),
            ({**call, "data": {"payload": None}}, None),
            ({**call, "data": None}, None),
            (call, {}),
            ({**call, "data": {"payload": None, "metadata": {"schedule": "nightly"}}}, {}),
        ]
        for number, (members, value) in enumerate(events):
            for agent in ("backend", urllib3.util.SKIP_HEADER):  # The client of 0.7.0 has none.
                event = {**ENVELOPE, **members, "id": (event_id := f"null {number} {agent}")}
                self.post("/events", event, {"Content-Type": STRUCTURED, "User-Agent": agent})
                expected["python", event_id] = value if agent == "backend" else {}
        self.require_results(expected)

    def check_attributes(self):
        rng, expected = random.Random(172), {}
        texts = [*TEXT_EDGES, *("".join(rng.choices('a %25"\\é😀,;', k=6)) for _ in range(6))]
        for number, text in enumerate(texts):
            data = "x" * rng.choice([1, 40_000])  # Large data travels in binary mode.
            for mode in ("structured", "binary"):
                own = {"id": f"{text}{mode}{number}{text}", "source": f"/a%2Fb/{number}"}
                own |= {"subject": text, "note": text}
                event = {**ENVELOPE, **own, "type": "value.described"}
                if mode == "structured":
                    self.post("/events", {**event, "data": data}, {"Content-Type": STRUCTURED})
                else:
                    self.post("/events", data, {f"ce-{name}": quote(event[name]) for name in event})
                expected |= {(name, own["id"]): list(own.values()) for name in self.names}
        self.require_results(expected)

    def check_all(self, values):
        self.check_invocations(values)
        self.check_events(values)
        self.check_missing_data()
        self.check_attributes()
