"""Two revisions are compared, code and configuration."""

import io
import tarfile

from kn_lambda.errors import Exit
from kn_lambda.main import main
from tests.kn_lambda.scripted_service import answer


def code(text):
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w") as archive:
        member = tarfile.TarInfo("parser.py")
        member.size = len(text)
        archive.addfile(member, io.BytesIO(text))
    return 200, {"content-type": "application/gzip"}, packed.getvalue()


def test_the_last_two_revisions_are_compared_line_by_line(server, capsys):
    revisions = [
        {"revision": number, "image_uri": "i", "handler": "h", "configuration": {"env": {"N": number}}}
        for number in (2, 1)
    ]
    server.answers = [answer(revisions=revisions), code(b"same\nold\n"), code(b"same\nnew\n")]

    assert main(["diff", "demo/hello", "--server", server.url]) == Exit.DONE

    lines = capsys.readouterr().out.splitlines()
    assert "--- parser.py (revision 1)" in lines
    assert [line for line in lines if line[0] in "+-" and line[1] not in "+-"] == [
        *("-old", "+new"),
        *('-   "N": 1', '+   "N": 2'),
    ]


def test_changes_by_others_are_named_with_both_values(server, capsys):
    changed = {"path": "spec.replicas", "recorded": 1, "found": 5}
    resource = {"change": "changed", "kind": "Service", "name": "hello", "properties": [changed]}
    server.answers = [answer(drift={"resources": [resource]})]

    assert main(["diff", "demo/hello", "--drift", "--server", server.url]) == Exit.DONE

    assert capsys.readouterr().out == "changed Service hello\n    spec.replicas: 1 → 5\n"
