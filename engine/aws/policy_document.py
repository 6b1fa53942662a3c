"""`aws:iam/getPolicyDocument`: builds an IAM policy document from typed statements.

Format and order are terraform's: internal/service/iam/{policy_document_data_source,policy_model}.go.
"""

import json
import zlib
from typing import Any

from engine.aws.schema import Json
from engine.provider import ProviderError

_VERSION = "2012-10-17"
_LISTS = (
    ("actions", "Action"),
    ("notActions", "NotAction"),
    ("resources", "Resource"),
    ("notResources", "NotResource"),
)  # fmt: skip
_PRINCIPALS = (("principals", "Principal"), ("notPrincipals", "NotPrincipal"))


def policy_document(args: Json) -> Json:
    """Return the arguments with `json`, `minifiedJson` and `id`. Raises ProviderError for duplicate Sids."""
    inline = _merge_statements([], [_statement(item) for item in args.get("statements") or ()], replace=False)
    merged: list[Json] = []
    for source in args.get("sourcePolicyDocuments") or ():
        merged = _merge_statements(merged, _statements_of(source), replace=False)
    merged = _merge_statements(merged, inline, replace=True)
    for override in args.get("overridePolicyDocuments") or ():
        merged = _merge_statements(merged, _statements_of(override), replace=True)
    policy_id = args.get("policyId")
    head = {"Version": args.get("version") or _VERSION, **({"Id": policy_id} if policy_id else {})}
    document: Json = {**head, "Statement": merged}
    text = json.dumps(document, indent=2)
    return {
        **args,
        "id": str(zlib.crc32(text.encode())),
        "json": text,
        "minifiedJson": json.dumps(document, separators=(",", ":")),
        "version": document["Version"],
    }


def _statement(statement: Json) -> Json:
    result: Json = {"Sid": statement["sid"]} if statement.get("sid") else {}
    result["Effect"] = statement.get("effect") or "Allow"
    result |= {api: _items(statement[name]) for name, api in _LISTS if statement.get(name)}
    result |= {api: _principal(statement[name]) for name, api in _PRINCIPALS if statement.get(name)}
    if statement.get("conditions"):
        result["Condition"] = _conditions(statement["conditions"])
    return result


def _items(values: list[str]) -> Any:
    """Return a single item unwrapped, or several in descending order, as Terraform does."""
    texts = [_variables(value) for value in values]
    return texts[0] if len(texts) == 1 else sorted(texts, reverse=True)


def _variables(value: str) -> str:
    """Convert IAM policy variables from `&{...}` to `${...}`.

    Users write `&{...}` so that other tools do not expand the variables.
    """
    return value.replace("&{", "${")


def _principal(principals: list[Json]) -> Any:
    by_type: dict[str, list[str]] = {}
    for item in principals:
        by_type.setdefault(item["type"], []).extend(item["identifiers"])
    if by_type == {"*": ["*"]}:
        return "*"
    return {kind: _items(by_type[kind]) for kind in sorted(by_type)}


def _conditions(conditions: list[Json]) -> Json:
    by_test: dict[str, dict[str, list[str]]] = {}
    for item in conditions:
        values = map(_variables, item["values"])
        by_test.setdefault(item["test"], {}).setdefault(item["variable"], []).extend(values)
    return {
        test: {
            variable: values[0] if len(values) == 1 else values for variable, values in sorted(tests.items())
        }
        for test, tests in sorted(by_test.items())
    }


def _statements_of(text: str) -> list[Json]:
    try:
        statements = json.loads(text).get("Statement", [])
    except (ValueError, AttributeError) as error:
        raise ProviderError(f"a source or override policy document is not a JSON policy: {error}") from error
    return statements if isinstance(statements, list) else [statements]


def _merge_statements(before: list[Json], added: list[Json], *, replace: bool) -> list[Json]:
    """Merge two lists of statements.

    If `replace` is set, a statement replaces an earlier one with the same Sid. Otherwise a duplicate Sid
    raises ProviderError.
    """
    result = list(before)
    for statement in added:
        sid = statement.get("Sid")
        positions = [index for index, existing in enumerate(result) if sid and existing.get("Sid") == sid]
        if positions and not replace:
            raise ProviderError(f"two statements have the Sid {sid!r}; each Sid must be unique")
        if positions:
            result[positions[0]] = statement
        else:
            result.append(statement)
    return result
