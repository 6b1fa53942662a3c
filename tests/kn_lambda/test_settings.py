"""Where the service is found: flags, variables, contexts, and the platforms on this machine."""

import json
import os
import shutil
from pathlib import Path

import pytest

from kn_lambda.errors import Exit
from kn_lambda.local_platforms import Addresses, advertise, register
from kn_lambda.settings import config_file, read_config, resolve_settings, state_folder
from tests.automation.tables import cases
from tests.kn_lambda.world import left_by_a_platform, refused, saying, written

URL, API, ELSEWHERE = "http://ours.example", "http://api.example", "http://elsewhere.example"
RUN = "project/.local/run"

pytestmark = pytest.mark.usefixtures("no_variables")


@pytest.fixture
def no_variables(server, monkeypatch):
    monkeypatch.delenv("KN_LAMBDA_SERVER")
    monkeypatch.delenv("KN_LAMBDA_THIRD_PARTY")


def found(folder="project/hello", **flags):
    return resolve_settings(flags, os.environ, Path.home() / folder)


def started(data, api=API):
    """Leave what a platform leaves that this user started."""
    register(left_by_a_platform(data, URL, api), Addresses(URL, api), state_folder(os.environ))


def test_flags_win_over_variables_and_these_over_contexts(cli, monkeypatch):
    assert cli("context set dev --server https://dev --third-party acme").status == 0
    assert (found().server, found().third_party) == ("https://dev", "acme")
    monkeypatch.setenv("KN_LAMBDA_SERVER", "https://variable")
    assert found().server == "https://variable"
    assert (found(server=URL).server, found(server=URL).origins["server"]) == (URL, "flag")


def test_contexts_are_kept_changed_used_and_forgotten(cli):
    assert cli("context set dev --server https://dev").status == 0
    said = saying("the current context is still dev\n  next: kn-lambda context use prd")
    assert cli("context set prd --kube-context eks --namespace ns")[::2] == (0, said)
    assert (cli("context use prd").status, found().kube) == (0, {"context": "eks", "namespace": "ns"})
    assert cli("context rm prd").status == 0
    status, out, _ = cli("context ls -o json")
    assert (status, [one["name"] for one in json.loads(out)]) == (0, ["local", "dev"])
    assert cli("context use prd").status == Exit.UNKNOWN


BY_CONTEXT = "context set dev --server https://dev --token-stdin"


@cases((BY_CONTEXT, "utf-8-sig"), (BY_CONTEXT, "utf-16"), ("login", "utf-8"))
def test_a_token_comes_by_the_standard_input_goes_to_one_context_and_is_private(line, encoding, cli):
    assert [cli(f"context set {name} --server https://{name}").status for name in ("dev", "prd")] == [0, 0]
    assert cli(line, piped="secret-token\n".encode(encoding)).status == 0
    contexts = read_config(config_file(os.environ))["contexts"]
    assert {name: one.get("token") for name, one in contexts.items()} == {"dev": "secret-token", "prd": None}
    assert config_file(os.environ).stat().st_mode & 0o077 == 0


@cases(("XDG_CONFIG_HOME", ".config"), ("HOME", ""), ("HOME", "."))
def test_the_folder_that_a_command_runs_in_configures_nothing(variable, value, here, monkeypatch):
    written(here, {".config/kn-lambda/config.yaml": f"{{current: a, contexts: {{a: {{server: '{URL}'}}}}}}"})
    monkeypatch.setenv(variable, value)
    assert resolve_settings({}, os.environ, here).server == ""


@cases("[", "contexts: 3", "- a")
def test_a_configuration_that_is_none_is_named(text, home):
    written(home, {".config/kn-lambda/config.yaml": text})
    with refused(f"{home}/.config/kn-lambda/config.yaml"):
        found()


@cases((RUN, True), ("checkout/.local/run", False), (".local/state/kn-lambda/run", False))
def test_a_platform_is_found_that_was_started_around_or_is_the_programs_own(data, is_started, home):
    left_by_a_platform(home / data, URL, API)
    if is_started:
        started(home / data)
    assert (found().server, found().token, found().third_party) == (URL, "local-token", "demo")
    assert found().cluster["api"] == API


def test_a_platform_of_any_checkout_is_found_while_it_runs(home):
    data = left_by_a_platform(home / "elsewhere/.local/run", URL, API)
    with advertise(data.parent, state_folder(os.environ)):
        assert found().server == URL
    assert found().server == ""


