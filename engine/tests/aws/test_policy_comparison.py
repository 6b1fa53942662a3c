"""Semantic comparison of policies."""

import json
import random
from typing import Any

from hypothesis import given, settings
from hypothesis import strategies as st

from engine.aws import policy_comparison

actions = st.lists(
    st.sampled_from(["s3:GetObject", "s3:PutObject", "s3:ListBucket"]), min_size=1, unique=True
)

statements = st.fixed_dictionaries(
    {"Effect": st.sampled_from(["Allow", "Deny"]), "Action": actions, "Resource": st.just(["*"])},
    optional={
        "Principal": st.sampled_from(["*", {"AWS": ["123456789012"]}, {"Service": ["ec2.amazonaws.com"]}]),
        "Condition": st.just({"Bool": {"aws:SecureTransport": ["false"]}}),
    },
)

policies = st.fixed_dictionaries(
    {"Version": st.just("2012-10-17"), "Statement": st.lists(statements, min_size=1, max_size=3)}
)


def as_iam_returns_it(policy: dict[str, Any], randomness: random.Random) -> dict[str, Any]:
    """The same policy in another form: order, single items without a list, an account by its root's ARN."""
    result = json.loads(json.dumps(policy))
    randomness.shuffle(result["Statement"])
    for statement in result["Statement"]:
        randomness.shuffle(statement["Action"])
        if len(statement["Action"]) == 1:
            statement["Action"] = statement["Action"][0]
        if statement.get("Principal") == {"AWS": ["123456789012"]}:
            statement["Principal"] = {"AWS": "arn:aws:iam::123456789012:root"}
        if statement.get("Principal") == "*":
            statement["Principal"] = {"AWS": "*"}
        if "Condition" in statement:
            statement["Condition"] = {"Bool": {"aws:SecureTransport": False}}
    return result


@settings(deadline=None)
@given(policy=policies, randomness=st.randoms(use_true_random=False))
def test_equivalent_policies_are_equal(policy: dict[str, Any], randomness: random.Random) -> None:
    other = as_iam_returns_it(policy, randomness)

    assert policy_comparison.policy(json.dumps(policy)) == policy_comparison.policy(json.dumps(other))


@settings(deadline=None)
@given(policy=policies)
def test_policies_with_different_actions_differ(policy: dict[str, Any]) -> None:
    other = json.loads(json.dumps(policy))
    other["Statement"][0]["Action"] = ["s3:DeleteObject"]

    assert policy_comparison.policy(json.dumps(policy)) != policy_comparison.policy(json.dumps(other))


def test_lifecycle_comparison_ignores_tag_order() -> None:
    def policy(*prefixes: str, priority: int = 1) -> str:
        selection = {"tagStatus": "tagged", "tagPrefixList": prefixes, "countType": "x", "countNumber": 1}
        return json.dumps({"rules": [{"rulePriority": priority, "selection": selection}]})

    assert policy_comparison.lifecycle_policy(policy("a", "b")) == policy_comparison.lifecycle_policy(
        policy("b", "a")
    )
    assert policy_comparison.lifecycle_policy(policy("a")) != policy_comparison.lifecycle_policy(policy("b"))
    assert policy_comparison.plain('{"maxReceiveCount": "3"}') == policy_comparison.plain(
        '{"maxReceiveCount":3}'
    )
