"""Tests `env`, `env restore` and `secret`."""

# ruff: noqa: F811

import base64
import json
import os
import subprocess
import sys

import pytest

from kn_lambda.commands import env
from kn_lambda.errors import Exit
from tests.automation.tables import cases
from tests.emulator.apiserver.conftest import kubeconfig, local_api, pool, running  # noqa: F401
from tests.kn_lambda.cli_helpers import (
    ROOT,
    Like,
    containing,
    ctrl_c,
    json_response,
    page,
    write_files,
    write_platform_files,
)
from tests.support.on_the_path import needs

SECRET = "function-shop-hello"


def run_env(line):
    """Run `env` in a subprocess, because it replaces its process."""
    variables = {"PYTHONPATH": str(ROOT), "PULUMI_BACKEND_URL": f"file://{os.getcwd()}"}
    variables |= {"PULUMI_CONFIG_PASSPHRASE": "x", "PULUMI_HOME": f"{os.getcwd()}/home"}
    command = [sys.executable, "-m", "kn_lambda", "env", *line.split()]
    return subprocess.check_output(command, env=os.environ | variables, text=True)


@pytest.mark.long
def test_env_new_creates_working_project(home):
    assert run_env("new mine") == "mine\n"
    run_env("-C mine stack init dev")
    run_env("-C mine config set registryAddress r.example.com")
    assert "to create" in run_env("-C mine preview")


def test_help_lists_all_subcommands_and_ignores_modules_in_current_folder(here):
    write_files(here, {"engine.py": "print('theirs')"})
    assert run_env("--help") == Like(
        "usage: kn-lambda env … up …commands:… new … doctor … test … backup … restore …"
    )


def test_env_doctor_execs_doctor_module(cli, monkeypatch):
    monkeypatch.setattr(os, "execve", lambda program, words, variables: sys.exit(words[1:]))
    assert cli("env doctor --help").status == ["-P", "-m", "doctor", "--help"]


@cases("run", "demo")
def test_missing_platform_shows_install_command(line, cli, monkeypatch):
    monkeypatch.setattr(env, "find_spec", lambda package: None)
    assert cli(line) == (
        Exit.USAGE_ERROR,
        "",
        containing(f"install it: … -m pip install -e '{ROOT}[platform]'\n"),
    )


class Environment:
    """A fake control plane and engine. Each function needs a series of restore actions."""

    def __init__(self):
        self.needs = {"slow": ["build", "wait"], "runs": [], "quick": ["heal", "wait"], "short": ["build"]}
        self.needs |= {"lost": ["impossible"], "late": ["heal"]}
        self.more = {"slow": {"build_seconds": 150.0}, "short": {"build_seconds": 30.0}}
        self.refusals = {}
        """Error statuses to return first for each function."""
        self.broker = []
        """The Broker's errors, one per request."""
        self.asked, self.ran, self.is_away = [], [], False

    def plan(self, name):
        action = next(iter(self.needs[name]), "none")
        if action == "wait":
            self.needs[name].pop(0)
        known = {
            "third_party_id": "acme",
            "parser_id": name,
            "action": action,
            "why": "" if action == "none" else f"{action} it is",
        }
        known |= {"revision": None, "build_seconds": None, "has_image": True, "objects": [], "secrets": []}
        return known | self.more.get(name, {})

    def restore(self, *flags):
        self.ran.append(" ".join(("restore", *flags)))
        self.is_away &= "--dry-run" in flags
        return 0

    def handle(self, request):
        if self.is_away:
            return None
        if request.target == "/broker":
            return json_response(why=self.broker.pop(0) if self.broker else None)
        if request.target.startswith("/functions?"):
            phases = dict.fromkeys(self.needs, "ready") | {"gone": "deleted"}
            listed = [
                {"third_party_id": "acme", "parser_id": listed_name, "phase": phases[listed_name]}
                for listed_name in phases
            ]
            is_first = "continue" not in request.target
            return page("functions", listed[:1], "more") if is_first else page("functions", listed[1:])
        name = request.target.split("/")[3]
        if request.method == "POST":
            self.asked.append(name)
            if self.refusals.get(name):
                return json_response(self.refusals[name].pop(0), error=f"{name} has no room")
            del self.needs[name][:1]
            return json_response()
        return json_response(**self.plan(name))


