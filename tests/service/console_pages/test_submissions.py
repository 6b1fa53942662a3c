"""Tests the stored results of forms: who can read them, when they end, and what happens without them."""

import time
from types import SimpleNamespace

import pytest

from automation.errors import DependencyUnavailable
from automation.tenants import form_results, stored_data
from service.console_pages import submissions
from tests.service.console_helpers import assert_shows, signed_in
from tests.service.shop_harness import PRICES, set_function_response, shop

CALL = {"function": str(PRICES), "payload": '{"card": "s3cret"}', "submission": "first"}


@pytest.fixture
async def world(tmp_path):
    world = await shop(tmp_path, others=0)
    set_function_response(world, 200, result={"statusCode": 200, "body": "charged"})
    yield world
    await world.close()


@pytest.fixture
async def mia(world):
    return await signed_in(world, "name=Mia rights=deploy")


def fail(*_):
    raise DependencyUnavailable("the bucket is down")


async def test_operators_result_is_encrypted_and_deleted_with_its_tenant(mia, world):
    objects = world.parts.objects
    assert_shows(result := await mia.post("/console/call", data=CALL), "s3cret", "charged")
    assert not [key for key in objects.keys("runs/console/") if b"s3cret" in objects.get(key)]

    for keys in stored_data.find_keys(objects, "sho"):
        assert keys == []
    for keys in stored_data.find_keys(objects, "shop"):
        for key in keys:
            objects.delete(key)

    assert [key.rpartition("/")[2] for key in objects.keys("runs/console/")] == ["index"]
    assert_shows(await mia.get(str(result.url)), "Result unavailable")


async def test_form_works_while_results_cannot_be_stored(mia, world, monkeypatch):
    monkeypatch.setattr(form_results.Submission, "claim", fail)

    assert_shows(await mia.post("/console/call", data=CALL), "charged")


async def test_form_without_a_result_is_not_repeated_and_stops_waiting(mia, world, monkeypatch):
    monkeypatch.setattr(form_results.Submission, "store", fail)
    assert_shows(await mia.post("/console/call", data=CALL), "charged")

    assert_shows(pending := await mia.post("/console/call", data=CALL), "In progress", 'http-equiv="refresh"')
    later = time.time() + submissions.WAIT_SECONDS
    monkeypatch.setattr(submissions, "time", SimpleNamespace(time=lambda: later))
    assert_shows(unknown := await mia.get(str(pending.url)), "It may have taken effect")
    assert ('http-equiv="refresh"' in unknown.text, len(world.functions.called)) == (False, 1)


async def test_reused_slot_does_not_show_another_result(mia, world, monkeypatch):
    monkeypatch.setattr(form_results, "SLOTS", 1)
    first = await mia.post("/console/call", data=CALL)
    assert_shows(await mia.post("/console/call", data=CALL | {"submission": "second"}), "charged")

    assert_shows(await mia.get(str(first.url)), "Result unavailable")
