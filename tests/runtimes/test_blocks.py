"""Tests that a block arrives exactly in each kind of request, and that a damaged request is rejected."""

import json
import random

import pytest

from tests.runtimes.process import EVENT, JSON
from tests.support.blocks import encode_block, generate_block

SYNC = "io.knative.lambda.invoke.sync"
STRUCTURED = {"content-type": "application/cloudevents+json"}
ATTRIBUTES = '"specversion":"1.0","id":"e-1","source":"chain"'
START = {"ce-type": "network.notifi.lambda.parser.start", "ce-invocation": '{"type":"block.mined"}'}
REQUESTS = {
    "subscriber": (EVENT | JSON | START, "@"),
    "direct": (JSON, "@"),
    "invocation": (EVENT | JSON | {"ce-type": SYNC}, '{"invocationId":"i-1","payload":@}'),
    "structured": (STRUCTURED, f'{{{ATTRIBUTES},"data":@,"type":"t"}}'),
    "structured invocation": (STRUCTURED, f'{{{ATTRIBUTES},"type":"{SYNC}","data":{{"payload":@}}}}'),
}
"""The headers and the body, in which @ stands for the data."""
TRICKY = r'{"data":["\\",{"payload":"\"}],\"data\":"}],"a:":-12345678901234567890,"b":[1.5,{},[]]}'
DAMAGE = ["", '"', "\\", ",", ":", "{", "}", "[", "]", "x"]


def post(function, kind, data):
    headers, body = REQUESTS[kind]
    return function.request("POST", "/", body.replace("@", data).encode(), headers)


@pytest.mark.parametrize("kind", REQUESTS)
def test_block_arrives_exactly(common, kind):
    block = generate_block(1, 300_000, amounts="integers")
    assert post(common("plain"), kind, encode_block(block).decode()).result == {"data": block}
    assert post(common("plain"), kind, f" {TRICKY}\n").result == {"data": json.loads(TRICKY)}


@pytest.mark.parametrize(("kind", "name"), [("invocation", "payload"), ("structured", "data")])
def test_last_member_of_a_name_counts(common, kind, name):
    function, escaped = common("plain"), f"\\u{ord(name[0]):04x}{name[1:]}"
    assert post(function, kind, f'[1],"{name}":[2]').result == {"data": [2]}
    assert post(function, kind, f'[1], "{escaped}" : [2]').result == {"data": [2]}
    assert post(function, kind, f'[1,],"{name}":[2]').status == 400


def test_damage_after_a_base64_payload_is_rejected(common):
    assert post(common("plain"), "invocation", '"dGVh" x,"isBase64Encoded":true').status == 400


@pytest.mark.parametrize("kind", REQUESTS)
def test_damaged_request_is_rejected(common, kind):
    source, (headers, template), rejected = random.Random(kind), REQUESTS[kind], 0
    for _ in range(100):
        body = template.replace("@", TRICKY)
        position = source.randrange(len(body) + 1)
        body = body[:position] + source.choice(DAMAGE) + body[position + source.randrange(2) :]
        try:
            json.loads(body)
        except ValueError:
            assert common("plain").request("POST", "/", body.encode(), headers).status == 400, body
            rejected += 1
    assert rejected > 30
