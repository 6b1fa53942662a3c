"""Tests when `env test` stops before it changes anything. tests/e2e has its phases."""

from kn_lambda.errors import Exit
from tests.automation.tables import cases
from tests.kn_lambda.cli_helpers import Like, containing, json_response


@cases(("--timeout soon", "invalid duration 'soon'"), ("--tenant 'no spaces'", "'no spaces'"))
def test_rejects_invalid_flags_without_request(flags, message, cli, server):
    assert (cli(f"env test {flags}"), server.seen) == ((Exit.USAGE_ERROR, "", containing(message)), [])


def test_names_missing_permission(cli):
    assert cli("env test", json_response(name="ada", rights=["read"])) == (
        Exit.UNREACHABLE,
        Like("fail  connect … s\n"),
        containing("phase connect: the token is missing permissions: deploy"),
    )


def test_hint_keeps_selected_server(cli, nobody):
    status, _, err = cli(f"env test --server {nobody}")

    assert (status, err) == (
        Exit.UNREACHABLE,
        containing(f"phase connect: …kn-lambda doctor --server {nobody}"),
    )


def test_stops_before_deployment_that_needs_approval(cli, server):
    def respond(request):
        if request.target == "/whoami":
            return json_response(name="ada", rights=["read", "deploy"])
        if request.target == "/events":
            return json_response(status="planned", gates=["review"])
        return (
            json_response(bucket="code", key="code.tar.gz") if request.method == "PUT" else json_response(404)
        )

    server.handler = respond

    status, _, err = cli("env test")

    assert (status, err) == (Exit.FAILED, containing("phase plan: …requires approval (review)\n…--tenant"))
    assert [request.json()["dryrun"] for request in server.asked("POST")] == [True]
