"""`getPolicyDocument` writes what terraform writes."""

import json

import pytest

from engine.aws.policy_document import policy_document
from engine.provider import ProviderError


def test_document_matches_terraform_output() -> None:
    result = policy_document(
        {
            "statements": [
                {
                    "sid": "read",
                    "actions": ["s3:GetObject", "s3:ListBucket"],
                    "resources": ["arn:aws:s3:::home/&{aws:username}"],
                    "principals": [{"type": "AWS", "identifiers": ["arn:aws:iam::1:root"]}],
                    "conditions": [{"test": "Bool", "variable": "aws:SecureTransport", "values": ["true"]}],
                }
            ]
        }
    )

    assert json.loads(result["json"]) == {
        "Version": "2012-10-17",
        "Statement": [
            {
                "Sid": "read",
                "Effect": "Allow",
                "Action": ["s3:ListBucket", "s3:GetObject"],
                "Resource": "arn:aws:s3:::home/${aws:username}",
                "Principal": {"AWS": "arn:aws:iam::1:root"},
                "Condition": {"Bool": {"aws:SecureTransport": "true"}},
            }
        ],
    }
    assert result["minifiedJson"] == json.dumps(json.loads(result["json"]), separators=(",", ":"))


def test_statements_merge_by_sid() -> None:
    def text(effect: str) -> str:
        return json.dumps({"Statement": [{"Sid": "a", "Effect": effect}]})

    arguments = {"statements": [{"sid": "a", "actions": ["s3:*"], "resources": ["*"]}]}
    overridden = policy_document({**arguments, "overridePolicyDocuments": [text("Deny")]})

    assert json.loads(overridden["json"])["Statement"] == [{"Sid": "a", "Effect": "Deny"}]
    assert json.loads(policy_document({**arguments, "sourcePolicyDocuments": [text("Deny")]})["json"])[
        "Statement"
    ] == [{"Sid": "a", "Effect": "Allow", "Action": "s3:*", "Resource": "*"}]
    with pytest.raises(ProviderError, match="two statements have the Sid 'a'"):
        policy_document({"sourcePolicyDocuments": [text("Allow"), text("Deny")]})
