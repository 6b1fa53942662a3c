"""Whether the cluster enforces the NetworkPolicies on which tenant isolation depends."""

from typing import Final

POLICIES: Final = "network-policies"
"""The task that tests the policies, and stores one of the next two values."""
ENFORCED: Final = "enforced"
IGNORED: Final = "ignored"
UNKNOWN: Final = "unknown"
OFF: Final = "off"
"""The stack does not isolate tenants."""

ENFORCEMENT_REMEDY: Final = (
    "install a network plugin that enforces NetworkPolicies; on EKS, set enableNetworkPolicy in the add-on "
    "vpc-cni; with EKS Auto Mode, set enable-network-policy-controller in the ConfigMap "
    "kube-system/amazon-vpc-cni; on EKS, the cluster must also use IPv4; "
    "see docs/operations/networking.md#amazon-vpc-cni"
)
