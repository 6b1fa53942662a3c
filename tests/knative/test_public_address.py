"""A public function and the API behind DomainMappings, with a certificate and a token."""

import base64
import contextlib
import secrets
import ssl

from tests.knative import gateway
from tests.knative.functions import API_HOST, DOMAIN, SECONDS, TENANT
from tests.node.environment import DEPLOYER
from tests.node.servers import applied
from tests.support.waiting import eventually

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


def test_the_api_host_requires_a_token(environment, server):
    secret = f"/api/v1/namespaces/{{}}/secrets/{API_HOST}"
    eventually(lambda: environment.exists(secret), SECONDS)
    ca = base64.b64decode(environment.get(secret)["data"]["ca.crt"]).decode()
    authorized = {"Authorization": f"Bearer {DEPLOYER}"}

    def get(path: str, headers: dict[str, str]) -> int | None:
        with contextlib.suppress(ssl.SSLError):  # The gateway has not loaded the certificate yet.
            return gateway.get_from_outside(server, API_HOST, headers, ca, path)[0]
        return None

    eventually(lambda: get("/whoami", authorized) == 200, SECONDS)
    assert [get(path, {}) for path in ("/whoami", "/ready", "/metrics")] == [401, 401, 404]
    assert gateway.get_from_outside(server, API_HOST, authorized, path="/whoami")[0] == 301