@pytest.fixture
def lost(server, monkeypatch):
    environment = Environment()
    server.handler = environment.handle
    monkeypatch.setattr(env, "restore_environment", environment.restore)
    return environment


@cases(
    ("there is no function acme/lost", Exit.DONE, "5 functions"),
    ("no route exists at this path", Exit.UNKNOWN, ""),
)
def test_restore_skips_undeployed_function(error, status, summary, lost, server, cli):
    server.handler = lambda request: (
        json_response(404, error=error)
        if request.target.endswith(("/lost/restore", "/health"))
        else lost.handle(request)
    )
    assert cli("env restore --dry-run")[:2] == (status, containing(summary))


@cases(("", "…\nacme/lost     impossible it is\n"), ("-o name", "acme/lost\n"))
def test_restores_quick_functions_first(flags, listed, lost, cli):
    progress = containing("1 of 4  acme/late is running…4 of 4  acme/slow is running")
    assert cli(f"env restore {flags}") == (Exit.FAILED, Like(listed), progress)
    assert sorted(lost.asked) == ["late", "quick", "short", "slow"]


@cases(
    it_runs=([], [], 0, ""),
    a_build_that_fails_is_not_repeated=(["build", "wait", "build"], [], 1, "build it is"),
    a_full_queue_is_waited_for=(["build"], [429] * 30, 31, ""),
    other_errors_only_for_a_while=(["heal"], [500] * 99, 10, "it has no room"),
)
def test_restore_retries_only_when_useful(actions, refusals, times, why, lost, cli):
    lost.needs, lost.refusals = {"a": [], "it": list(actions)}, {"it": list(refusals)}
    status, out, err = cli("env restore -o json")
    assert (status, lost.asked) == (Exit.FAILED if why else Exit.DONE, ["it"] * times)
    assert [failure["why"] for failure in json.loads(out)] == ([why] if why else [])
    assert ("all functions are running" in err) == (not why)


def test_interrupt_shows_how_to_resume(lost, cli, clock):
    clock.events[0] = ctrl_c
    assert cli("env restore") == (
        Exit.INTERRUPTED,
        "",
        containing("to restore the rest: kn-lambda env restore"),
    )


NO_EVENTS = "the Broker is not accepting events: 500"


@cases(
    ("service", "", "", Exit.UNREACHABLE, "run this command in the environment's project folder", [], []),
    (
        "service",
        "Pulumi.yaml",
        "--dry-run",
        0,
        "needs the key KEY in the Secret own",
        ["restore --dry-run"],
        [],
    ),
    ("service", "Pulumi.yaml", "--yes", 0, "must be restored first", ["restore --yes"], ["quick"]),
    ("broker", "Pulumi.yaml", "", 0, f"{NO_EVENTS}…waiting…{NO_EVENTS}", ["restore"], ["quick"]),
    ("broker", "Pulumi.yaml", "--dry-run", 0, NO_EVENTS, [], []),
    ("broker", "", "", 0, NO_EVENTS, [], ["quick"]),
)
def test_restores_environment_before_functions(
    gone, file, flag, status, reported, ran, asked, lost, cli, monkeypatch
):
    lost.needs, lost.is_away = {"a": [], "quick": ["heal"]}, gone == "service"
    lost.broker = ["500"] * 2 if gone == "broker" else []
    stored = [lost.plan("quick") | {"secrets": [{"secret": "own", "key": "KEY"}]}]
    monkeypatch.setattr(env, "load_offline_restore_plans", lambda kube_context: stored)
    write_files(".", file)
    result = cli(f"env restore {flag}")
    assert (result.status, result.out + result.err, lost.ran, lost.asked) == (
        status,
        containing(reported),
        ran,
        asked,
    )
    assert not (ran and lost.broker), "functions come back once events are taken"


