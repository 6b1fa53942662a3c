"""API paths and type tokens of kinds."""

from engine.kubernetes.objects.kinds import builtin_kind, custom_kind, parse_token


def test_builtin_kinds_need_no_discovery():
    deployment, node = builtin_kind("apps/v1", "Deployment"), builtin_kind("v1", "Node")

    assert deployment.path("shop", "web") == "/apis/apps/v1/namespaces/shop/deployments/web"
    assert node.path(None, "one") == "/api/v1/nodes/one"
    assert builtin_kind("example.com/v1", "Zone") is None


def test_crd_determines_api_path():
    names = {"kind": "Zone", "plural": "zones"}
    kind = custom_kind({"group": "example.com", "names": names, "scope": "Cluster"}, "v1")

    assert kind.path(None, "a") == "/apis/example.com/v1/zones/a"


def test_tokens_name_version_and_kind():
    assert parse_token("kubernetes:core/v1:Pod") == ("v1", "Pod")
    assert parse_token("kubernetes:apps/v1:Deployment") == ("apps/v1", "Deployment")
