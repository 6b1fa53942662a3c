"""The types of the JSON that the REST API returns for functions, runs, plans and builds.

The control plane builds these documents, and the console and the CLI read them, so mypy checks both sides
against one definition. A test compares the types with service/openapi.yaml. They are plain dictionaries at
run time, and this package imports only the standard library, so that the CLI starts fast.

The types describe this release. A CLI may talk to an older control plane, so it reads newer keys with `get`.
Times are RFC 3339 in UTC.
"""
