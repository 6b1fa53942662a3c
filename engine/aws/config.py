"""The configuration of an AWS provider (`aws:*` in the stack configuration).

Names match pulumi-aws 7 (sdk/python/pulumi_aws/provider.py). Non-string values may be JSON strings, because
Pulumi passes provider configuration that way.
"""

import difflib
import json
from dataclasses import dataclass, field
from typing import Any, Final

from engine.provider import CheckFailure, DiffKind, DiffResult, Properties, PropertyDiff
from engine.values.model import Secret, contains_unknown, unwrap
from kn_common.durations import parse_go_duration

_STRINGS: Final = {
    "region": "region",
    "profile": "profile",
    "accessKey": "access_key",
    "secretKey": "secret_key",
    "token": "token",
    "customCaBundle": "custom_ca_bundle",
    "retryMode": "retry_mode",
    "stsRegion": "sts_region",
}
_FLAGS: Final = {
    "insecure": "insecure",
    "s3UsePathStyle": "s3_use_path_style",
    "useFipsEndpoint": "use_fips_endpoint",
    "useDualstackEndpoint": "use_dualstack_endpoint",
}
_LISTS: Final = {
    "allowedAccountIds": "allowed_account_ids",
    "forbiddenAccountIds": "forbidden_account_ids",
    "sharedConfigFiles": "shared_config_files",
    "sharedCredentialsFiles": "shared_credentials_files",
}
_OBJECTS: Final = (
    "assumeRoles",
    "assumeRoleWithWebIdentity",
    "defaultTags",
    "endpoints",
    "ignoreTags",
    "maxRetries",
)
_IGNORED: Final = (
    "skipCredentialsValidation",
    "skipRegionValidation",
    "skipRequestingAccountId",
    "skipMetadataApiCheck",
    "userAgents",
)
"""Settings without effect, because this provider never does the work that they skip or change."""
_UNSUPPORTED: Final = (
    "ec2MetadataServiceEndpoint",
    "ec2MetadataServiceEndpointMode",
    "httpProxy",
    "httpsProxy",
    "noProxy",
    "s3UsEast1RegionalEndpoint",
    "tagPolicyCompliance",
    "tokenBucketRateLimiterCapacity",
)
_SECRET: Final = ("accessKey", "secretKey", "token")
_KNOWN: Final = (*_STRINGS, *_FLAGS, *_LISTS, *_OBJECTS, *_IGNORED)
SERVICES: Final = {
    "s3": "s3",
    "s3api": "s3",
    "ecr": "ecr",
    "eks": "eks",
    "iam": "iam",
    "kms": "kms",
    "sqs": "sqs",
    "sts": "sts",
    "secretsmanager": "secretsmanager",
}
"""Services with a configurable endpoint. Maps pulumi-aws names to botocore names."""


@dataclass(frozen=True, kw_only=True)
class AssumedRole:
    """A role to assume, with the session's name, external id and duration in seconds."""

    role_arn: str
    session_name: str = "pulumi"
    external_id: str = ""
    policy: str = ""
    policy_arns: tuple[str, ...] = ()
    duration: int = 3600
    web_identity_token: str = field(default="", repr=False)
    web_identity_token_file: str = ""

    @property
    def by_token(self) -> bool:
        """Whether a web identity token is used instead of credentials."""
        return bool(self.web_identity_token or self.web_identity_token_file)


