"""How `upgrade --containing` matches the packages of an SBOM."""

import pytest

from kn_lambda.api.sbom import PackageQuery
from kn_lambda.errors import CommandError

FROM_OPENSSL = [{"name": "aquasecurity:trivy:SrcName", "value": "openssl"}]


@pytest.mark.parametrize(
    ("query", "version", "matches"),
    [
        ("openssl", "1", True),
        ("openssl<3.0.19", "3.0.9", True),
        ("openssl<3.0.19", "3.0.19-1~deb12u1", False),
        ("openssl<=3.0.19", "1:3.0.19-r2", True),
        ("openssl<3.0.17-1~deb12u3", "3.0.17-1~deb12u2", True),
        ("openssl<3.0.17-1", "3.0.17-1~deb12u2", True),
        ("openssl<3.0.19-1", "3.0.0-1", True),
        ("openssl<3.5.1-r1", "3.5-r7", True),
        ("openssl<=1.2.13", "1:1.2.13.dfsg-1", True),
        ("openssl<3.5.1-r1", "3.5.1-r0", True),
        ("openssl<1.1.1w", "1.1.1n-0+deb11u5", True),
        ("openssl>1.1.1", "1.1.1b", True),
        ("openssl >= 3, < 3.1", "1.1.1", False),
        ("openssl<2.0.0", "2.0.0rc1", True),
        ("openssl<2.0.0", "2.0.0-beta.1", True),
        ("openssl==2", "v2.0.0", True),
        ("openssl<2", "", True),
        ("OpenSSL<4", "3", True),
        ("ssl<4", "3", False),
    ],
)
def test_compares_versions(query, version, matches):
    sbom = {"components": [{"name": "libssl3", "version": version, "properties": FROM_OPENSSL}]}
    assert bool(PackageQuery.parse(query).find(sbom)) == matches


def test_finds_a_nested_package_with_a_scope():
    sbom = {
        "components": [{"name": "app", "components": [{"group": "@aws", "name": "s3", "version": "3.1"}]}]
    }
    assert PackageQuery.parse("@aws/s3<4").find(sbom) == "s3 3.1"


@pytest.mark.parametrize("query", ["", "<3", "openssl<", "openssl=3", "openssl 3", "openssl<3,"])
def test_rejects_an_invalid_query(query):
    with pytest.raises(CommandError, match="allowed comparisons"):
        PackageQuery.parse(query)
