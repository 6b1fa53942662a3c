"""A revision is traced back to its event, code and build."""

from kn_lambda.errors import Exit
from kn_lambda.main import main
from tests.kn_lambda.scripted_service import answer


def test_the_origin_of_a_revision_is_told_line_by_line(server, capsys):
    server.answers = [
        answer(revisions=[{"revision": 4, "by": "Ada"}]),
        answer(event={"id": "e-1", "source": "ci"}, build=None),
    ]

    assert main(["why", "demo/hello@4", "--server", server.url]) == Exit.DONE

    assert capsys.readouterr().out == "by            Ada\nevent.id      e-1\nevent.source  ci\n"
    assert server.seen[1][1] == "/functions/demo/hello/revisions/4/provenance"


def test_a_function_without_a_revision_has_no_origin_yet(server, capsys):
    server.answers = [answer(revision=None)]
    assert main(["why", "demo/hello", "--server", server.url]) == Exit.UNKNOWN
    assert "has no revision yet" in capsys.readouterr().err
