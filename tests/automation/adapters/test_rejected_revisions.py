"""Revisions are listed once, and then followed through their changes."""

from unittest.mock import Mock

from automation.adapters.kubernetes.rejected_revisions import RejectedRevisions
from kn_common.kubernetes_client.rest import Gone
from tests.automation.instances import define_revision


def revision(name, version, reason="FailedCreate"):
    return define_revision(reason) | {"metadata": {"name": name, "resourceVersion": version}}


def test_changes_apply_until_the_version_expires():
    client = Mock()
    client.list.side_effect = [
        {"items": [revision("a", "1"), revision("healthy", "1", "")], "metadata": {"continue": "more"}},
        {"items": [revision("b", "2")], "metadata": {"resourceVersion": "2"}},
        {"items": [], "metadata": {"resourceVersion": "9"}},
    ]
    client.watch.side_effect = [
        [
            ("MODIFIED", revision("a", "3", "")),
            ("DELETED", revision("b", "4")),
            ("ADDED", revision("c", "5")),
        ],
        [("BOOKMARK", {"metadata": {"resourceVersion": "6"}})],
        Gone(410, "Expired", "too old"),
    ]
    rejected = RejectedRevisions(client, "/revisions")

    names = [[each["metadata"]["name"] for each in rejected.read()] for _ in range(4)]

    assert names == [["a", "b"], ["c"], ["c"], []]
    assert [call.args[1] for call in client.watch.call_args_list] == ["2", "5", "6"]
