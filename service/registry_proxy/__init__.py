"""The registry proxy, a sidecar of build pods with `tenantIsolation`.

It holds the registry's credentials, so that the container that runs a tenant's code needs none. `access`
decides what a build may read and write. `app` translates the OCI distribution API into those decisions.
"""