@cases(
    ("", "--yes", Exit.USAGE_ERROR, [], []),
    ("Pulumi.yaml", "--dry-run", 0, ["restore --from=b.zip --dry-run"], []),
    ("Pulumi.yaml", "--dry-run --kube-context c", 0, ["restore --from=b.zip --dry-run --kube-context=c"], []),
    ("Pulumi.yaml", "--yes", 0, ["restore --from=b.zip --yes"], ["running", "lost"]),
)
def test_restore_from_backup_also_reapplies_running_functions(file, flag, status, ran, asked, lost, cli):
    lost.needs = {"running": [], "lost": ["build"]}
    write_files(".", file)
    assert (cli(f"env restore --from b.zip {flag}").status, lost.ran, lost.asked) == (status, ran, asked)


def test_local_platform_never_triggers_stack_update(lost, cli, home, nobody, monkeypatch):
    write_platform_files(home / "checkout/.local/run", nobody, nobody)
    write_files(".", "Pulumi.yaml")
    monkeypatch.delenv("KN_LAMBDA_SERVER")
    assert (cli("env restore --yes"), lost.ran) == (
        (Exit.UNREACHABLE, "", containing("see: kn-lambda run")),
        [],
    )


def test_restore_plan_lists_actions_and_missing_secrets(lost, cli, kubectl):
    secrets = [{"secret": "function-acme-quick", "key": "KEY"}, {"secret": "all", "key": "TOKEN"}]
    lost.more["quick"] = lost.more["runs"] = {"secrets": secrets}
    kubectl("""#!/bin/sh
        [ "$4" = /api/v1/namespaces/ns/secrets/all ] && exec echo '{"data": {"TOKEN": "eA=="}}'
        echo 'Error from server (NotFound)' >&2; exit 1""")
    status, out, _ = cli("env restore --dry-run --kube-context c --namespace ns")
    named = (
        "acme/quick needs the key KEY in the Secret function-acme-quick: kn-lambda secret set acme/quick KEY"
    )
    assert (status, lost.asked) == (0, [])
    assert [line.strip() for line in out.splitlines() if "Secret" in line] == [named]
    assert out == containing(
        "6 functions\n… 1  already running\n… 2  can be restored immediately\n"
        "… 2  to be rebuilt…(last build time: 3 min)\n"
    )
    assert out == containing(
        "acme/short: build…acme/slow: build… 1  cannot be restored…acme/lost: impossible"
    )


@pytest.fixture
def secret(kubeconfig, local_api, home, cli, server, monkeypatch):
    """Run `secret` on a local API server, past the control plane. The function uses the key USED."""
    data = write_platform_files(home / "checkout/.local/run", server.url, local_api.url)
    context = json.loads(kubeconfig.read_text())["current-context"]
    monkeypatch.setenv("KUBECONFIG", str(kubeconfig.rename(data / "kubeconfig")))
    monkeypatch.delenv("KN_LAMBDA_SERVER")
    function = {
        "third_party_id": "shop",
        "parser_id": "hello",
        "phase": "ready",
        "secrets": [f"{SECRET}/USED"],
    }
    used = {"secrets": [{"name": "USED", "secret": SECRET, "key": "USED"}]}
    details = {"phase": "ready", "configuration": used, "revisions": [{"revision": 1, "configuration": used}]}
    server.handler = lambda request: (
        json_response(revision=1, **details) if "/hello" in request.target else page("functions", [function])
    )

    def run(line, value=b"x"):
        namespace = "" if "--namespace" in line else f" --namespace {local_api.namespace}"
        return cli(f"secret {line.replace('CONTEXT', context)}{namespace}", piped=value)

    return run


def stored(local_api):
    data = local_api.get(f"secrets/{SECRET}").body["data"]
    return {key: base64.b64decode(value) for key, value in data.items()}


