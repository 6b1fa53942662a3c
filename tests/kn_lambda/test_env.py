"""An environment: its program, the way back after a loss, and the secret values in its cluster."""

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
from tests.kn_lambda.world import ROOT, Like, answer, ctrl_c, left_by_a_platform, page, saying, written
from tests.on_the_path import needs

SECRET = "function-shop-hello"


def printed(line):
    """Run `env` in a process that it can take over."""
    variables = {"PYTHONPATH": str(ROOT), "PULUMI_BACKEND_URL": f"file://{os.getcwd()}"}
    variables |= {"PULUMI_CONFIG_PASSPHRASE": "x", "PULUMI_HOME": f"{os.getcwd()}/home"}
    command = [sys.executable, "-m", "kn_lambda", "env", *line.split()]
    return subprocess.check_output(command, env=os.environ | variables, text=True)


@pytest.mark.long
def test_a_new_folder_has_the_program_of_an_environment(home):
    assert printed("new mine") == "mine\n"
    printed("-C mine stack init dev")
    printed("-C mine config set registryAddress r.example.com")
    assert "to create" in printed("-C mine preview")


def test_help_has_the_name_that_was_typed_and_no_module_of_the_folder_runs(here):
    written(here, {"engine.py": "print('theirs')"})
    assert "usage: kn-lambda env" in printed("--help")


def test_the_doctor_takes_the_process_over_as_the_engine_does(cli, monkeypatch):
    monkeypatch.setattr(os, "execve", lambda program, words, variables: sys.exit(words[1:]))
    assert cli("env doctor --help").status == ["-P", "-m", "doctor", "--help"]


@cases("run", "demo")
def test_without_the_platform_it_says_how_to_install_it(line, cli, monkeypatch):
    monkeypatch.setattr(env, "find_spec", lambda package: None)
    assert cli(line) == (Exit.MISUSED, "", saying(f"install it: … -m pip install -e '{ROOT}[platform]'\n"))


class Environment:
    """A service whose functions need one thing after the other until they run, and its engine."""

    def __init__(self):
        self.needs = {"slow": ["build", "wait"], "runs": [], "quick": ["heal", "wait"], "short": ["build"]}
        self.needs |= {"lost": ["impossible"], "late": ["heal"]}
        self.more = {"slow": {"build_seconds": 150.0}, "short": {"build_seconds": 30.0}}
        self.refusals = {}
        """Statuses with which requests for a function are refused first."""
        self.broker = []
        """Why the Broker takes no events, for one request after the other."""
        self.asked, self.ran, self.is_away = [], [], False

    def plan(self, name):
        action = next(iter(self.needs[name]), "none")
        if action == "wait":
            self.needs[name].pop(0)
        known = {"third_party_id": "acme", "parser_id": name, "action": action, "why": f"{action} it is"}
        known |= {"revision": None, "build_seconds": None, "has_image": True, "objects": [], "secrets": []}
        return known | self.more.get(name, {})

    def engine(self, *words):
        self.ran.append(" ".join(words))
        self.is_away &= words[0] != "up"
        return 0

    def handle(self, request):
        if self.is_away:
            return None
        if request.target == "/broker":
            return answer(why=self.broker.pop(0) if self.broker else None)
        if request.target.startswith("/functions?"):
            phases = dict.fromkeys(self.needs, "ready") | {"gone": "deleted"}
            listed = [{"third_party_id": "acme", "parser_id": one, "phase": phases[one]} for one in phases]
            is_first = "continue" not in request.target
            return page("functions", listed[:1], "more") if is_first else page("functions", listed[1:])
        name = request.target.split("/")[3]
        if request.method == "POST":
            self.asked.append(name)
            if self.refusals.get(name):
                return answer(self.refusals[name].pop(0), error=f"{name} has no room")
            self.needs[name].pop(0)
            return answer()
        return answer(**self.plan(name))


@pytest.fixture
def lost(server, monkeypatch):
    made = Environment()
    server.handler = made.handle
    monkeypatch.setattr(env, "run_engine", made.engine)
    return made


@cases(
    ("there is no function acme/lost", Exit.DONE, "5 functions"),
    ("no route exists at this path", Exit.UNKNOWN, ""),
)
def test_restore_skips_a_function_that_was_never_deployed(error, status, summary, lost, server, cli):
    server.handler = lambda request: (
        answer(404, error=error)
        if request.target.endswith(("/lost/restore", "/health"))
        else lost.handle(request)
    )
    assert cli("env restore --dry-run")[:2] == (status, saying(summary))


@cases(("", "…\nacme/lost     impossible it is\n"), ("-o name", "acme/lost\n"))
def test_quick_functions_come_first_and_failures_are_listed(flags, listed, lost, cli):
    said = saying("1 of 4  acme/late is running…4 of 4  acme/slow is running")
    assert cli(f"env restore {flags}") == (Exit.FAILED, Like(listed), said)
    assert sorted(lost.asked) == ["late", "quick", "short", "slow"]


