"""Text for people shows a function's name with its stage. Output for programs keeps the tenant ID."""

from contextvars import copy_context

import pytest

from kn_lambda.terminal.function_labels import add_stage_column, label_functions, remember_tenant
from tests.kn_lambda.cli_helpers import containing, json_response

BUILD = {"build_id": "build-1", "parser_id": "api", "status": "succeeded", "duration": 0, "message": ""}
BUILDS = json_response(builds=[BUILD | {"third_party_id": "shop..pr-7", "requested_at": None}])


def label_in_preview(message):
    remember_tenant("acme..pr-7")
    return label_functions(message)


@pytest.mark.parametrize(
    ("message", "expected"),
    [
        ("acme..pr-7/api is ready", "acme/api (stage pr-7) is ready"),
        ("deleted acme..pr-7/a.b, acme..pr-7/c.", "deleted acme/a.b (stage pr-7), acme/c (stage pr-7)."),
        ("function 'acme..pr-7/api' not found", "function 'acme/api' (stage pr-7) not found"),
    ],
)
def test_message_has_name_and_stage(message, expected):
    assert copy_context().run(label_in_preview, message) == expected


@pytest.mark.parametrize(
    "message",
    [
        "acme/api is ready",
        "fatal: bad revision main..origin/dev",
        "GET /functions/acme..pr-7/api",
        '{"subject": "acme..pr-7/api"}',
        "next: kn-lambda send a.b --subject acme..pr-7/api",
    ],
)
def test_other_text_is_unchanged(message):
    assert copy_context().run(label_in_preview, message) == message


def test_table_has_stage_column_only_if_it_lists_a_stage():
    header, production = ("FUNCTION", "STATE"), [("acme/api", "ready"), ("", "failed")]

    assert add_stage_column(header, production) == (header, production)
    assert add_stage_column(header, [*production, ("acme..qa/api", "ready")]) == (
        ("FUNCTION", "STAGE", "STATE"),
        [("acme/api", "production", "ready"), ("", "", "failed"), ("acme/api", "qa", "ready")],
    )


def test_only_the_table_format_splits_the_tenant_id(cli):
    table = cli("build ls --stage pr-7", BUILDS).out

    assert table.splitlines()[1].split()[:3] == ["build-1", "shop/api", "pr-7"]
    assert cli("build ls --stage pr-7 -o json", BUILDS).out == containing('"third_party_id": "shop..pr-7"')


def test_error_has_name_and_stage(cli):
    errors = cli("build logs api --stage pr-7", json_response(build=None)).err

    assert errors == containing("error: shop/api (stage pr-7) has no builds")
