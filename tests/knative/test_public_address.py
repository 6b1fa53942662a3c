"""A public function behind a DomainMapping, with a certificate and a token."""

import base64
import secrets

from tests.knative import gateway
from tests.knative.functions import DOMAIN, SECONDS, TENANT
from tests.node.servers import applied
from tests.waiting import eventually

HOST = f"{TENANT}-shop.{DOMAIN}"
MAPPING = f"/apis/serving.knative.dev/v1beta1/namespaces/{{}}/domainmappings/{HOST}"


def test_a_public_address_requires_its_token_and_closes_on_deletion(create_function, environment, server):
    function, token = create_function("shop"), secrets.token_hex(16)
    metadata = {"name": f"function-{TENANT}-shop", "namespace": environment.namespace}
    secret = {"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "stringData": {"TOKEN": token}}
    with applied(server, [secret]):
        function.deploy(
            "def handler(event):\n    return 'welcome'\n",
            env=[
                {"name": "TOKEN", "valueFrom": {"secretKeyRef": {"name": metadata["name"], "key": "TOKEN"}}}
            ],
            http={"public": True, "tokenFrom": "TOKEN"},
        )
        eventually(
            lambda: (status := function.describe())["public_url"] and not status["address_problem"], SECONDS
        )
        certificate = environment.get(f"/api/v1/namespaces/{{}}/secrets/{HOST}")
        ca = base64.b64decode(certificate["data"]["ca.crt"]).decode()
        authorized = {"Authorization": f"Bearer {token}"}

        def get(headers: dict[str, str]) -> tuple[int, str]:
            return gateway.get_from_outside(server, HOST, headers, ca)

        assert function.describe()["public_url"] == f"https://{HOST}"
        status, body = get(authorized)
        assert (status, "welcome" in body) == (200, True)
        assert get({})[0] == 401
        assert get({"Authorization": f"Bearer {secrets.token_hex(16)}"})[0] == 401
        assert get({**authorized, "Ce-Type": "order.paid"})[0] == 403
        assert gateway.get_from_outside(server, HOST)[0] == 301

        function.delete()

        eventually(lambda: not environment.exists(MAPPING), SECONDS)
        eventually(lambda: gateway.get_from_outside(server, HOST)[0] == 404)
