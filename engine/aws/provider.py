"""The AWS provider: Pulumi's resource calls, based on the tables of the resource types.

Interchangeable with pulumi-aws 7: it uses the same tokens, properties and ids, and finds the same changes.
The other modules of this package implement the types.
"""

import contextlib
import time
from collections.abc import Callable, Iterator
from typing import Final

from engine.aws import diff, functions
from engine.aws.check import check_inputs
from engine.aws.client import Aws, ServiceError, Session
from engine.aws.config import Settings, check_settings, checked_settings, diff_settings, settings_of
from engine.aws.diff import DEFAULTS, preview_outputs
from engine.aws.refresh import imported_inputs, refreshed_inputs
from engine.aws.schema import Change, Created, Json, ResourceType
from engine.aws.types import TYPES, unsupported_type_message
from engine.provider import (
    CREATION_ID,
    CheckFailure,
    CheckResult,
    CreateResult,
    DiffResult,
    OutcomeUnknown,
    OwnerUnknown,
    PartialFailure,
    Properties,
    ProviderError,
    ReadResult,
    ResourceGone,
)
from engine.state.urns import parse
from engine.values.model import Secret, unwrap

SessionFor = Callable[[Settings], Session]

_TIMEOUT_SECONDS: Final = 1200.0
"""Timeout of one call if customTimeouts is not set. Matches Terraform's default."""
_CONSISTENCY_TIMEOUT_SECONDS: Final = 10.0
"""Maximum time to poll after a write until a read returns the new values."""
_MIN_SERVER_ERROR: Final = 500
CREATION_TAG: Final = "engine.notifi.network/creation-id"
"""The tag that proves which create call made a resource. It is never recorded, so it causes no diff."""
_MAX_TAGS: Final = 50


