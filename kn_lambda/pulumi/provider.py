"""The lifecycle of a Function. The standalone engine calls this class directly, and Pulumi's CLI over gRPC.

The control plane remains the only owner of the function's Kubernetes objects. `diff` compares inputs, as
other providers do, so a change by someone else is detected only by a refresh.
"""

import contextlib
import threading
from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Any

from automation.api_types.functions import FunctionJson
from components.naming import stages
from engine.provider import (
    CheckFailure,
    CheckResult,
    CreateResult,
    DiffResult,
    PartialFailure,
    Properties,
    ProviderError,
    ReadResult,
)
from engine.reporting.masking import masking
from engine.state import urns
from engine.values.model import UNKNOWN, contains_unknown, unwrap
from kn_common.kubernetes_client import progress
from kn_common.terminal_text import escape_controls
from kn_lambda.api.function_secrets import function_secret_name
from kn_lambda.api.targets import check_new_target
from kn_lambda.errors import CommandError, Exit
from kn_lambda.pulumi.connection import Connection, check_config
from kn_lambda.pulumi.declarations import Declaration, Declarations
from kn_lambda.pulumi.deployment import (
    Deployment,
    delete_function,
    hash_json,
    hash_source,
    read_source_manifest,
    read_spec,
    warn_about_secrets,
)
from kn_lambda.pulumi.inputs import (
    CONFIRM_TARGET,
    IDENTITY,
    SOURCE_HASH,
    compare,
    find_failures,
    ignores_source,
    normalize,
    with_deployed_hash,
)
from kn_lambda.pulumi.resources import FUNCTION_TYPE
from kn_lambda.pulumi.secret_variables import has_values, prune_values, secret_values
from kn_lambda.terminal.output import Output


