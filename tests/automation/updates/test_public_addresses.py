"""Tests for the certificate status and host length of public addresses."""

import datetime
import re
from dataclasses import replace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from automation.errors import DependencyUnavailable
from automation.events.configuration import Configuration, Public
from automation.events.model import FunctionId
from automation.function_stacks.function_list import Query
from automation.functions.address_status import check_host_length, find_problem
from automation.functions.state import FunctionState
from automation.functions.status import deployment_outcome, status_of
from components import naming
from components.settings.functions import FunctionSettings
from tests.automation.factories import NOW, build, with_spec
from tests.automation.tables import cases
from tests.support.public_addresses import (
    SELF_CHECK,
    certificate,
    certificate_request,
    challenge,
    domain_mapping,
)

PUBLIC = Configuration(http=True, public=Public())
LONG_DOMAIN = "functions.staging.example.com"
LONG = FunctionId("northwind", "stripe-payment-webhooks-eu")
LONG_HOST = f"northwind-stripe-payment-webhooks-eu.{LONG_DOMAIN}"


def problem_of(mapping, **objects):
    return find_problem(mapping, lambda api_version, kind: objects.get(kind, ()), NOW)


@cases(
    ("issued", None),
    ("no-tls", None),
    ("downgraded", (True, "")),
    ("redirected", (True, "Certificate is not ready.")),
    ("claimed", (False, "The domain name is already in use")),
    ("new", (False, "")),
)
def test_address_readiness_requires_certificate(state, expected):
    problem = problem_of(domain_mapping(state, NOW))
    assert (problem and (problem.waits_for_certificate, problem.message)) == expected


@cases(
    ([challenge()], [certificate_request("order is pending")], certificate(), SELF_CHECK),
    ([challenge("other.example.com")], [certificate_request("no issuer")], certificate(), "no issuer"),
    ([challenge(state="valid")], [], certificate("429 rate\nlimited"), "429 rate limited"),
    ([challenge(reason="")], [], certificate(), "Issuing certificate as Secret does not exist"),
    ([], [certificate_request("no", "other.example.com")], certificate("no", "other.example.com"), ""),
)
def test_reports_most_specific_certificate_reason(challenges, requests, issued, expected):
    objects = {"Challenge": challenges, "CertificateRequest": requests, "Certificate": [issued]}
    assert problem_of(domain_mapping("downgraded", NOW), **objects).message == expected


def test_long_host_fails_immediately():
    problem = problem_of(domain_mapping("downgraded", NOW, LONG_HOST))
    assert problem.overdue
    assert re.search("66 characters.*functionLongHosts", problem.message)


class Addresses:
    """Replaces the reads of addresses in a world's cluster, and records them."""

    def __init__(self, world):
        self.mappings, self.requests, self.forbidden = {}, [], set()
        world.services.list_domain_mappings = self.list_domain_mappings
        world.services.list_objects = self.list_objects

    def list_domain_mappings(self, functions):
        self._record("DomainMapping")
        return [self.mappings[function] for function in functions if function in self.mappings]

    def list_objects(self, api_version, kind):
        self._record(kind)
        return [challenge()] if kind == "Challenge" else []

    def _record(self, kind):
        self.requests.append(kind)
        if kind in self.forbidden:
            raise DependencyUnavailable("forbidden")


@pytest.fixture
def world(make_world):
    world = make_world(functions=FunctionSettings(domain="fn.example.com", public_instances="1000"))
    world.addresses = Addresses(world)
    return world


def publish(world, state, function=None):
    function = function or world.function
    world.specify(image="registry.test/other:1", configuration=PUBLIC, function=function)
    world.ready(function=function)
    host = f"{function.third_party_id}-{function.parser_id}.fn.example.com"
    world.addresses.mappings[function] = domain_mapping(state, NOW, host, vars(function).values())


async def list_statuses(world):
    page = await world.automation.live_status.page(Query(limit=100))
    return {one["parser_id"]: one["status"] for one in page.functions}


@cases((1, "ready", "waits", "describe tp1/p1 --watch"), (11, "failing", "failed", "env doctor"))
async def test_missing_certificate_does_not_fail_rollout(minutes, state, level, command, world):
    publish(world, "downgraded")
    world.clock.now = NOW + datetime.timedelta(minutes=minutes)
    listed, described = (await list_statuses(world))["p1"], world.describe()

    assert listed == status_of(described).as_json()
    (pending,) = listed["conditions"]
    assert (listed["state"], pending["level"], pending["remedies"][0]["command"]) == (state, level, command)
    assert pending["line"] == f"the public address is waiting for its certificate: {SELF_CHECK}"
    assert (described["phase"], deployment_outcome(described, 1)) == ("ready", None)


