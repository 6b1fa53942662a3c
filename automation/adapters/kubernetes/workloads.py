"""Lists the objects that can start containers, so that their images are kept."""

from collections.abc import Iterator

from automation.adapters.kubernetes.client import NamespaceClient, translate_errors
from automation.ports import Json


class KubernetesWorkloads(NamespaceClient):
    """See Workloads."""

    _ERROR_PREFIX = "cannot list the workloads that use images"

    def list_all(self) -> Iterator[Json]:
        with translate_errors(self._ERROR_PREFIX):
            for path in (self._path("/apis/serving.knative.dev/v1", "revisions"), self._jobs, self._pods):
                yield from self._client.pages(path)