class AwsProvider:
    """One configured provider instance. Instances share sessions, which `session_for` returns."""

    def __init__(self, session_for: SessionFor) -> None:
        self._session_for = session_for
        self._settings = Settings()
        self._account_checked = False

    def check_config(self, urn: str, olds: Properties, news: Properties) -> CheckResult:
        """Reject malformed, unknown and unsupported configuration."""
        return CheckResult(inputs=checked_settings(news), failures=check_settings(news))

    def diff_config(self, urn: str, olds: Properties, news: Properties) -> DiffResult:
        """Return the changed settings.

        They do not replace resources, because each one compares its own region.
        """
        return diff_settings(olds, news)

    def configure(self, inputs: Properties) -> None:
        """Set the configuration. Makes no calls and does not import boto3."""
        self._settings = settings_of(inputs)

    def check(self, *, urn: str, olds: Properties, news: Properties, random_seed: bytes) -> CheckResult:
        """Add names, defaults and the provider's tags, and reject unknown types and properties."""
        token = parse(urn).type
        kind = TYPES.get(token)
        if kind is None:
            return CheckResult(inputs=news, failures=(CheckFailure("", unsupported_type_message(token)),))
        tags = dict(self._settings.default_tags)
        return check_inputs(kind, urn=urn, olds=olds, news=news, seed=random_seed, default_tags=tags)

    def diff(
        self,
        *,
        urn: str,
        id: str,
        old_inputs: Properties,
        old_outputs: Properties,
        news: Properties,
        ignore_changes: tuple[str, ...] = (),
    ) -> DiffResult:
        """Compare with the recorded outputs. Makes no calls."""
        kind, old, new = _kind(urn), unwrap(old_outputs), unwrap(news)
        if kind.regional and "region" not in new and self._settings.region and old.get("region"):
            new = {**new, "region": self._settings.region}
        result = diff.compare(kind, old, new, ignore_changes)
        reason = (
            kind.forbidden(old, new) if kind.forbidden and result.changes and not result.replaces else None
        )
        if reason:
            raise ProviderError(reason)
        return result

    def create(
        self, *, urn: str, inputs: Properties, timeout: float | None = None, preview: bool = False
    ) -> CreateResult:
        """Create the resource and return its current state. A preview makes no API calls."""
        kind = _kind(urn)
        if preview:
            return CreateResult(
                id="", outputs=_mark_secrets(kind, preview_outputs(kind, {}, _without_defaults(inputs)))
            )
        plain = _plain(inputs)
        aws = self._aws(plain.get("region"), timeout)
        tagged_inputs = _with_creation_tag(plain, inputs.get(CREATION_ID))
        created = _call_create(lambda: kind.create(aws, tagged_inputs))
        known_values = {**plain, **created.outputs}
        try:
            if kind.complete:
                kind.complete(aws, created.id, tagged_inputs)
            outputs = self._read_until_consistent(kind, aws, created.id, known_values, plain)
        except (ProviderError, OutcomeUnknown) as error:
            # The resource exists. Its current state is recorded, and the next update completes it.
            raise self._create_error(kind, aws, created.id, known_values, error) from error
        return CreateResult(id=created.id, outputs=outputs)

    def can_mark(self, *, urn: str, inputs: Properties) -> bool:
        """Return whether the resource needs the creation tag and can get it.

        A resource without tags gets none, because the credentials may lack the permission to tag it.
        """
        kind = _kind(urn)
        tags = unwrap(inputs.get("tags"))
        fits_another_tag = isinstance(tags, dict) and 0 < len(tags) < _MAX_TAGS
        return fits_another_tag and kind.find is not None and not _has_generated_name(kind, inputs)

    def find_created(self, *, urn: str, inputs: Properties) -> CreateResult | None:
        """Return the resource that has the generated name or the creation ID of these inputs.

        Raises OwnerUnknown for a resource with an explicit name and no creation tag. A bucket is tagged in a
        second call, so the interrupted create may have made such a resource.
        """
        kind, plain = _kind(urn), _plain(inputs)
        if kind.find is None:
            return None
        aws = self._aws(plain.get("region"), None)
        with _read_only_errors():
            id_ = kind.find(aws, plain)
            live = kind.read(aws, id_, plain) if id_ else None
        if id_ is None or live is None:
            return None
        if not _has_generated_name(kind, inputs):
            tag = (live.get("tags") or {}).get(CREATION_TAG)
            if tag is None:
                raise OwnerUnknown(id_)
            if tag != inputs.get(CREATION_ID):
                return None
        return CreateResult(id=id_, outputs=self._merge_outputs(kind, aws, live, plain))

    def update(
        self,
        *,
        urn: str,
        id: str,
        old_inputs: Properties,
        old_outputs: Properties,
        news: Properties,
        timeout: float | None = None,
        ignore_changes: tuple[str, ...] = (),
        preview: bool = False,
    ) -> Properties:
        """Update the changed properties and return the resource's current state."""
        kind, old, plain = _kind(urn), unwrap(old_outputs), _plain(news)
        if preview:
            return _mark_secrets(kind, preview_outputs(kind, old_outputs, _without_defaults(news)))
        names = frozenset(diff.compare(kind, old, plain, ignore_changes).diffs)
        aws = self._aws(old.get("region") or plain.get("region"), timeout)
        local_outputs = {
            name: old[name] for name, prop in kind.props.items() if prop.output and prop.local and name in old
        }
        try:
            self._apply_change(kind, aws, id, Change(old=old, new=plain, names=names))
            return self._read_until_consistent(kind, aws, id, {**local_outputs, **plain}, plain)
        except (ServiceError, OutcomeUnknown) as error:
            raise self._update_error(kind, aws, id, old, error) from error

    def delete(
        self,
        *,
        urn: str,
        id: str,
        old_inputs: Properties,
        old_outputs: Properties,
        timeout: float | None = None,
    ) -> None:
        """Delete the resource. Succeeds if it does not exist."""
        kind, recorded = _kind(urn), {**_plain(old_inputs), **unwrap(old_outputs)}
        kind.delete(self._aws(recorded.get("region"), timeout), id, recorded)

    def read(
        self,
        *,
        urn: str,
        id: str,
        inputs: Properties,
        outputs: Properties,
        timeout: float | None = None,
    ) -> ReadResult:
        """Read the resource. A refresh passes the recorded outputs, and an import passes none."""
        kind = _kind(urn)
        recorded = {**_plain(inputs), **unwrap(outputs)}
        aws = self._aws(recorded.get("region"), timeout)
        with _read_only_errors():
            live = kind.read(aws, id, recorded)
        if live is None:
            return ReadResult(id=None)
        merged = self._merge_outputs(kind, aws, live, recorded)
        plain = unwrap(merged)
        if outputs:
            return ReadResult(id=id, inputs=refreshed_inputs(kind, inputs, plain), outputs=merged)
        complete = {**_local_defaults(kind), **plain}
        return ReadResult(
            id=id,
            inputs=_mark_secrets(kind, imported_inputs(kind, complete)),
            outputs=_mark_secrets(kind, complete),
        )

    def invoke(self, token: str, args: Properties) -> Properties:
        """Call a function of `functions.FUNCTIONS`."""
        plain = unwrap(args)
        with _read_only_errors():
            return functions.call(self._aws(plain.get("region"), None), token, plain)

    def _apply_change(self, kind: ResourceType, aws: Aws, id_: str, change: Change) -> None:
        if change.touches("tags") and kind.tag:
            before, after = change.old.get("tags") or {}, change.new.get("tags") or {}
            added = {name: value for name, value in after.items() if before.get(name) != value}
            removed = [name for name in before if name not in after and not self._settings.ignores(name)]
            kind.tag(aws, id_, change.old, added, removed)
        stored = {name for name in change.names if name != "tags" and not kind.props[name].local}
        if stored and kind.update:
            kind.update(aws, id_, change)

    def _read_until_consistent(
        self, kind: ResourceType, aws: Aws, id_: str, known_values: Json, desired: Json
    ) -> Properties:
        """Read until the service shows the new values, or for at most 10 seconds. Returns the last result."""
        latest: list[Properties] = []

        def is_consistent() -> bool:
            live = kind.read(aws, id_, known_values)
            if live is None:
                return False
            latest[:] = [self._merge_outputs(kind, aws, live, known_values)]
            return not diff.compare(kind, unwrap(latest[0]), desired).changes

        aws.wait(is_consistent, _CONSISTENCY_TIMEOUT_SECONDS)
        if not latest:
            raise ProviderError(f"{id_} was written, but AWS does not return it yet; refresh the stack later")
        return latest[0]

    def _merge_outputs(self, kind: ResourceType, aws: Aws, live: Json, recorded: Json) -> Properties:
        """Return outputs from the service and the state, without ignored tags and the creation tag."""
        local = {name: recorded[name] for name, prop in kind.props.items() if prop.local and name in recorded}
        result = {**local, **diff.preserve_equivalent_documents(kind, live, recorded)}
        if "tags" in result:
            tags = {name: value for name, value in result["tags"].items() if not self._settings.ignores(name)}
            tags.pop(CREATION_TAG, None)
            result |= {"tags": tags, "tagsAll": tags}
        if kind.regional:
            result["region"] = aws.region
        return _mark_secrets(kind, result)

    def _create_error(
        self, kind: ResourceType, aws: Aws, id_: str, known_values: Json, error: Exception
    ) -> PartialFailure:
        """Return the error for a partially created resource, with its current state if readable."""
        try:
            live = kind.read(aws, id_, known_values)
        except (ProviderError, OutcomeUnknown):
            live = None
        outputs = (
            _mark_secrets(kind, known_values)
            if live is None
            else self._merge_outputs(kind, aws, live, known_values)
        )
        return PartialFailure(id=id_, outputs=outputs, reasons=(str(error),))

    def _update_error(
        self, kind: ResourceType, aws: Aws, id_: str, old: Json, error: ServiceError | OutcomeUnknown
    ) -> ProviderError:
        """Return the error of a failed update.

        It depends on whether the resource is now missing, changed or unchanged.
        """
        try:
            live = kind.read(aws, id_, old)
        except (ProviderError, OutcomeUnknown):
            return PartialFailure(id=id_, outputs=_mark_secrets(kind, old), reasons=(str(error),))
        if live is None:
            return ResourceGone(str(error))
        outputs = self._merge_outputs(kind, aws, live, old)
        if unwrap(outputs) != old or isinstance(error, OutcomeUnknown):
            return PartialFailure(id=id_, outputs=outputs, reasons=(str(error),))
        return error

    def _aws(self, region: str | None, timeout: float | None) -> Aws:
        session = self._session_for(self._settings)
        self._check_account(session)
        deadline = time.monotonic() + (timeout or _TIMEOUT_SECONDS)
        return Aws(session, region or session.region, deadline)

    def _check_account(self, session: Session) -> None:
        """Check before the first call that the configuration allows the account."""
        allowed, forbidden = self._settings.allowed_account_ids, self._settings.forbidden_account_ids
        if self._account_checked or not (allowed or forbidden):
            return
        account = str(session.identity()["Account"])
        if account in forbidden or (allowed and account not in allowed):
            raise ProviderError(
                f"the credentials belong to the AWS account {account}, which aws:allowedAccountIds or "
                "aws:forbiddenAccountIds excludes; use other credentials or change the list"
            )
        self._account_checked = True