@cases(
    it_runs=([], [], 0, ""),
    a_build_that_fails_is_not_repeated=(["build", "wait", "build"], [], 1, "build it is"),
    a_full_queue_is_waited_for=(["build"], [429] * 30, 31, ""),
    other_errors_only_for_a_while=(["heal"], [500] * 99, 10, "it has no room"),
)
def test_a_function_is_asked_for_as_long_as_that_may_help(actions, refusals, times, why, lost, cli):
    lost.needs, lost.refusals = {"a": [], "it": list(actions)}, {"it": list(refusals)}
    status, out, err = cli("env restore -o json")
    assert (status, lost.asked) == (Exit.FAILED if why else Exit.DONE, ["it"] * times)
    assert [one["why"] for one in json.loads(out)] == ([why] if why else [])
    assert ("all functions are running" in err) == (not why)


def test_ctrl_c_says_how_to_go_on(lost, cli, clock):
    clock.events[0] = ctrl_c
    assert cli("env restore") == (Exit.INTERRUPTED, "", saying("to restore the rest: kn-lambda env restore"))


NO_EVENTS = "the Broker is not accepting events: 500"


@cases(
    ("service", "", "", Exit.UNREACHED, "run this command in the environment's project folder", [], []),
    ("service", "Pulumi.yaml", "--plan", 0, "needs the key KEY in the Secret own", ["preview --refresh"], []),
    ("service", "Pulumi.yaml", "--yes", 0, "must be restored first", ["up --refresh --yes"], ["quick"]),
    ("broker", "Pulumi.yaml", "", 0, f"{NO_EVENTS}…waiting…{NO_EVENTS}", ["up --refresh"], ["quick"]),
    ("broker", "Pulumi.yaml", "--plan", 0, NO_EVENTS, [], []),
    ("broker", "", "", 0, NO_EVENTS, [], ["quick"]),
)
def test_the_environment_comes_first_where_its_program_is(
    gone, file, flag, status, said, ran, asked, lost, cli, monkeypatch
):
    lost.needs, lost.is_away = {"a": [], "quick": ["heal"]}, gone == "service"
    lost.broker = ["500"] * 2 if gone == "broker" else []
    stored = [lost.plan("quick") | {"secrets": [{"secret": "own", "key": "KEY"}]}]
    monkeypatch.setattr(env, "load_offline_restore_plans", lambda: stored)
    written(".", file)
    ended = cli(f"env restore {flag}")
    assert (ended.status, ended.out + ended.err, lost.ran, lost.asked) == (status, saying(said), ran, asked)
    assert not (ran and lost.broker), "functions come back once events are taken"


def test_a_platform_on_this_machine_is_no_reason_to_update_a_stack(lost, cli, home, nobody, monkeypatch):
    left_by_a_platform(home / "checkout/.local/run", nobody, nobody)
    written(".", "Pulumi.yaml")
    monkeypatch.delenv("KN_LAMBDA_SERVER")
    assert (cli("env restore --yes"), lost.ran) == ((Exit.UNREACHED, "", saying("see: kn-lambda run")), [])


def test_a_plan_changes_nothing_and_says_what_comes_back_and_which_secrets_do_not(lost, cli, kubectl):
    secrets = [{"secret": "function-acme-quick", "key": "KEY"}, {"secret": "all", "key": "TOKEN"}]
    lost.more["quick"] = lost.more["runs"] = {"secrets": secrets}
    kubectl("""#!/bin/sh
        [ "$4" = /api/v1/namespaces/ns/secrets/all ] && exec echo '{"data": {"TOKEN": "eA=="}}'
        echo 'Error from server (NotFound)' >&2; exit 1""")
    status, out, _ = cli("env restore --plan --kube-context c --namespace ns")
    named = (
        "acme/quick needs the key KEY in the Secret function-acme-quick: kn-lambda secret set acme/quick KEY"
    )
    assert (status, lost.asked) == (0, [])
    assert [line.strip() for line in out.splitlines() if "Secret" in line] == [named]
    assert out == saying(
        "6 functions\n… 1  already running\n… 2  can be restored immediately\n"
        "… 2  to be rebuilt…(last build time: 3 min)\n"
    )
    assert out == saying("acme/short: build…acme/slow: build… 1  cannot be restored…acme/lost: impossible")


@pytest.fixture
def secret(kubeconfig, local_api, home, cli, server, monkeypatch):
    """Run `secret` with the API server of a local platform. The function uses the key USED."""
    data = left_by_a_platform(home / "checkout/.local/run", server.url, local_api.url)
    context = json.loads(kubeconfig.read_text())["current-context"]
    monkeypatch.setenv("KUBECONFIG", str(kubeconfig.rename(data / "kubeconfig")))
    monkeypatch.delenv("KN_LAMBDA_SERVER")
    used = {"secrets": [{"name": "USED", "secret": SECRET, "key": "USED"}]}
    function = {"phase": "ready", "revision": 1, "revisions": [{"revision": 1, "configuration": used}]}
    listed = {"functions": [], "continue": None}
    server.handler = lambda request: answer(
        namespace=local_api.namespace, configuration=used, **function, **listed
    )
    return lambda line, value=b"x": cli(f"secret {line.replace('CONTEXT', context)}", piped=value)


