"""Settings of the identity provider."""

import pytest

from components.settings import identity
from service import tokens
from service.http_settings import IdentitySettings
from service.settings import read
from tests.service.test_settings import LEAST, problems

IDENTITY = {
    "IDENTITY_ISSUER": "https://dex.test/",
    "IDENTITY_AUDIENCE": "console",
    "IDENTITY_RIGHTS": '{"platform-team": "deploy, approve", "*": "read"}',
    "IDENTITY_SIGN_OUT": "/oauth2/sign_out",
}


def test_an_identity_provider_has_issuer_audience_and_rights():
    assert read({**LEAST, **IDENTITY}).http.identity == IdentitySettings(
        issuer="https://dex.test/",
        audience="console",
        rights={"platform-team": frozenset({"deploy", "approve"}), "*": frozenset({"read"})},
        sign_out="/oauth2/sign_out",
    )
    assert set(identity.RIGHTS) == tokens.RIGHTS.keys()


@pytest.mark.parametrize(
    ("changes", "problem"),
    [
        ({"IDENTITY_AUDIENCE": ""}, "set all of them or none"),
        (
            {"IDENTITY_RIGHTS": "admins"},
            'IDENTITY_RIGHTS: "admins" is not allowed; give a JSON object',
        ),
        ({"IDENTITY_RIGHTS": "{}"}, 'IDENTITY_RIGHTS: "{}" is not allowed; give'),
        ({"IDENTITY_RIGHTS": '{"a": "reed"}'}, "'a' has 'reed': give a JSON object such as"),
        ({"IDENTITY_RIGHTS": '{"a": ["read"]}'}, "'a' has ['read']: give"),
    ],
)
def test_mistakes_about_an_identity_provider_are_reported(changes, problem):
    (told,) = problems(**{**IDENTITY, **changes})

    assert problem in told