@contextlib.contextmanager
def _read_only_errors() -> Iterator[None]:
    """Convert OutcomeUnknown to ProviderError, because a read changes nothing."""
    try:
        yield
    except OutcomeUnknown as error:
        raise ProviderError(str(error)) from error


def _kind(urn: str) -> ResourceType:
    token = parse(urn).type
    if token not in TYPES:
        raise ProviderError(unsupported_type_message(token))
    return TYPES[token]


def _plain(inputs: Properties) -> Json:
    plain: Json = unwrap(_without_defaults(inputs))
    return plain


def _without_defaults(inputs: Properties) -> Properties:
    return {name: value for name, value in inputs.items() if name not in (DEFAULTS, CREATION_ID)}


def _mark_secrets(kind: ResourceType, outputs: Properties) -> Properties:
    """Return properties with the secret ones wrapped."""
    return {
        name: Secret(value)
        if name in kind.props
        and kind.props[name].secret
        and value is not None
        and not isinstance(value, Secret)
        else value
        for name, value in outputs.items()
    }


def _local_defaults(kind: ResourceType) -> Json:
    """Return the defaults of state-only properties, for imports."""
    return {
        name: prop.default for name, prop in kind.props.items() if prop.local and prop.default is not None
    }


def _call_create(create: Callable[[], Created]) -> Created:
    """Create a resource. A server error raises OutcomeUnknown."""
    try:
        return create()
    except ServiceError as error:
        if error.status >= _MIN_SERVER_ERROR:
            raise OutcomeUnknown(str(error)) from error
        raise


def _has_generated_name(kind: ResourceType, inputs: Properties) -> bool:
    """Return whether the name has a random suffix, which identifies the create call like an ID."""
    return kind.autoname is not None and kind.autoname.property in inputs.get(DEFAULTS, ())


def _with_creation_tag(inputs: Json, creation_id: str | None) -> Json:
    return {**inputs, "tags": {**inputs["tags"], CREATION_TAG: creation_id}} if creation_id else inputs