def stored(local_api):
    data = local_api.get(f"secrets/{SECRET}").body["data"]
    return {key: base64.b64decode(value) for key, value in data.items()}


def test_values_are_stored_listed_and_deleted_but_for_one_that_the_function_needs(secret, local_api):
    for key, value in (("ONE", b"first\n"), ("TWO", b"-----\nkey\n-----\n\n"), ("ONE", b"changed\r\n")):
        assert secret(f"set hello {key}", value)[::2] == (0, saying(f"next: … --secret {key}"))
    assert secret("set hello ONE", b" \n") == (Exit.MISUSED, "", saying("was provided"))
    assert secret("set hello ONE --namespace nowhere") == (Exit.UNREACHED, "", saying("nowhere"))
    assert stored(local_api) == {"ONE": b"changed", "TWO": b"-----\nkey\n-----\n"}
    assert secret("ls hello")[:2] == (0, "ONE\nTWO\n")
    assert [secret(f"rm hello {key}").status for key in ("ONE", "TWO")] == [0, 0]
    assert local_api.get(f"secrets/{SECRET}").status == 404
    assert secret("set hello USED --no-restart")[::2] == (0, saying("next: kn-lambda restart shop/hello"))
    assert secret("rm hello USED") == (Exit.MISUSED, "", saying("--unset USED"))
    assert stored(local_api) == {"USED": b"x"}


@pytest.mark.parametrize("cluster", ["", pytest.param("--kube-context CONTEXT", marks=needs("kubectl"))])
def test_secret_dry_run_changes_nothing_and_never_prints_the_value(cluster, secret, local_api):
    created = secret(f"set hello ONE --dry-run -o json {cluster}", b"hunter2")
    assert json.loads(created.out)["message"] == saying(f"ONE would be stored in the Secret …{SECRET}")
    assert local_api.get(f"secrets/{SECRET}").status == 404

    secret("set hello ONE", b"first")
    updated = secret(f"set hello USED --dry-run {cluster}", b"hunter2")
    assert updated == (0, saying("USED would be stored"), saying("shop/hello would be restarted"))
    assert secret(f"rm hello ONE --dry-run {cluster}")[:2] == (0, saying("ONE would be deleted"))
    assert secret(f"rm hello TWO --dry-run {cluster}").status == Exit.UNKNOWN
    assert secret(f"set hello ONE --dry-run --namespace nowhere {cluster}") == (3, "", saying("nowhere"))
    assert stored(local_api) == {"ONE": b"first"}
    printed = "".join([*created[1:], *updated[1:]])
    assert "hunter2" not in printed
    assert base64.b64encode(b"hunter2").decode() not in printed


def test_secret_dry_run_only_plans_the_restart(secret, server):
    assert secret("set hello USED --dry-run").status == 0
    assert [request.json()["dryrun"] for request in server.asked("POST")] == [True]


@needs("kubectl")
def test_another_cluster_is_asked_by_kubectl(secret, local_api, monkeypatch):
    for value in (b"first", b"changed"):
        assert secret("set hello ONE --kube-context CONTEXT", value).status == 0
    assert stored(local_api) == {"ONE": b"changed"}
    assert secret("set hello A --kube-context CONTEXT --namespace nowhere") == (3, "", saying("nowhere"))
    assert secret("rm hello ONE --kube-context CONTEXT").status == 0
    assert local_api.get(f"secrets/{SECRET}").status == 404
    monkeypatch.setenv("PATH", "")
    assert secret("ls hello --kube-context CONTEXT") == (3, "", saying("kubectl is not installed"))


def test_a_local_cluster_gets_the_users_token_and_keeps_what_others_store(cli, server, home, monkeypatch):
    left_by_a_platform(home / "checkout/.local/run", server.url, server.url)
    monkeypatch.delenv("KN_LAMBDA_SERVER")
    first = answer(404, reason="NotFound"), answer(409, reason="AlreadyExists")
    second = answer(data={"B": "Yg=="}), answer(409, reason="Conflict")
    third = answer(data={"C": "Yw=="}), answer()
    unused = answer(404), answer(functions=[], **{"continue": None})
    assert cli("secret set f A --namespace ns", *first, *second, *third, *unused, piped=b"a").status == 0
    assert server.asked("PUT")[-1].json()["data"] == {"A": "YQ==", "C": "Yw=="}
    assert {one.headers["Authorization"] for one in server.seen[:6]} == {"Bearer own"}
    refusal = answer(403, reason="Forbidden", message="not yours")
    assert cli("secret ls f --namespace ns", refusal).err == saying(
        "the cluster rejected the request: not yours"
    )