async def test_condition_clears_when_certificate_is_issued(world):
    publish(world, "downgraded")
    assert world.describe()["address_problem"]
    world.addresses.mappings[world.function] = domain_mapping("issued", NOW)
    assert world.describe()["address_problem"] is None
    assert (await list_statuses(world))["p1"]["conditions"] == []


async def test_list_reads_each_kind_once(world):
    for number in range(1, 7):
        publish(world, "downgraded" if number % 2 else "issued", FunctionId("tp1", f"p{number}"))
    world.addresses.requests.clear()
    statuses = await list_statuses(world)
    assert [name for name, status in statuses.items() if status["conditions"]] == ["p1", "p3", "p5"]
    assert world.addresses.requests == ["DomainMapping", "Challenge", "CertificateRequest", "Certificate"]


async def test_private_functions_cost_no_request(world):
    world.specify(image="registry.test/other:1")
    world.ready()
    await list_statuses(world)
    assert ("address_problem" in world.describe(), world.addresses.requests) == (False, [])


async def test_tolerates_unreadable_objects(world):
    publish(world, "downgraded")
    world.addresses.forbidden = {"Challenge"}
    (pending,) = (await list_statuses(world))["p1"]["conditions"]
    assert pending["line"] == "the public address is waiting for its certificate"
    world.addresses.forbidden = {"DomainMapping"}
    assert "address_problem" not in world.describe()
    assert list(await list_statuses(world)) == ["p1"]


@cases(
    (LONG, LONG_DOMAIN, "", "66 characters.*set functionLongHosts to shorten"),
    (LONG, LONG_DOMAIN, "shorten", ""),
    (LONG, LONG_DOMAIN, "keep", ""),
    (LONG, LONG_DOMAIN[3:], "", ""),
    (LONG, LONG_DOMAIN[2:], "", "64 characters"),
    (FunctionId("t" * 16, "p" * 26), "localhost", "", ""),
    (LONG, f"{'a' * 47}.com", "shorten", "set a shorter functionDomain"),
)
def test_new_host_must_fit_certificate(function, domain, long_hosts, error):
    state = FunctionState(function=function, build=with_spec(build(), configuration=PUBLIC))
    errors = check_host_length(state, FunctionSettings(domain=domain, long_hosts=long_hosts))
    assert [bool(re.search(error, one)) for one in errors] == [True] * bool(error)


def test_existing_long_host_changes_only_on_request(make_world):
    functions = FunctionSettings(domain=LONG_DOMAIN, long_hosts="keep")
    world = make_world(functions=functions)
    world.function = LONG

    def deploy(tag, long_hosts):
        world.reconfigure(functions=replace(functions, long_hosts=long_hosts))
        world.specify(image=f"registry.test/other:{tag}", configuration=PUBLIC)
        world.ready()
        assert check_host_length(world.recorded, world.settings.functions) == []
        host = world.cluster.the("DomainMapping")["metadata"]["name"]
        assert world.describe()["public_url"] == f"https://{host}"
        return host

    assert deploy(1, "keep") == deploy(2, "") == LONG_HOST
    assert deploy(3, "shorten") == f"northwind-stripe-pa--ir6udtd4fede.{LONG_DOMAIN}"


IDS = st.from_regex(r"[a-z0-9]([a-z0-9-]{0,40}[a-z0-9])?", fullmatch=True)


@given(IDS, IDS, st.integers(1, 46))
def test_shortened_host_fits_and_cannot_collide(tenant, function, length):
    name, domain = naming.function_name(tenant, function), f"{'d' * length}.com"
    host, plain = naming.public_host(name, domain, shorten=True), naming.public_host(name, domain)
    label = host.removesuffix(f".{domain}")
    assert len(host) <= 63
    assert naming.is_label_value(label)
    assert label[2:4] != "--"
    assert (host == plain) == (len(plain) <= 63)
    # Every label that is not shortened has a hyphen, and never two in a row.
    assert (host == plain) == ("-" in label and "--" not in label)
