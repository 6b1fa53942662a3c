"""Which firewall rules `cluster down` removes."""

from tests.infrastructure.host import plan_rule_removal

SAVED_RULES = """*nat
:POSTROUTING ACCEPT [0:0]
:DOCKER - [0:0]
:KUBE-SERVICES - [0:0]
-A OUTPUT -m comment --comment "service portals" -j KUBE-SERVICES
-A OUTPUT -j DOCKER
-A POSTROUTING -s 172.17.0.0/16 -j MASQUERADE
-A POSTROUTING -s 10.244.0.0/24 -m comment --comment kube-testcluster -j MASQUERADE
-A KUBE-SERVICES -j KUBE-NODEPORTS
COMMIT
"""


def test_keeps_the_rules_of_other_programs():
    assert plan_rule_removal(SAVED_RULES).splitlines() == [
        "*nat",
        '-D OUTPUT -m comment --comment "service portals" -j KUBE-SERVICES',
        "-D POSTROUTING -s 10.244.0.0/24 -m comment --comment kube-testcluster -j MASQUERADE",
        "-F KUBE-SERVICES",
        "-X KUBE-SERVICES",
        "COMMIT",
    ]
