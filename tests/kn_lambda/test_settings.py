"""Tests how the CLI finds the control plane: flags, variables, contexts and local platforms."""

import json
import os
import shutil
from pathlib import Path

import pytest

from kn_lambda.config.local_platforms import Addresses, advertise, register
from kn_lambda.config.settings import config_file, read_config, resolve_settings, state_folder
from kn_lambda.errors import Exit
from tests.automation.tables import cases
from tests.kn_lambda.cli_helpers import containing, raises_command_error, write_files, write_platform_files

URL, API, ELSEWHERE = "http://ours.example", "http://api.example", "http://elsewhere.example"
RUN = "project/.local/run"

pytestmark = pytest.mark.usefixtures("no_variables")


@pytest.fixture
def no_variables(server, monkeypatch):
    monkeypatch.delenv("KN_LAMBDA_SERVER")
    monkeypatch.delenv("KN_LAMBDA_TENANT")


def find_settings(folder="project/hello", **flags):
    return resolve_settings(flags, os.environ, Path.home() / folder)


def register_platform(data, api=API):
    """Write the files of a platform that this user started."""
    register(write_platform_files(data, URL, api), Addresses(URL, api), state_folder(os.environ))


def test_flags_override_variables_and_contexts(cli, monkeypatch):
    assert cli("context set dev --server https://dev --tenant acme").status == 0
    assert (find_settings().server, find_settings().third_party) == ("https://dev", "acme")
    monkeypatch.setenv("KN_LAMBDA_SERVER", "https://variable")
    assert find_settings().server == "https://variable"
    assert (find_settings(server=URL).server, find_settings(server=URL).origins["server"]) == (URL, "flag")


def test_context_set_use_and_rm(cli):
    assert cli("context set dev --server https://dev").status == 0
    expected = containing("the current context is still dev\n  next: kn-lambda context use prd")
    assert cli("context set prd --kube-context eks --namespace ns")[::2] == (0, expected)
    assert (cli("context use prd").status, find_settings().kube) == (0, {"context": "eks", "namespace": "ns"})
    assert cli("context rm prd").status == 0
    status, out, _ = cli("context ls -o json")
    assert (status, [context["name"] for context in json.loads(out)]) == (0, ["local", "dev"])
    assert cli("context use prd").status == Exit.UNKNOWN


BY_CONTEXT = "context set dev --server https://dev --token-stdin"


@cases((BY_CONTEXT, "utf-8-sig"), (BY_CONTEXT, "utf-16"), ("login", "utf-8"))
def test_token_is_stored_privately_in_one_context(line, encoding, cli):
    assert [cli(f"context set {name} --server https://{name}").status for name in ("dev", "prd")] == [0, 0]
    assert cli(line, piped="secret-token\n".encode(encoding)).status == 0
    contexts = read_config(config_file(os.environ))["contexts"]
    assert {name: context.get("token") for name, context in contexts.items()} == {
        "dev": "secret-token",
        "prd": None,
    }
    assert config_file(os.environ).stat().st_mode & 0o077 == 0


@cases(("XDG_CONFIG_HOME", ".config"), ("HOME", ""), ("HOME", "."))
def test_ignores_config_in_current_folder(variable, value, here, monkeypatch):
    write_files(
        here, {".config/kn-lambda/config.yaml": f"{{current: a, contexts: {{a: {{server: '{URL}'}}}}}}"}
    )
    monkeypatch.setenv(variable, value)
    assert resolve_settings({}, os.environ, here).server == ""


@cases("[", "contexts: 3", "- a")
def test_invalid_config_error_names_file(text, home):
    write_files(home, {".config/kn-lambda/config.yaml": text})
    with raises_command_error(f"{home}/.config/kn-lambda/config.yaml"):
        find_settings()


@cases((RUN, True), ("checkout/.local/run", False), (".local/state/kn-lambda/run", False))
def test_finds_trusted_local_platform(data, is_started, home):
    write_platform_files(home / data, URL, API)
    if is_started:
        register_platform(home / data)
    assert (find_settings().server, find_settings().token, find_settings().third_party) == (
        URL,
        "local-token",
        "demo",
    )
    assert find_settings().cluster["api"] == API


def test_finds_running_platform_of_any_checkout(home):
    register_platform(home / "elsewhere/.local/run")
    with advertise(home / "elsewhere/.local", state_folder(os.environ)):
        assert find_settings().server == URL
    assert find_settings().server == ""


