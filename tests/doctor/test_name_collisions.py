"""Tests the doctor's list of names that an earlier release has let collide."""

from automation.events.model import FunctionId
from components import naming
from components.manifests.containers import from_secret
from components.manifests.metadata import function_labels
from doctor import name_collisions
from tests.automation.colliding_ids import LEDGER, NAME, OTHER_NAME, OTHER_TENANT, SQUATTER, TENANT
from tests.doctor.test_checks import cluster, format_findings, make_object
from tests.doctor.test_tenant_isolation import control_plane
from tests.kn_lambda.cli_helpers import Like


def service_of(function):
    ids = function.third_party_id, function.parser_id
    env = [from_secret("KEY", naming.function_secret(*ids), "KEY")]
    spec = {"template": {"spec": {"containers": [{"env": env}]}}}
    return make_object(f"own/{function.name}", spec=spec, labels=function_labels(*ids, "function"))


def check(*functions):
    target = cluster(services=[service_of(function) for function in functions])
    return format_findings(name_collisions.check(target, [control_plane()]))


def test_reports_a_function_with_the_name_of_a_revision():
    assert check(LEDGER, SQUATTER) == Like(f"note: {SQUATTER} has the name … for an object of {LEDGER} → …")
    assert check(LEDGER, SQUATTER.renamed()) == check(SQUATTER) == ""


def test_reports_tenants_with_the_same_secret_prefix():
    findings = check(FunctionId(TENANT, "a"), FunctionId(TENANT, "b"), FunctionId(OTHER_TENANT, "c"))

    assert findings == Like(f"note: the tenants {OTHER_TENANT} and {TENANT} have the same Secret prefix …")


def test_reports_functions_with_the_same_secret():
    findings = check(FunctionId("acme", NAME), FunctionId("acme", OTHER_NAME))

    assert findings == Like(f"note: acme/{NAME} and acme/{OTHER_NAME} share the Secret function-acme-…")
