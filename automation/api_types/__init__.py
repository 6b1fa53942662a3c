"""The types of the JSON that the REST API returns for functions, runs, plans and builds.

The control plane builds these documents, and the console and the CLI read them, so mypy checks both sides
against one definition. A test compares the types with service/openapi.yaml. They are plain dictionaries at
run time, and this package imports only the standard library, so that the CLI starts fast.

A CLI may talk to the previous release, so it reads the keys that this release has added with `get`.
Times are RFC 3339 in UTC.
"""