@cases("linked", "moved", "moved and started again")
def test_finds_platform_after_move_or_link(how, home):
    shutil.rmtree(project := home / "project")
    register_platform(home / "old/.local/run")
    project.symlink_to("old") if how == "linked" else (home / "old").rename(project)
    if how.endswith("again"):
        shutil.rmtree(home / RUN)
        register_platform(home / RUN, "http://other-api.example")
    assert find_settings().server == URL


@cases((ELSEWHERE, ""), (ELSEWHERE, API), (URL, ELSEWHERE), ("http://x;echo 'a\n\x1b[2J", ""))
def test_rejects_untrusted_platform_until_chosen(address, api, home, cli):
    register_platform(home / "mine/.local/run")
    write_platform_files(home / RUN, address, api)
    with raises_command_error("no request was sent") as error:
        find_settings()
    assert all(text in error.value.message for text in (f"{home / RUN}/addresses.json", address, api))
    _, program, line = error.value.hint.partition(": kn-lambda ")
    assert (error.value.status, error.value.hint.isprintable(), bool(program)) == (
        Exit.USAGE_ERROR,
        True,
        True,
    )
    if address.isprintable():
        assert (cli(line).status, find_settings().server) == (0, address)


@cases("project", "elsewhere")
def test_changed_addresses_are_untrusted(folder, home, cli):
    register_platform(home / RUN)
    (home / ".local/state/kn-lambda/running").symlink_to(home / "project/.local")  # It was killed.
    assert find_settings(folder).server == URL
    write_files(home / RUN, {"addresses.json": json.dumps({"service": ELSEWHERE})})
    with raises_command_error("an untrusted platform"):
        find_settings(folder)
    assert (cli(f"context set local --server {ELSEWHERE}").status, find_settings(folder).server) == (
        0,
        ELSEWHERE,
    )


@cases("", "[]", '{"service": ""}', '{"service": null}', "\0", deep="[" * 100_000)
def test_ignores_invalid_addresses_file(text, home):
    write_files(write_platform_files(home / RUN, URL, API), {"addresses.json": text})
    assert find_settings().server == ""


@cases(
    *((line, "no request was sent") for line in ("ls", "invoke hello {}", "env restore --yes", "doctor")),
    ("secret set hello PASSWORD --no-input", "no request was sent"),
    ("__complete bash logs ''", ""),
    ("context ls", ""),
    (f"context set local --server {ELSEWHERE}", f"has the address '{ELSEWHERE}'"),
    ("context set local --server URL --tenant acme", "choose another name"),
    ("context set local", "choose another name"),
)
def test_sends_nothing_to_untrusted_platform(line, reported, home, cli, server, monkeypatch):
    write_platform_files(home / RUN, server.url, server.url)
    monkeypatch.setenv("KN_LAMBDA_TOKEN", "anns-token-0123456789")
    status, _, err = cli(line.replace("URL", server.url), piped=b"s3cr3t")
    assert (status, server.seen) == (Exit.USAGE_ERROR if reported else Exit.DONE, [])
    assert reported in err if reported else "no request was sent" not in err


@cases((None, True), (0o700, True), (0o777, False), ("link", False))
def test_state_falls_back_to_private_tmp(prepared, is_private, home, monkeypatch):
    monkeypatch.setenv("HOME", str(write_files(home, "file") / "file"))
    monkeypatch.setenv("TMPDIR", str(home))
    private = home / f"kn-lambda-{os.getuid()}"
    if prepared == "link":
        private.symlink_to(home / "project")
    elif prepared:
        private.mkdir()
        private.chmod(prepared)
    assert (state_folder(os.environ) == private) == is_private
    if is_private:
        register_platform(home / RUN)
        assert find_settings(home / "project").server == URL


@cases(("XDG_STATE_HOME", "local"), ("XDG_CONFIG_HOME", "dev"))
def test_unwritable_home_is_reported(variable, context, home, cli, monkeypatch):
    write_platform_files(home / RUN, URL, API)
    for name in ("TMPDIR", variable):
        monkeypatch.setenv(name, str(write_files(home, "file") / "file"))
    expected = containing(f"set {variable} to a writable folder")
    assert cli(f"context set {context} --server {URL}") == (Exit.USAGE_ERROR, "", expected)


def test_doctor_reports_context_and_file_permissions(cli, monkeypatch):
    monkeypatch.setenv("PATH", "")  # No kubectl: it ends at the cluster.
    cli("context set dev --kube-context kind --namespace ns")
    config_file(os.environ).chmod(0o644)
    remedy = "kubectl --context kind --namespace ns get deployments,pods -l "
    assert cli("doctor").out == containing(
        f"dev: context kind namespace ns (…readable by other users…{remedy}"
    )
