"""Checks whether a cluster meets a stack's requirements, and prints installation commands.

It changes nothing.

It looks at Kubernetes' version, the account's rights, operators, free room, a StorageClass, where the gateway
of functions is, whether storage outside of AWS can hold durable runs, and whether Secrets are encrypted in
etcd, as far as that can be seen. After the first `up` it also names objects that are gone, are being deleted
or do not work, such as RabbitMQ, and says whether network policies are enforced: the service tries a
connection that they close. Operators are recognised by the name of their Deployment or image; others count as
missing.
"""