class FunctionProvider:
    """The provider of the package `kn-lambda`. `engine.provider.Provider` documents its methods."""

    def __init__(self, declarations: Declarations | None = None) -> None:
        """`declarations` are shared with the program's other providers."""
        self._declarations = declarations or Declarations()
        self._config: Properties = {}
        self._canceled = threading.Event()
        self._urns_by_name: dict[str, str] = {}
        self._recorded_tenants: dict[str, str] = {}
        """Tenants by URN. The second check of a replaced resource does not get its recorded inputs."""
        self._replaced: dict[str, str] = {}
        """The functions that resources replace, by URN. Messages of a diff are not shown."""

    def check_config(self, urn: str, olds: Properties, news: Properties) -> CheckResult:
        """Validate the configuration."""
        return check_config(news)

    def diff_config(self, urn: str, olds: Properties, news: Properties) -> DiffResult:
        """Compare configurations. No change replaces a function, because a control plane can move."""
        changed = tuple(
            key for key in sorted({*olds, *news}) if unwrap(olds.get(key)) != unwrap(news.get(key))
        )
        return DiffResult(changes=bool(changed), diffs=changed)

    def configure(self, inputs: Properties) -> None:
        """Set the configuration. Each call connects on its own."""
        self._config = inputs

    def cancel(self) -> None:
        """Stop waiting. The control plane completes the deployments that it has accepted."""
        self._canceled.set()

    def check(self, *, urn: str, olds: Properties, news: Properties, random_seed: bytes) -> CheckResult:
        """Validate the inputs, and add the name, the tenant and the hash of the source."""
        parsed = urns.parse(urn)
        if parsed.type != FUNCTION_TYPE:
            raise ProviderError(f"unknown resource type {parsed.type}; this package has only {FUNCTION_TYPE}")
        inputs = normalize(news)
        if failures := tuple(find_failures(inputs)):
            return CheckResult(inputs=inputs, failures=failures)
        with self._connect(inputs) as connection:
            if inputs["path"] is UNKNOWN:  # function.yaml cannot be read yet, so assume that the name stays.
                metadata = {"name": olds.get("name", UNKNOWN), "namespace": olds.get("tenant", UNKNOWN)}
            else:
                metadata = read_source_manifest(inputs["path"]).get("metadata") or {}
            inputs.setdefault("name", metadata.get("name") or parsed.name)
            if "tenant" in olds:
                self._recorded_tenants[urn] = olds["tenant"]
            declared = inputs.get("tenant", metadata.get("namespace") or connection.configured_tenant or None)
            inputs["tenant"] = self._select_default_tenant(connection, urn) if declared is None else declared
            if failure := _check_identity(inputs):
                return CheckResult(inputs=inputs, failures=(failure,))
            if not _is_source_known(inputs):
                return CheckResult(inputs={**inputs, SOURCE_HASH: UNKNOWN})
            name = connection.qualify_name(_full_name(inputs))
            if unwrap(news.get(CONFIRM_TARGET)) is not True and (failure := _check_target(connection, name)):
                return CheckResult(inputs=inputs, failures=(failure,))
            self._declarations.add(
                Declaration(
                    urn=urn,
                    namespace=connection.fetch_namespace(),
                    name=name,
                    is_new=not olds,
                    has_default_tenant=declared is None,
                )
            )
            if (other := self._urns_by_name.setdefault(name, urn)) != urn:
                reason = f"the resource {urns.parse(other).name!r} also declares {name}; set a different name"
                return CheckResult(inputs=inputs, failures=(CheckFailure("name", reason),))
            # Only `ignore_changes` copies the recorded hash into the new inputs.
            is_ignored = SOURCE_HASH in olds and news.get(SOURCE_HASH) == olds[SOURCE_HASH]
            source_hash = olds[SOURCE_HASH] if is_ignored else hash_source(connection, name, inputs)
            return CheckResult(inputs={**inputs, SOURCE_HASH: source_hash})

    def _select_default_tenant(self, connection: Connection, urn: str) -> str:
        """Return the tenant of a function whose program and stack name none. It never changes later."""
        default = connection.settings.third_party
        tenant = self._recorded_tenants.get(urn, default)
        if default and tenant != default:
            progress.notify(
                f"warning: the function stays in tenant {tenant}, although the default tenant is {default}; "
                "to move it, set the input tenant or kn-lambda:tenant"
            )
        return tenant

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
        """Compare the inputs. Fails if the function belongs to another environment."""
        result = compare(with_deployed_hash(old_inputs, old_outputs), news, ignore_changes)
        with self._connect(news) as connection:
            _require_same_environment(connection, id, old_outputs)
        if result.replaces:
            self._replaced[urn] = id
        return result

    def create(
        self, *, urn: str, inputs: Properties, timeout: float | None = None, preview: bool = False
    ) -> CreateResult:
        """Deploy a function that does not exist yet."""
        with self._connect(inputs) as connection:
            for declaration in self._declarations.read():
                if declaration.urn == urn:  # From now on, no deletion makes room for this resource.
                    self._declarations.add(replace(declaration, is_new=False))
            name = "" if contains_unknown([inputs.get(key) for key in IDENTITY]) else _full_name(inputs)
            if name and _exists(connection.find_function(name)):
                message = (
                    f"the function {name} already exists. If you renamed or moved the resource, add an "
                    "alias. To manage an existing function with this resource, set the resource option "
                    f'import_="{name}". To replace the function, set delete_before_replace'
                )
                if not preview:  # A preview cannot tell whether a replacement deletes the function first.
                    raise ProviderError(message)
                progress.notify(f"warning: {message}")
                warn_about_secrets(connection, name)
            if preview:
                if urn in self._replaced:
                    warn_about_secrets(connection, self._replaced[urn])
                return CreateResult(id="", outputs=_preview(connection, inputs, {}))
            return CreateResult(id=name, outputs=_deploy(connection, inputs, {}, timeout))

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
        """Deploy the function again."""
        keeps_code = ignores_source(ignore_changes)
        old_outputs = {
            **old_outputs,
            SOURCE_HASH: with_deployed_hash(old_inputs, old_outputs).get(SOURCE_HASH, ""),
        }
        with self._connect(news) as connection:
            if preview:
                return _preview(connection, news, old_outputs, keeps_code=keeps_code)
            return _deploy(connection, news, old_outputs, timeout, keeps_code=keeps_code)

    def delete(
        self,
        *,
        urn: str,
        id: str,
        old_inputs: Properties,
        old_outputs: Properties,
        timeout: float | None = None,
    ) -> None:
        """Delete the function, and then its secret variables, unless the program still declares it."""
        with self._connect(old_inputs) as connection:
            _require_same_environment(connection, id, old_outputs)
            namespace = connection.fetch_namespace()
            declared = [each for each in self._declarations.read() if each.namespace == namespace]
            if owner := _find_owner(declared, urn, id):
                resource = urns.parse(owner.urn).name
                progress.notify(
                    f"warning: {id} is not deleted, because the resource {resource!r} declares it"
                )
                return
            _reject_move_by_default_tenant(declared, id)
            function = connection.find_function(id)
            if _exists(function):
                warn_about_secrets(connection, id)
                delete_function(connection, id)
            elif function and (pending := function.get("parked")):  # Rejecting it is up to an approver.
                progress.notify(
                    f"warning: a plan that would create {id} is still pending approval; to discard it: "
                    f"kn-lambda reject {pending['plan_id']}"
                )
            if old_outputs.get("secretName"):
                prune_values(connection, id)

    def read(
        self,
        *,
        urn: str,
        id: str,
        inputs: Properties,
        outputs: Properties,
        timeout: float | None = None,
    ) -> ReadResult:
        """Read the function. If it differs from what was deployed, the next update deploys it again."""
        with self._connect(inputs) as connection:
            name = connection.qualify_name(id)
            _require_same_environment(connection, name, outputs)
            function = connection.find_function(name)
            if not (function and (_exists(function) or function.get("parked"))):
                return ReadResult(id=None)
            live = {**_base_outputs(connection, name, unwrap(outputs)), **_function_outputs(function)}
            values = secret_values(normalize(inputs))
            is_unchanged = live["revisionHash"] == unwrap(outputs).get("revisionHash") and (
                not values or has_values(connection, name, function["revisions"][:1])
            )
            # An import reads no variables. The state would have them in plain text, even if they are secret.
            kept = {key: value for key, value in inputs.items() if key != SOURCE_HASH or is_unchanged}
            if SOURCE_HASH in outputs or not is_unchanged:
                live[SOURCE_HASH] = outputs[SOURCE_HASH] if is_unchanged else ""
            identity = {key: live[key] for key in IDENTITY if key in live}
            return ReadResult(id=name, inputs={**kept, **identity}, outputs=live)

    def invoke(self, token: str, args: Properties) -> Properties:
        """Raise ProviderError, because this package has no provider functions."""
        raise ProviderError(f"unknown provider function {token}; this package has none")

    @contextlib.contextmanager
    def _connect(self, inputs: Properties) -> Iterator[Connection]:
        """Connect to the control plane. Errors of the block become ProviderError, with secrets masked."""
        with masking([self._config, inputs]):
            try:
                with Connection(self._config, self._canceled) as connection:
                    yield connection
            except CommandError as error:
                raise ProviderError(_describe(error)) from None
            except OSError as error:  # For example, a file of the function is not readable.
                raise ProviderError(str(error)) from None


