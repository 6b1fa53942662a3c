"""Tests the check of the events that functions publish or return."""

import json

from hypothesis import given
from hypothesis import strategies as st

from automation.errors import EventNotAllowed, InvalidEvent
from automation.events.event_rules import RESPONSE_TYPES
from automation.events.function_ids import tenant_of
from automation.events.http_binding import BATCH, STRUCTURED
from automation.events.http_event import parse_http_event
from automation.events.model import FunctionId
from automation.events.types import TYPE_PREFIX, TYPES
from automation.invocations.custom_events import returned_events
from automation.invocations.function_events import check_event
from automation.invocations.start_events import TraceContext
from automation.invocations.subscribers import Subscribers, Subscription
from tests.automation.tables import cases, expect_error

FUNCTION = FunctionId("acme", "orders")
EVENT = {"specversion": "1.0", "id": "1", "source": "shop", "type": "order.paid"}
DELETE, SUCCESS, INVOKE = (
    TYPE_PREFIX + name for name in ("command.service.delete", "response.success", "invoke.async")
)


def binary(body=b"{}", content_type="application/json", **attributes):
    headers = {f"ce-{name}": value for name, value in (EVENT | attributes).items()}
    return {"content-type": content_type, **headers}, body


def structured(**attributes):
    return {"content-type": STRUCTURED}, json.dumps(EVENT | attributes).encode()


def checked(message, *, is_response=False):
    """Return the event as the next receiver reads it."""
    headers, body = check_event(FUNCTION, *message, is_response=is_response)
    return parse_http_event(headers.items(), body)


@cases(binary, structured)
def test_sets_tenant_whatever_the_source_names(encode):
    for attributes in ({}, {"thirdpartyid": "acme"}, {"source": "network.notifi.globex"}):
        assert tenant_of(checked(encode(**attributes)).attributes) == "acme"
    with expect_error('thirdpartyid: "globex" is not the tenant of acme/orders', EventNotAllowed):
        checked(encode(thirdpartyid="globex"))


def test_keeps_data_unchanged():
    numbers = b'{"amount": 12345678901234567.890, "amount": 1e400}'
    document = json.dumps(EVENT).encode()[:-1] + b', "data": ' + numbers + b"} \n"

    assert numbers in checked(({"content-type": STRUCTURED}, document)).body
    assert checked(binary(b"\xff\x00", "image/png")).body == b"\xff\x00"


def test_drops_headers_that_are_not_part_of_the_event():
    headers, body = binary()
    extra = {"location": "http://broker", "authorization": "Bearer x", "traceparent": "00-1"}

    kept, _ = check_event(FUNCTION, headers | extra, body, is_response=True)

    assert kept == headers | {"traceparent": "00-1", "ce-thirdpartyid": "acme"}


@cases(binary, structured)
def test_rejects_every_platform_type_except_responses(encode):
    for event_type in {*TYPES, f"{TYPE_PREFIX}command.of.a.later.release"} - RESPONSE_TYPES:
        with expect_error("belongs to the platform", EventNotAllowed):
            checked(encode(type=event_type))
    for event_type in RESPONSE_TYPES:
        assert checked(encode(type=event_type)).attributes["type"] == event_type