def test_secret_set_ls_and_rm(secret, local_api):
    for key, value in (("ONE", b"first\n"), ("TWO", b"two\nlines\n"), ("ONE", b"changed\r\n")):
        assert secret(f"set hello {key}", value)[::2] == (0, containing(f"next: … --secret {key}"))
    assert secret("set hello ONE", b" \n") == (Exit.USAGE_ERROR, "", containing("was provided"))
    assert secret("set hello ONE --namespace nowhere") == (Exit.UNREACHABLE, "", containing("nowhere"))
    assert stored(local_api) == {"ONE": b"changed", "TWO": b"two\nlines\n"}
    assert secret("ls hello")[:2] == (0, "ONE\nTWO\n")
    assert [secret(f"rm hello {key}").status for key in ("ONE", "TWO")] == [0, 0]
    assert local_api.get(f"secrets/{SECRET}").status == 404
    assert secret("set hello USED --no-restart")[::2] == (0, containing("next: kn-lambda restart shop/hello"))
    assert secret("rm hello USED") == (Exit.USAGE_ERROR, "", containing("--unset USED"))
    assert stored(local_api) == {"USED": b"x"}


@pytest.mark.parametrize("cluster", ["", pytest.param("--kube-context CONTEXT", marks=needs("kubectl"))])
def test_secret_dry_run_changes_and_leaks_nothing(cluster, secret, local_api):
    created = secret(f"set hello ONE --dry-run -o json {cluster}", b"hunter2")
    assert (
        json.loads(created.out)["message"]
        == "ONE (1 line, 7 bytes) would be stored in the secrets of shop/hello"
    )
    assert local_api.get(f"secrets/{SECRET}").status == 404

    secret("set hello ONE", b"first")
    updated = secret(f"set hello USED --dry-run {cluster}", b"hunter2")
    assert updated == (0, containing("USED … would be stored"), containing("shop/hello would be restarted"))
    assert secret(f"rm hello ONE --dry-run {cluster}")[:2] == (0, containing("ONE would be deleted"))
    assert secret(f"rm hello TWO --dry-run {cluster}").status == Exit.UNKNOWN
    assert secret(f"set hello ONE --dry-run --namespace nowhere {cluster}") == (3, "", containing("nowhere"))
    assert stored(local_api) == {"ONE": b"first"}
    printed = "".join([*created[1:], *updated[1:]])
    assert "hunter2" not in printed
    assert base64.b64encode(b"hunter2").decode() not in printed


def test_secret_dry_run_restarts_nothing(secret, server):
    assert secret("set hello USED --dry-run").status == 0
    assert server.asked("POST") == []


@needs("kubectl")
def test_remote_cluster_uses_kubectl(secret, local_api, monkeypatch):
    for value in (b"first", b"changed"):
        assert secret("set hello ONE --kube-context CONTEXT", value).status == 0
    assert stored(local_api) == {"ONE": b"changed"}
    assert secret("set hello A --kube-context CONTEXT --namespace nowhere") == (3, "", containing("nowhere"))
    assert secret("rm hello ONE --kube-context CONTEXT").status == 0
    assert local_api.get(f"secrets/{SECRET}").status == 404
    monkeypatch.setenv("PATH", "")
    assert secret("ls hello --kube-context CONTEXT") == (3, "", containing("kubectl is not installed"))


def test_local_secret_write_retries_on_conflict(cli, server, home, monkeypatch):
    write_platform_files(home / "checkout/.local/run", server.url, server.url)
    monkeypatch.delenv("KN_LAMBDA_SERVER")
    first = json_response(404, reason="NotFound"), json_response(409, reason="AlreadyExists")
    second = json_response(data={"B": "Yg=="}), json_response(409, reason="Conflict")
    third = json_response(data={"C": "Yw=="}), json_response()
    unused = page("functions", [])
    assert (
        cli("secret set f A --namespace ns", unused, *first, *second, *third, unused, piped=b"a").status == 0
    )
    assert server.asked("PUT")[-1].json()["data"] == {"A": "YQ==", "C": "Yw=="}
    assert {request.headers["Authorization"] for request in server.seen[1:7]} == {"Bearer own"}
    forbidden = json_response(403, reason="Forbidden", message="not yours")
    assert cli("secret ls f --namespace ns", forbidden).err == containing(
        "the cluster rejected the request: not yours"
    )