def _find_owner(declared: Sequence[Declaration], urn: str, name: str) -> Declaration | None:
    """Return the declaration that keeps a function when the resource `urn` is deleted, if there is one.

    A resource may delete its own function in order to create it again, for `delete_before_replace`.
    """
    return next(
        (each for each in declared if each.name == name and not (each.urn == urn and each.is_new)), None
    )


def _reject_move_by_default_tenant(declared: Sequence[Declaration], name: str) -> None:
    """Protect a function whose successor is in another tenant only because of the shell or the context.

    A resource without recorded inputs cannot keep its tenant. That is the case after a rename without an
    alias, and with `--replace`.
    """
    tenant_id, function = name.split("/")
    tenant, stage = stages.split_tenant(tenant_id)
    for each in declared:
        other_id, other_function = each.name.split("/")
        is_successor = (other_function, stages.stage_of(other_id)) == (function, stage)
        if each.has_default_tenant and is_successor and other_id != tenant_id:
            raise ProviderError(
                f"{name} is not deleted, because the resource {urns.parse(each.urn).name!r} declares "
                f"{each.name} only through the default tenant of the shell or the context. To keep the "
                f'function, set tenant="{tenant}" on that resource. To delete it, set '
                f'tenant="{stages.owner_of(other_id)}"'
            )


def _preview(
    connection: Connection, inputs: Properties, old_outputs: Properties, *, keeps_code: bool = False
) -> Properties:
    """Show the control plane's plan, and return the outputs that are known before the deployment."""
    outputs = {
        **dict.fromkeys(("url", "publicUrl", "revision", "revisionHash", "secretName", SOURCE_HASH), UNKNOWN),
        **{key: inputs[key] for key in IDENTITY if key in inputs},
        "namespace": connection.fetch_namespace(),
        **({"url": old_outputs["url"]} if old_outputs.get("url") else {}),
    }
    if _is_source_known(inputs):
        outputs["publicUrl"] = _predict_public_url(inputs, old_outputs)
    if not _is_source_known(inputs) or unwrap(inputs.get("env")) is UNKNOWN:
        progress.notify("no plan is available, because some inputs are not known yet")
        return outputs
    deployment = Deployment(connection, _full_name(inputs), inputs, preview=True, keeps_code=keeps_code)
    try:
        deployment.show(deployment.plan())
    except CommandError as error:
        # The control plane may have rejected only the placeholder of an unknown variable.
        if error.status != Exit.USAGE_ERROR or not contains_unknown(inputs):
            raise
        progress.notify("no plan is available, because some inputs are not known yet")
    return outputs


def _predict_public_url(inputs: Properties, old_outputs: Properties) -> Any:
    """Return the public URL after an update. It is unknown only while the function becomes public."""
    http = read_spec(inputs).get("http")
    is_public = isinstance(http, dict) and http.get("public")
    return (old_outputs.get("publicUrl") or UNKNOWN) if is_public else ""


