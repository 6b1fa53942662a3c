"""What `doctor` says of the way to the service."""

import json

import pytest
import yaml

from kn_lambda.errors import Exit
from kn_lambda.main import main
from tests.kn_lambda.scripted_service import serving


def test_a_context_of_a_cluster_is_told_in_words(tmp_path, monkeypatch, capsys):
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    monkeypatch.setenv("PATH", "")  # No kubectl: it ends at the cluster.
    file = tmp_path / "kn-lambda" / "config.yaml"
    file.parent.mkdir()
    kube = {"context": "kind-kind", "namespace": "knative-lambda-dev"}
    file.write_text(yaml.safe_dump({"current": "dev", "contexts": {"dev": {"kube": kube}}}))

    main(["doctor"])

    said = capsys.readouterr().out
    assert "dev: context kind-kind namespace knative-lambda-dev (" in said
    assert "kubectl --context kind-kind --namespace knative-lambda-dev get deployments,pods -l " in said


TAKEN, NONE = (200, {"why": None}), (200, {"functions": []})
LOST = 200, {"functions": [{"third_party_id": "acme", "parser_id": "mail"}]}


@pytest.mark.parametrize(
    ("broker", "unknown", "said", "is_well"),
    [
        pytest.param(TAKEN, NONE, "ok    events    the Broker takes them", True, id="all is well"),
        pytest.param((200, {"why": "500"}), NONE, "the Broker takes no events: 500", False, id="no Broker"),
        pytest.param(TAKEN, LOST, "acme/mail runs, and the state has lost it", False, id="no state"),
        pytest.param(TAKEN, LOST, "kubectl -n ns delete ksvc,", False, id="its remedy"),
        pytest.param((404, {}), (404, {}), "ok    events", True, id="an older service"),
    ],
)
def test_what_the_service_finds_is_told(tmp_path, monkeypatch, capsys, broker, unknown, said, is_well):
    answers = [
        (200, {"ready": True, "version": "", "dependencies": {}}),
        (200, {"name": "ann", "rights": ["read", "deploy"], "namespace": "ns"}),
        broker,
        unknown,
        (200, {"functions": [], "continue": None}),
        (200, {"conditions": []}),
    ]
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    monkeypatch.chdir(tmp_path)
    with serving() as service:
        service.answers = [(status, {}, json.dumps(body).encode()) for status, body in answers]
        monkeypatch.setenv("KN_LAMBDA_SERVER", service.url)
        monkeypatch.setenv("KN_LAMBDA_TOKEN", "0123456789abcdef")

        assert main(["doctor"]) == (Exit.DONE if is_well else Exit.UNREACHED)

    assert said in capsys.readouterr().out