@cases(
    space=(structured(type=f" {DELETE}"), "surrounding spaces"),
    unicode_space=(structured(type=f"\u2003{DELETE}"), "surrounding spaces"),
    line_break=(structured(type=f"a\r\nce-type: {DELETE}"), "control characters"),
    encoded=(binary(type=DELETE.replace(".", "%2E")), "belongs to the platform"),
    encoded_for_a_replay=(binary(type=DELETE.replace(".", "%252E")), "percent signs"),
    encoded_in_json=(structured(type=DELETE.replace(".", "%2E")), "percent signs"),
    quoted=(binary(type=f'"{DELETE}"'), "belongs to the platform"),
    other_case=(structured(Type=DELETE), "with the name type"),
    tenant_in_other_case=(structured(ThirdPartyId="globex"), "with the name thirdpartyid"),
    no_tenant=(structured(thirdpartyid=None), "is not the tenant"),
    repeated=(({"content-type": STRUCTURED}, b'{"type": "a", ' + structured()[1][1:]), "once"),
    older_version=(structured(specversion="0.3"), "allowed: 1.0"),
    nested=(structured(datacontenttype=STRUCTURED, data=EVENT | {"type": DELETE}), "further events"),
    nested_with_space=(structured(datacontenttype=f" {STRUCTURED}"), "a media type"),
    nested_by_attribute=(binary(datacontenttype=STRUCTURED), "further events"),
    nested_behind_headers=(binary(structured(type=DELETE)[1], STRUCTURED), "belongs to the platform"),
    batch=(binary(b"[]", BATCH), "publish each event separately"),
    holds_events=(binary(holdsevents="true"), "holdsevents: this attribute is reserved"),
    dead_letter=(
        structured(type=f"{TYPE_PREFIX}response.error", deadletter="true"),
        "deadletter: this attribute",
    ),
    not_an_object=(({"content-type": STRUCTURED}, b"[]"), "a JSON object in UTF-8"),
    utf_16=(({"content-type": STRUCTURED}, json.dumps(EVENT).encode("utf-16")), "in UTF-8"),
    missing=(({"content-type": "application/json"}, b"{}"), "id, source, specversion, type: missing"),
    large_attributes=(binary(note="x" * 70_000), "move values to the data"),
)
def test_rejects_ambiguous_and_invalid_events(message, reason):
    for is_response in (False, True):
        with expect_error(reason):
            checked(message, is_response=is_response)


def test_response_loses_its_copy_of_a_rejected_event():
    response = binary(type=f"{TYPE_PREFIX}response.error", deadletter="true")

    assert "deadletter" not in checked(response, is_response=True).attributes


def test_response_may_start_only_its_own_durable_run():
    def invocation(tenant, name, **attributes):
        data = {"namespace": tenant, "functionName": name, "payload": 1}
        return binary(json.dumps(data).encode(), type=INVOKE, **attributes)

    assert checked(invocation("acme", "orders"), is_response=True).attributes["type"] == INVOKE
    for other in (invocation("globex", "orders"), invocation("acme", "admin")):
        with expect_error("cannot invoke", EventNotAllowed):
            checked(other, is_response=True)
    with expect_error("belongs to the platform"):
        checked(invocation("acme", "orders"))


@given(st.dictionaries(st.sampled_from([*EVENT, "thirdpartyid", "Type", "x"]), st.text() | st.none()))
def test_accepted_event_is_always_the_tenants_own(attributes):
    try:
        event = checked(structured(**attributes))
    except InvalidEvent:
        return
    assert (tenant_of(event.attributes), event.attributes["type"] in TYPES) == ("acme", False)


@cases({"Type": DELETE}, {"ThirdPartyId": "globex"}, {"datacontenttype": STRUCTURED}, {"holdsevents": "true"})
def test_returned_events_pass_the_same_check(attributes):
    body = json.dumps({"result": {"body": EVENT | attributes}}).encode()
    response = checked(binary(body, type=SUCCESS, holdsevents="true"), is_response=True)

    with expect_error(next(iter(attributes)).replace("datacontenttype", "content type")):
        returned_events(response, TraceContext(correlation_id="c", traceparent=None, tracestate=""))


@cases(
    operator=({"source": "billing"}, True),
    function_with_shared_source=({"source": "billing", "thirdpartyid": "acme"}, False),
    owner_of_shared_source=({"source": "network.notifi.ops", "thirdpartyid": "ops"}, True),
    function_with_owners_source=({"source": "network.notifi.ops", "thirdpartyid": "acme"}, False),
)
def test_isolated_tenant_cannot_use_a_shared_source(attributes, reaches_others):
    other = FunctionId("globex", "audit")
    for is_isolated in (False, True):
        subscribers = Subscribers(["billing", "network.notifi.ops"], isolates_tenants=is_isolated)
        subscribers.replace({other: Subscription('[{"type": "order.paid"}]')})

        assert (subscribers.matching(EVENT | attributes) == [other]) == (reaches_others or not is_isolated)
