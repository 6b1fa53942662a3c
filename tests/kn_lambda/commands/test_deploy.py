"""What `deploy` sends, what it does not, and what it says when it is interrupted."""

import io
import json
import tarfile

import pytest

from kn_lambda import git, prompts
from kn_lambda.commands import deploy
from kn_lambda.commands.deploy import going_on
from kn_lambda.errors import Exit
from kn_lambda.main import main
from tests.kn_lambda.scripted_service import answer


def test_a_token_in_clear_text_is_not_sent(server, tmp_path, capsys):
    (tmp_path / "parser.py").write_text("def handler(event): ...\n")
    (tmp_path / ".npmrc").write_text("//npm.example.com/:_authToken=abc\n")
    server.answers = [answer(404, error="there is no function a/f")]

    assert main(["deploy", str(tmp_path), "--name", "a/f", "--server", server.url]) == Exit.MISUSED

    assert [method for method, *_ in server.seen] == ["GET"]
    assert ".npmrc holds a token" in capsys.readouterr().err


def test_an_interrupted_wait_says_that_the_deployment_goes_on():
    with (
        pytest.raises(KeyboardInterrupt, match=r"goes on\n.*get a/f --watch\n.*build cancel b-1"),
        going_on("a/f", "b-1"),
    ):
        raise KeyboardInterrupt


def archive(*names, folder=""):
    """Return code as the service keeps it."""
    raw = io.BytesIO()
    with tarfile.open(fileobj=raw, mode="w:gz") as packed:
        for name in names:
            packed.addfile(tarfile.TarInfo(f"{folder}/{name}" if folder else name))
        if folder:
            member = tarfile.TarInfo(".funcfolder")
            member.size = len(folder)
            packed.addfile(member, io.BytesIO(folder.encode()))
    return raw.getvalue()


READY = {"revision": 2, "handler": "parser.handler", "ready_at": "2026-01-01T00:00:00Z"}
OLD = archive("parser.py", ".env", "data/rates.json")


@pytest.mark.parametrize(
    ("revisions", "code", "own", "kept"),
    [
        ([READY], (200, {}, OLD), "", {".env", "data/rates.json"}),
        ([READY], (200, {}, archive("parser.py", ".env", folder="apps/orders")), "", {".env"}),
        ([READY], (200, {}, OLD), ".env\n", {"data/rates.json"}),
        ([READY], (200, {}, archive("parser.py")), "", set()),
        ([READY], answer(404, error="it is not kept"), "", set()),
        (
            [{**READY, "failure": "it does not start"}, {**READY, "revision": 1}],
            (200, {}, OLD),
            "data/",
            {".env"},
        ),
        ([], None, "", set()),
    ],
    ids=["as-before", "monorepo", "one-decided", "not-had", "not-kept", "newest-failed", "new"],
)
def test_files_that_the_function_has_are_sent_until_funcignore_decides(
    server, tmp_path, capsys, revisions, code, own, kept
):
    files = {
        "parser.py": "def handler(event): ...",
        ".env": "A=1",
        "data/rates.json": "1",
        ".gitignore": "data/",
    }
    for name, text in {**files, ".funcignore": own}.items():
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).write_text(text)
    asked = [code] if revisions else []
    server.answers = [answer(revisions=revisions), *asked, answer(404), answer(201, bucket="b", key="k")]
    server.answers.append(answer(422, error="enough"))

    main(["deploy", str(tmp_path), "--name", "a/f", "--server", server.url])

    (sent,) = (body for method, *_, body in server.seen if method == "PUT")
    with tarfile.open(fileobj=io.BytesIO(sent)) as packed:
        assert {".env", "data/rates.json"} & {*packed.getnames()} == kept
    said = capsys.readouterr().err.partition("sent, as the function has them: ")[2].partition(" (")[0]
    assert {*filter(None, said.replace("data/", "data/rates.json").split(", "))} == kept


@pytest.mark.parametrize(
    ("said", "runtime"),
    [
        ("python3.10", {"language": "python", "version": "3.10"}),
        ("nodejs20.x", {"language": "nodejs", "version": "20"}),
        ("go", {"language": "go", "version": ""}),
    ],
)
def test_runtimes_are_named_as_here_and_as_by_aws(server, tmp_path, said, runtime):
    (tmp_path / "parser.py").write_text("def handler(event): ...")
    known = {"knative-lambda-bucket": "b", "knative-lambda-key": "k"}
    server.answers = [answer(404), answer(200, known), answer(422, error="enough")]

    main(["deploy", str(tmp_path), "--name", "a/f", "--runtime", said, "--server", server.url])

    (event,) = (body for method, *_, body in server.seen if method == "POST")
    assert json.loads(event)["data"]["spec"]["runtime"] == runtime


@pytest.mark.parametrize(("words", "reply", "sends"), [([], "n", 0), ([], "y", 1), (["--yes"], "", 1)])
def test_a_deployment_over_a_colleagues_commit_is_asked_for(
    server, tmp_path, capsys, monkeypatch, words, reply, sends
):
    (tmp_path / "parser.py").write_text("def handler(event): ...")
    commit = {"id": "a1b2c3d" + "0" * 33, "author": "Ben", "subject": "new prices"}
    known = {"knative-lambda-bucket": "b", "knative-lambda-key": "k"}
    server.answers = [answer(revisions=[{**READY, "commit": commit}]), answer(200, known)]
    server.answers.append(answer(422, error="enough"))
    monkeypatch.setattr(git, "lacks", lambda given, seen: seen == commit)
    for module in (deploy, prompts):
        monkeypatch.setattr(module, "can_ask", lambda *_: True)
    monkeypatch.setattr("sys.stdin", io.StringIO(reply))

    main(["deploy", str(tmp_path), "--name", "a/f", "--server", server.url, *words])

    told = "revision 2 of a/f has a commit that is not in this folder: new prices (a1b2c3d, Ben)"
    assert told in capsys.readouterr().err
    assert sum(method == "POST" for method, *_ in server.seen) == sends


@pytest.mark.parametrize(
    ("code", "sent"),
    [("pass", {"parser.py"}), ("open('function.yaml')", {"parser.py", "function.yaml"})],
)
def test_function_yaml_is_code_only_where_the_code_names_it(tmp_path, code, sent):
    files = {name: tmp_path / name for name in ("parser.py", "function.yaml")}
    files["parser.py"].write_text(code)
    files["function.yaml"].write_text("spec: {}")

    assert set(deploy._code(files, tmp_path)) == sent
