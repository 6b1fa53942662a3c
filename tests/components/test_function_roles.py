"""What an environment and a FunctionComponent declare for the IAM roles of functions."""

import json
import re
from dataclasses import replace

import pulumi

from components import naming
from components.function import FunctionComponent
from components.manifests import function, iam
from components.manifests.containers import plain_values
from tests.components.examples import FUNCTION, ROLE
from tests.components.pulumi_mocks import ROOT, declare, environment, environment_with


def test_key_configures_the_control_plane_and_admission():
    for declared, has_roles in ((environment(), False), (environment_with("functionRoles"), True)):
        assert ("FUNCTION_ROLES" in plain_values(declared.pod("service")["containers"][0])) == has_roles
        assert (iam.AUDIENCE in str(declared["admission-functions-policy"])) == has_roles


def test_role_of_a_component_can_be_an_output():
    declared = declare(
        lambda: FunctionComponent("f", replace(FUNCTION, role_arn=pulumi.Output.from_input(ROLE)))
    )
    assert declared["f-identity"]["metadata"]["annotations"][iam.ROLE_ANNOTATION] == ROLE
    assert declared["f-service"]["spec"]["template"]["metadata"]["annotations"][function.ROLE] == ROLE


def test_documented_trust_policy_names_one_exact_account():
    page = (ROOT / "docs/operations/function-roles.md").read_text()
    policy = json.loads(re.search("```json(.*?)```", page, re.DOTALL)[1])
    provider = policy["Statement"][0]["Principal"]["Federated"]
    assert policy == iam.trust(provider, naming.namespace("prd"), naming.function_name("acme", "orders"))
