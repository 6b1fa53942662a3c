"""Checks whether a cluster meets a stack's requirements, and prints installation commands.

The doctor changes nothing. It checks the Kubernetes version, permissions, operators, free capacity, the
nodes' restrictions, the StorageClass, the gateway's location, conditional writes in non-AWS storage, and
Secret encryption in etcd where that is visible.

After the first `up` it also reports objects that are missing, terminating or not ready. It reports whether
NetworkPolicies are enforced, which the control plane tests with a connection that they should block.

Operators are recognised by their Deployment or image name. An operator with another name is reported as
missing.
"""