def _deploy(
    connection: Connection,
    inputs: Properties,
    old_outputs: Properties,
    timeout: float | None,
    *,
    keeps_code: bool = False,
) -> Properties:
    """Deploy the inputs and return the outputs.

    Once the change may have been sent, errors are partial failures. The state then has the function, so the
    next update retries it and a destroy deletes it.
    """
    name = _full_name(inputs)
    outputs = _base_outputs(connection, name, unwrap(old_outputs))
    if secret_values(inputs):
        outputs["secretName"] = function_secret_name(name)
    deployment = Deployment(connection, name, inputs, preview=False, keeps_code=keeps_code)
    deployment.plan()  # Reject invalid settings while nothing has changed yet.
    try:
        function = deployment.apply(timeout)
        outputs |= _function_outputs(function)
        outputs[SOURCE_HASH] = (inputs if deployment.deploys_folder else old_outputs)[SOURCE_HASH]
        if outputs["secretName"] and not function.get("parked"):  # A pending change may need other values.
            prune_values(connection, name, function["revisions"])
    except CommandError as error:
        # Without a hash, a refresh cannot mistake the function for the one that the program declares.
        partial = {**outputs, "revisionHash": "", SOURCE_HASH: ""}
        raise PartialFailure(id=name, outputs=partial, reasons=(_describe(error),)) from None
    return outputs


def _base_outputs(connection: Connection, name: str, old_outputs: Properties) -> Properties:
    """Return the outputs as far as they are known without reading the function."""
    tenant_id, function = name.split("/")
    tenant, stage = stages.split_tenant(tenant_id)
    defaults = {"url": "", "publicUrl": "", "revision": 0, "secretName": ""}
    return {
        **{key: old_outputs.get(key, default) for key, default in defaults.items()},
        "name": function,
        "tenant": tenant,
        **({"stage": stage} if stage else {}),
        "namespace": connection.fetch_namespace(),
    }


def _function_outputs(function: FunctionJson) -> Properties:
    # The revision's number is not hashed, because a restart changes it and nothing else.
    content: list[object] = [None, None, None]
    if newest := next(iter(function["revisions"]), None):
        code = newest.get("content_hash") or newest.get("image_uri")
        content = [code, newest.get("handler"), newest.get("configuration")]
    return {
        "url": function.get("url") or "",
        "publicUrl": function.get("public_url") or "",
        "revision": function["revision"] or 0,
        "revisionHash": hash_json(content),
    }


def _require_same_environment(connection: Connection, name: str, outputs: Properties) -> None:
    """Protect another environment's function of the same name after a change of the current context."""
    recorded = unwrap(outputs).get("namespace")
    if recorded and (namespace := connection.fetch_namespace()) != recorded:
        raise ProviderError(
            f"this stack deployed {name} to the namespace {recorded}, but the control plane at "
            f"{connection.url} manages {namespace}. Set kn-lambda:context to the function's environment. To "
            "move the function, destroy it there first"
        )


def _check_identity(inputs: Properties) -> CheckFailure | None:
    if inputs["tenant"] == "":
        remedy = "set tenant, kn-lambda:tenant in the stack's configuration, or KN_LAMBDA_TENANT"
        return CheckFailure("tenant", f"no tenant is specified; {remedy}")
    if isinstance(inputs["tenant"], str) and stages.stage_of(inputs["tenant"]):
        return CheckFailure(
            "tenant", f"invalid tenant {inputs['tenant']!r}; pass the stage in the input stage"
        )
    if isinstance(inputs["name"], str) and "/" in inputs["name"]:
        return CheckFailure("name", f"invalid name {inputs['name']!r}; pass the tenant in the input tenant")
    return None


def _check_target(connection: Connection, name: str) -> CheckFailure | None:
    """Reject a new tenant or stage whose name looks like a mistake."""
    if connection.has_revision(name):
        return None
    doubts = check_new_target(connection, name.partition("/")[0], Output(quiet=True), is_plan=True)
    reason = "; ".join(doubts).replace("--stage", "the stage")
    remedy = "If the name is intended, set confirm_target=True"
    return CheckFailure(CONFIRM_TARGET, f"{reason} {remedy}") if doubts else None


def _is_source_known(inputs: Properties) -> bool:
    return not contains_unknown([inputs.get(key) for key in ("path", "spec", *IDENTITY)])


def _exists(function: FunctionJson | None) -> bool:
    """Return whether a function is neither deleted nor waiting for the approval of its creation."""
    return bool(function and function["phase"] != "absent" and not function["deleted_at"])


def _full_name(inputs: Properties) -> str:
    return f"{stages.join_tenant(inputs['tenant'], inputs.get('stage', ''))}/{inputs['name']}"


def _describe(error: CommandError) -> str:
    return escape_controls(error.message + (f"\n  {error.remedy}" if error.hint else ""))
