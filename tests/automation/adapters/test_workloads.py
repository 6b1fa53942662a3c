"""The listing of the workloads that keep images."""

from contextlib import closing

import pytest

from automation.adapters.kubernetes.workloads import KubernetesWorkloads
from automation.errors import DependencyUnavailable
from components.constants.engines import EMBEDDED
from components.manifests import rbac
from tests.automation.environments import settings
from tests.support.tinyserver import Response, TinyServer, status


def test_lists_what_the_role_allows_and_reports_failures():
    allowed = {
        name for rule in rbac.service_rules(EMBEDDED) if "list" in rule["verbs"] for name in rule["resources"]
    }
    with (
        TinyServer() as server,
        closing(KubernetesWorkloads(settings(kubeconfig=server.kubeconfig()))) as workloads,
    ):
        server.handler = lambda request: Response(200, {"metadata": {}, "items": [{"path": request.path}]})
        kinds = {item["path"].rpartition("/")[2] for item in workloads.list_all()}
        assert kinds == {"revisions", "jobs", "pods"} <= allowed

        server.answers.append(status(403, "Forbidden", "no access"))
        with pytest.raises(DependencyUnavailable, match="cannot list the workloads"):
            list(workloads.list_all())