@dataclass(frozen=True, kw_only=True)
class Settings:
    """The typed settings of a provider. Equal settings share connections."""

    region: str = ""
    profile: str = ""
    access_key: str = field(default="", repr=False)
    secret_key: str = field(default="", repr=False)
    token: str = field(default="", repr=False)
    custom_ca_bundle: str = ""
    retry_mode: str = ""
    sts_region: str = ""
    max_retries: int = 0
    """Maximum attempts per request. 0 for the default."""
    insecure: bool = False
    s3_use_path_style: bool = False
    use_fips_endpoint: bool = False
    use_dualstack_endpoint: bool = False
    allowed_account_ids: tuple[str, ...] = ()
    forbidden_account_ids: tuple[str, ...] = ()
    shared_config_files: tuple[str, ...] = ()
    shared_credentials_files: tuple[str, ...] = ()
    roles: tuple[AssumedRole, ...] = ()
    """Roles to assume, in order."""
    endpoints: tuple[tuple[str, str], ...] = ()
    default_tags: tuple[tuple[str, str], ...] = ()
    ignored_tags: tuple[str, ...] = ()
    ignored_prefixes: tuple[str, ...] = ()

    def endpoint(self, service: str) -> str | None:
        """Return the configured endpoint of a service, by botocore's name."""
        return dict(self.endpoints).get(service)

    def ignores(self, tag: str) -> bool:
        """Return whether a tag is ignored: neither recorded nor removed."""
        return tag in self.ignored_tags or tag.startswith(self.ignored_prefixes)


def check_settings(news: Properties) -> tuple[CheckFailure, ...]:
    """Return the invalid and unsupported provider inputs."""
    provided = {name: value for name, value in unwrap(news).items() if value not in (None, "")}
    failures = [_unknown_setting_failure(name) for name in provided if name not in _KNOWN]
    for name, value in provided.items():
        if name in _KNOWN and not contains_unknown(value):
            failures += [CheckFailure(name, reason) for reason in _problems(name, value)]
    return tuple(failures)


def checked_settings(news: Properties) -> Properties:
    """Return provider inputs with pulumi-aws' defaults, and with credentials marked as secret."""
    defaults = {"skipCredentialsValidation": "false", "skipRegionValidation": "true"}
    inputs = {**defaults, **{name: value for name, value in news.items() if value is not None}}
    return {
        name: Secret(value) if name in _SECRET and not isinstance(value, Secret) else value
        for name, value in inputs.items()
    }


def diff_settings(olds: Properties, news: Properties) -> DiffResult:
    """Return the changed settings. They never replace resources.

    Since pulumi-aws 7 each regional resource has its own `region`, which its own diff compares.
    """
    old, new = unwrap(olds), unwrap(news)
    names = tuple(
        sorted(
            name
            for name in old.keys() | new.keys()
            if _value(name, old.get(name)) != _value(name, new.get(name))
        )
    )
    detailed = {name: PropertyDiff(DiffKind.between(old, new, name), input_diff=True) for name in names}
    return DiffResult(changes=bool(names), diffs=names, detailed=detailed)


def settings_of(inputs: Properties) -> Settings:
    """Return the settings of checked provider inputs."""
    plain = {name: _value(name, value) for name, value in unwrap(inputs).items() if value not in (None, "")}
    values: dict[str, Any] = {
        _STRINGS[name]: _string(value) for name, value in plain.items() if name in _STRINGS
    }
    values |= {_FLAGS[name]: bool(value) for name, value in plain.items() if name in _FLAGS}
    values |= {_LISTS[name]: tuple(map(_string, value)) for name, value in plain.items() if name in _LISTS}
    ignored = plain.get("ignoreTags") or {}
    return Settings(
        **values,
        max_retries=int(plain.get("maxRetries") or 0),
        roles=_roles(plain),
        endpoints=_endpoints(plain.get("endpoints") or []),
        default_tags=tuple(sorted(((plain.get("defaultTags") or {}).get("tags") or {}).items())),
        ignored_tags=tuple(ignored.get("keys") or ()),
        ignored_prefixes=tuple(ignored.get("keyPrefixes") or ()),
    )


def _unknown_setting_failure(name: str) -> CheckFailure:
    if name in _UNSUPPORTED:
        return CheckFailure(name, f"aws:{name} is not supported by the standalone engine; remove it")
    matches = difflib.get_close_matches(name, _KNOWN, 1)
    hint = f"did you mean {matches[0]}?" if matches else f"supported settings: {', '.join(sorted(_KNOWN))}"
    return CheckFailure(name, f"aws:{name} is not a setting of the AWS provider; {hint}")