@cases("linked", "moved", "moved and started again", "moved and started by the released version")
def test_it_is_still_known_after_it_was(how, home):
    shutil.rmtree(project := home / "project")
    started(home / "old/.local/run")
    project.symlink_to("old") if how == "linked" else (home / "old").rename(project)
    if how.endswith("again"):
        shutil.rmtree(home / RUN)
        started(home / RUN, "http://other-api.example")
    if how.endswith("version"):
        shutil.rmtree(state := home / ".local/state/kn-lambda")
        state.mkdir()
        (state / "running").symlink_to(project / ".local")
    assert found().server == URL


@cases((ELSEWHERE, ""), (ELSEWHERE, API), (URL, ELSEWHERE), ("http://x;echo 'a\n\x1b[2J", ""))
def test_what_a_folder_brings_is_refused_until_it_is_chosen(address, api, home, cli):
    started(home / "mine/.local/run")
    left_by_a_platform(home / RUN, address, api)
    with refused("no request was sent") as error:
        found()
    assert all(text in error.value.message for text in (f"{home / RUN}/addresses.json", address, api))
    _, program, line = error.value.hint.partition(": kn-lambda ")
    assert (error.value.status, error.value.hint.isprintable(), bool(program)) == (Exit.MISUSED, True, True)
    if address.isprintable():
        assert (cli(line).status, found().server) == (0, address)


@cases("project", "elsewhere")
def test_a_checkout_of_the_users_cannot_bring_other_addresses(folder, home, cli):
    started(home / RUN)
    (home / ".local/state/kn-lambda/running").symlink_to(home / "project/.local")  # It was killed.
    assert found(folder).server == URL
    written(home / RUN, {"addresses.json": json.dumps({"service": ELSEWHERE})})
    with refused("an untrusted platform"):
        found(folder)
    assert (cli(f"context set local --server {ELSEWHERE}").status, found(folder).server) == (0, ELSEWHERE)


@cases("", "[]", '{"service": ""}', '{"service": null}', "\0", deep="[" * 100_000)
def test_a_file_without_addresses_counts_for_nothing(text, home):
    written(left_by_a_platform(home / RUN, URL, API), {"addresses.json": text})
    assert found().server == ""


@cases(
    *((line, "no request was sent") for line in ("ls", "invoke hello {}", "env restore --yes", "doctor")),
    ("secret set hello PASSWORD --no-input", "no request was sent"),
    ("__complete bash logs ''", ""),
    ("context ls", ""),
    (f"context set local --server {ELSEWHERE}", f"has the address '{ELSEWHERE}'"),
    ("context set local --server URL --third-party acme", "choose another name"),
    ("context set local", "choose another name"),
)
def test_no_command_sends_to_what_a_folder_brings_or_chooses_more(line, said, home, cli, server, monkeypatch):
    left_by_a_platform(home / RUN, server.url, server.url)
    monkeypatch.setenv("KN_LAMBDA_TOKEN", "anns-token-0123456789")
    status, _, err = cli(line.replace("URL", server.url), piped=b"s3cr3t")
    assert (status, server.seen) == (Exit.MISUSED if said else Exit.DONE, [])
    assert said in err if said else "no request was sent" not in err


@cases((None, True), (0o700, True), (0o777, False), ("link", False))
def test_without_a_home_it_is_noted_in_a_private_folder(prepared, is_private, home, monkeypatch):
    monkeypatch.setenv("HOME", str(written(home, "file") / "file"))
    monkeypatch.setenv("TMPDIR", str(home))
    private = home / f"kn-lambda-{os.getuid()}"
    if prepared == "link":
        private.symlink_to(home / "project")
    elif prepared:
        private.mkdir()
        private.chmod(prepared)
    assert (state_folder(os.environ) == private) == is_private
    if is_private:
        started(home / RUN)
        assert found(home / "project").server == URL


@cases(("XDG_STATE_HOME", "local"), ("XDG_CONFIG_HOME", "dev"))
def test_a_home_that_cannot_be_written_to_is_named(variable, context, home, cli, monkeypatch):
    left_by_a_platform(home / RUN, URL, API)
    for name in ("TMPDIR", variable):
        monkeypatch.setenv(name, str(written(home, "file") / "file"))
    said = saying(f"set {variable} to a writable folder")
    assert cli(f"context set {context} --server {URL}") == (Exit.MISUSED, "", said)


def test_the_doctor_tells_a_context_of_a_cluster_in_words_and_of_a_file_that_others_read(cli, monkeypatch):
    monkeypatch.setenv("PATH", "")  # No kubectl: it ends at the cluster.
    cli("context set dev --kube-context kind --namespace ns")
    config_file(os.environ).chmod(0o644)
    remedy = "kubectl --context kind --namespace ns get deployments,pods -l "
    assert cli("doctor").out == saying(f"dev: context kind namespace ns (…readable by other users…{remedy}")
