"""The doctor lists the stored tokens that have no valid creator in the stack's configuration."""

import json
from base64 import b64encode

import pytest

from components.settings import token_rules
from doctor import token_creators
from service.auth.token_creators import holder_of_line
from tests.doctor.test_checks import cluster, format_findings, make_object

LINE = "deployer-0123456789 name=dan rights=deploy"
RECORD = {"hash": "", "name": "ci", "issuer": "dan", "rights": ["read"], "tenant": "", "created_by": "dan"}
DOCUMENT = {
    **{key: {**RECORD, "id": key, "created_at": ""} for key in ("old", "new")},
    "creators": {"new": holder_of_line(token_rules.token(LINE)).fingerprint},
}


def check(line, document):
    secret = make_object("own/knative-lambda-api-tokens", ("v1", "Secret"))
    secret["data"] = {"tokens": b64encode(f"# comment\n{line}".encode()).decode()}
    path = "/api/v1/namespaces/own/configmaps/knative-lambda-tokens"
    objects = {path: {"data": {"tokens.json": document}}} if document else {}
    return format_findings(token_creators.check(cluster(**objects), [secret]))


def test_removed_creator():
    old, new = check("", json.dumps(DOCUMENT)).splitlines()

    assert old.startswith("note: the token dan/ci (old) stays valid, but its creator dan is no longer valid")
    assert new.startswith("note: the token dan/ci (new) is not valid with this serviceApiTokens")
    assert new.endswith("kn-lambda token revoke new")


@pytest.mark.parametrize(
    ("document", "expected"),
    [(json.dumps(DOCUMENT), "ok: every created token has a valid creator"), (None, ""), ("{", "missing")],
)
def test_rotated_creator(document, expected):
    assert check(LINE.replace("deployer", "rotated"), document).partition(": the stored")[0] == expected
