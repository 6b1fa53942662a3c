"""Secret values in a cluster: an API server of the local platform, asked directly and by a real kubectl."""

# ruff: noqa: F811

import base64
import io
import json
import shutil

import pytest

from kn_lambda import client, local_platforms
from kn_lambda.commands import deploy
from kn_lambda.errors import CommandError, Exit
from kn_lambda.flags import parser
from kn_lambda.main import main
from kn_lambda.response_errors import Answer
from tests.emulator.apiserver.conftest import kubeconfig, local_api, pool, running  # noqa: F401

SECRET = "function-demo-hello"


@pytest.fixture(params=["directly", "by kubectl"])
def way(request, kubeconfig, local_api, monkeypatch, tmp_path):
    """Return the flags that lead to the cluster. The function uses the key USED."""
    if request.param == "by kubectl" and not shutil.which("kubectl"):
        pytest.skip("kubectl is not installed")
    run = tmp_path / ".local" / "run"
    run.mkdir(parents=True)
    (run / "addresses.json").write_text(json.dumps({"service": "http://127.0.0.1:1", "api": local_api.url}))
    (run / "api-token").write_text("token")
    kubeconfig.rename(run / "kubeconfig")
    monkeypatch.setenv("KUBECONFIG", str(run / "kubeconfig"))
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(local_platforms, "_CHECKOUT", tmp_path)
    secrets = [{"name": "USED", "secret": SECRET, "key": "USED"}]
    known = {"namespace": local_api.namespace, "configuration": {"secrets": secrets}}
    monkeypatch.setattr(client.Service, "ask", lambda *_, **__: Answer(200, {}, json.dumps(known).encode()))
    context = json.loads((run / "kubeconfig").read_text())["current-context"]
    return [] if request.param == "directly" else ["--kube-context", context]


@pytest.mark.parametrize("words", ["set a/f KEY", "ls a/f", "rm a/f KEY"])
def test_the_default_cluster_of_kubectl_is_not_taken_for_that_of_an_address(home, server, capsys, words):
    assert main(["secret", *words.split(), "--server", server.url]) == Exit.MISUSED

    assert "give --kube-context NAME" in capsys.readouterr().err


def typed(monkeypatch, value):
    monkeypatch.setattr("sys.stdin", io.TextIOWrapper(io.BytesIO(value)))


def stored(local_api):
    data = local_api.get(f"secrets/{SECRET}").body.get("data", {})
    return {key: base64.b64decode(value) for key, value in data.items()}


def test_values_are_stored_listed_and_deleted(way, local_api, monkeypatch, capsys):
    for key, value in (("ONE", b"first\n"), ("TWO", b"-----\nkey\n-----\n\n"), ("ONE", b"changed")):
        typed(monkeypatch, value)
        assert main(["secret", "set", "hello", key, *way]) == Exit.DONE
    assert stored(local_api) == {"ONE": b"changed", "TWO": b"-----\nkey\n-----\n"}

    capsys.readouterr()
    assert main(["secret", "ls", "hello", *way]) == Exit.DONE
    assert capsys.readouterr().out == "ONE\nTWO\n"

    for key in ("ONE", "TWO"):
        assert main(["secret", "rm", "hello", key, *way]) == Exit.DONE
    assert local_api.get(f"secrets/{SECRET}").status == 404


def test_a_value_that_the_function_needs_stays(way, local_api, monkeypatch, capsys):
    typed(monkeypatch, b"x")
    assert main(["secret", "set", "hello", "USED", *way]) == Exit.DONE
    assert main(["secret", "rm", "hello", "USED", *way]) == Exit.MISUSED
    assert "--unset USED" in capsys.readouterr().err
    assert stored(local_api) == {"USED": b"x"}


def test_another_namespace_is_refused_by_the_cluster(way, monkeypatch, capsys):
    typed(monkeypatch, b"x")
    assert main(["secret", "set", "hello", "ONE", "--namespace", "nowhere", *way]) == Exit.UNREACHED
    assert "nowhere" in capsys.readouterr().err


@pytest.mark.parametrize("key", ["ONE=secret", "A-B", ""])
def test_a_value_among_the_arguments_is_not_taken_and_not_repeated(capsys, key):
    assert main(["secret", "set", "demo/hello", key]) == Exit.MISUSED
    assert "=secret" not in capsys.readouterr().err


def test_deploy_takes_them_by_their_keys():
    given = parser("deploy").parse_args(["--secret", "ONE", "--secret", "TWO=other/entry"])
    spec = deploy._merged({}, given, SECRET)
    places = {one["name"]: one["valueFrom"]["secretKeyRef"] for one in spec["env"]}
    assert places == {"ONE": {"name": SECRET, "key": "ONE"}, "TWO": {"name": "other", "key": "entry"}}
    with pytest.raises(CommandError, match="--secret"):
        deploy._merged({}, parser("deploy").parse_args(["--secret", "=x"]), SECRET)
