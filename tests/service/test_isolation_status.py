"""`/status` and `kn-lambda env test` report whether the cluster enforces tenant isolation."""

import time
from dataclasses import replace
from unittest.mock import Mock

import pytest

from automation.errors import EventNotAllowed
from automation.events.model import FunctionId
from automation.functions.isolation_status import POLICIES
from components.settings.tenants import TenantSettings
from kn_lambda.commands.smoke_test import NotVerified, SmokeTest
from kn_lambda.errors import Exit
from service.app import create_app
from tests.automation.tables import cases, expect_error
from tests.kn_lambda.cli_helpers import containing
from tests.service.clients import settings_of_app
from tests.service.rest_harness import bearer, client_of
from tests.service.tenant_harness import ACME, TOKEN_FILE

ISOLATED = {"closed_url": "http://127.0.0.1:9"}


@pytest.fixture
def start(make):
    """Starts a control plane whose check of the policies has stored a result."""

    def start(result, **settings):
        world = make()
        world.reconfigure(**ISOLATED | settings)
        cursor = world.turns[POLICIES]
        cursor.advance(replace(cursor.position(), last=result))
        world.write_tokens(*TOKEN_FILE)
        world.app = create_app(world.automation, settings_of_app(api_tokens_file=world.tokens))
        return world

    return start


@pytest.mark.virtual_clock
@cases(
    enforced=("enforced", {}, "enforced", Exit.DONE, "ok    network"),
    ignored=("ignored", {}, "ignored", Exit.FAILED, "fail  network…enableNetworkPolicy…Auto Mode"),
    unknown=("", {}, "unknown", Exit.DONE, "note  network…not known"),
    no_longer_checked=("enforced", {"closed_url": ""}, "unknown", Exit.DONE, "note  network…not known"),
    off=("ignored", {"tenants": TenantSettings(isolation=False)}, "off", Exit.DONE, "ok    logs"),
)
async def test_result_is_reported(result, settings, state, exit_code, text, start, terminal, monkeypatch):
    for phase in ("plan", "deploy", "invoke", "send_event", "read_log"):  # tests/e2e runs these
        monkeypatch.setattr(SmokeTest, phase, lambda _: "passed")
    world = start(result, **settings)

    status = await client_of(world).json("/status")
    code, out, err = await (await terminal(world))("env test")

    assert status["tenant_isolation"] == state
    assert ("IsolationNotEnforced" in str(status["conditions"])) == (state == "ignored")
    assert (code, out + err) == (exit_code, containing(text))
    assert ("network" in out) == (state != "off")


@cases(
    ignored=(
        "ignored",
        {},
        "other",
        "cannot deploy its first function…tenantIsolation to false…network plugin",
    ),
    another_stage=("ignored", {}, "tp1..staging", ""),
    enforced=("enforced", {}, "other", ""),
    unknown=("", {}, "other", ""),
    local_platform=("ignored", {"closed_url": ""}, "other", ""),
    trusted=("ignored", {"tenants": TenantSettings(isolation=False)}, "other", ""),
)
async def test_second_tenant_needs_enforced_policies(result, settings, tenant, error, start):
    world, code = start(result, **settings), {"parser.py": b"def handler(event): pass"}
    world.specify(code=code, language="python")
    world.function = FunctionId(tenant, "p2")

    with expect_error(error, EventNotAllowed):
        assert world.specify(code=code, language="python").fields["build_id"]


async def test_tenant_does_not_learn_that_it_is_not_isolated(start):
    status = await client_of(start("ignored"), bearer(ACME)).json("/status")

    assert status["tenant_isolation"] is None
    assert "Isolation" not in str(status["conditions"])


@pytest.mark.virtual_clock
@cases(first_check=("dev", 25, True), no_check=("dev", 600, False), local_platform=("local", 1, False))
def test_smoke_test_waits_for_the_first_check(environment, seconds, is_verified):
    checked_at = time.monotonic() + seconds

    def read_status(*_):
        return {
            "conditions": [],
            "tenant_isolation": "enforced" if time.monotonic() > checked_at else "unknown",
        }

    service = Mock(get=lambda path: {"environment": environment}, get_as=read_status)
    service.settings.stage = ""

    with expect_error("" if is_verified else "not known", NotVerified):
        assert "enforces" in SmokeTest(service, "acme", "5m", Mock()).check_isolation()