def _problems(name: str, value: Any) -> list[str]:
    """Return the errors of one known setting."""
    parsed = _parse_json(value)
    if name in _STRINGS:
        return [] if isinstance(value, str | int) else [f"aws:{name} must be a string"]
    if name in _FLAGS or name in _IGNORED[:-1]:
        return [] if isinstance(parsed, bool) else [f"aws:{name} is {value!r}; it must be true or false"]
    if name in _LISTS:
        return [] if isinstance(parsed, list) else [f"aws:{name} must be a JSON list"]
    return _object_problems(name, parsed)


def _object_problems(name: str, parsed: Any) -> list[str]:
    if name == "maxRetries":
        is_valid = isinstance(parsed, int) and not isinstance(parsed, bool) and parsed >= 0
        return [] if is_valid else ["aws:maxRetries must be a non-negative integer"]
    if name == "endpoints":
        return _endpoint_problems(parsed)
    if name == "assumeRoles":
        return _role_problems(name, parsed if isinstance(parsed, list) else [None])
    if name == "assumeRoleWithWebIdentity":
        return _role_problems(name, [parsed])
    if name in ("defaultTags", "ignoreTags") and not isinstance(parsed, dict):
        return [f"aws:{name} must be a JSON object"]
    return []


def _endpoint_problems(parsed: Any) -> list[str]:
    if not isinstance(parsed, list) or not all(isinstance(item, dict) for item in parsed):
        return ['aws:endpoints must be a JSON list of objects, such as [{"s3": "https://..."}]']
    unknown = sorted({name for item in parsed for name in item if name not in SERVICES})
    supported = ", ".join(SERVICES)
    return (
        [f"aws:endpoints contains {', '.join(unknown)}; supported services: {supported}"] if unknown else []
    )


def _role_problems(name: str, roles: list[Any]) -> list[str]:
    allowed = {
        "roleArn",
        "sessionName",
        "externalId",
        "policy",
        "policyArns",
        "duration",
        "webIdentityToken",
        "webIdentityTokenFile",
    }
    problems = []
    for role in roles:
        if not isinstance(role, dict) or not role.get("roleArn"):
            problems.append(
                f'aws:{name} must specify a role in JSON, such as {{"roleArn": "arn:aws:iam::..."}}'
            )
        elif unknown := sorted(role.keys() - allowed):
            problems.append(
                f"aws:{name} contains {', '.join(unknown)}; supported keys: {', '.join(sorted(allowed))}"
            )
    return problems


def _roles(plain: dict[str, Any]) -> tuple[AssumedRole, ...]:
    configured = [plain.get("assumeRoleWithWebIdentity"), *(plain.get("assumeRoles") or [])]
    return tuple(_role(role) for role in configured if role)


def _role(role: dict[str, Any]) -> AssumedRole:
    return AssumedRole(
        role_arn=role["roleArn"],
        session_name=role.get("sessionName") or "pulumi",
        external_id=role.get("externalId") or "",
        policy=role.get("policy") or "",
        policy_arns=tuple(role.get("policyArns") or ()),
        duration=int(parse_go_duration(role.get("duration") or "1h")),
        web_identity_token=role.get("webIdentityToken") or "",
        web_identity_token_file=role.get("webIdentityTokenFile") or "",
    )


def _endpoints(configured: list[dict[str, str]]) -> tuple[tuple[str, str], ...]:
    return tuple(
        sorted(
            (SERVICES[name], url)
            for item in configured
            for name, url in item.items()
            if url and name in SERVICES
        )
    )


def _value(name: str, value: Any) -> Any:
    return value if name in _STRINGS else _parse_json(value)


def _parse_json(value: Any) -> Any:
    """Parse a JSON string. Other values are returned unchanged."""
    if not isinstance(value, str):
        return value
    try:
        return json.loads(value)
    except ValueError:
        return value


def _string(value: Any) -> str:
    return value if isinstance(value, str) else str(value)
