"""Storage: the buckets for source code, build contexts and functions' stacks.

The source bucket:
- `global/parser/{parser}/`: the default location of a function's code. Never deleted.

The state bucket:
- `.pulumi/stacks/knative-lambda-functions/fn-….json`: a function's stack. `history` (20 updates) and
  `backups` are next to `stacks`, unless the bucket is versioned. Deleted 24 hours after the function.
- `code/fn-…/{content hash}.tar.gz`: the build context of each revision that can run again. Deleted with the
  last revision that uses it, or with the stack.
- `retained-builds/{entries,attestations,sboms}/{build}/{job}.json`: copies of such a revision's documents.
- `write-marker`: see `automation/periodic/polled_objects.py`.
- `durable/{journals,due,replicas,open,asking}/…`: durable runs: their journals, when they resume, which
  replica owns them, which are unfinished, and which wait for input. The control plane deletes them
  `retentionDays` after they end.
- `names/{kind}/{name}`: the owner of a name that several IDs can result in. Never deleted.
- `secret-index/{tenant}/{parser}`: an empty object for each Secret that the control plane has written.
  Deleted with the Secret.
- `temporary-stages/{tenant}/{expiry}/{unique ID}`: an empty object for each stage with a time to live.
- `secret-changes/{tenant}/{parser}/{time}/{change}`: an empty object for each open change of secrets.
- `delayed-events/_{tenant}/{time}/{unique ID}/{number}`: returned events, until they are published.
- `usage/{hour}.json`: what each tenant has used in an hour. Deleted after `tenantUsageDays`.
- `audit-events/{time}/{event ID}`: the audit event of a secret or token, until the Broker has it.

The context bucket, whose objects are deleted after `storageContextDays` (7) unless noted:
- `build-context/{parser}/{tenant}/{content hash}/context.tar.gz`: a build context. Also deleted with the
  function.
- `build-context/{parser}/{tenant}/code/{SHA-256}`: code that was uploaded over REST for a build.
- `build-context/_sizes/{tenant}/{key}/{bytes}`: an empty object for each of both, for the storage quota.
- `builds/{entries,logs,attestations,sboms}/{build}/{job}.…`: a build with its log and documents.
- `builds/index/{time}/{tenant}/{parser}/{build}/{job}/{status}`: empty index objects. The time counts down,
  so a listing starts with the newest build. A listing reads at most 20,000 keys, about 10,000 builds.
- `builds/tenants/{tenant}/…`: the same index for each tenant. See `automation/concurrency/listings.py`.
- `builds/plans/{expiry}/{tenant}/{parser}/{plan}`, `builds/parked-events/{plan}`: plans that are pending
  approval, and their events.
- `builds/own-images/{tag or digest}@{tenant}`, `builds/unused-images.json`: the images that builds have
  pushed, and since when each is unused.
- `runs/entries/{run}/…`: failed invocations. `runs/{functions,latest,tenants,correlated}/…` are their
  indexes.
- `runs/failures/…`, `runs/failure-changes`: the summary of each function's failures, and when it changed.
- `{runs,logs}/_budgets/{tenant}`: what a tenant may still store, and the counts of what was dropped.
- `runs/calls/…`: the invocation history. `runs/{called,called-by-tenant}/…` are its indexes.
- `runs/signed/{message}/{try}`: responses to signed invocations, for duplicates.
- `runs/console/{tenant}/{user}/…`: the encrypted results of a user's last forms in the console.
- `runs/audit/…`: audit events. See `automation/outbox/audit_store.py`.
- `runs/failing-tasks`: background tasks that keep failing, by replica.
- `logs/_lines/{tenant}/{parser}/…`: function logs by pod.
- `provenance/{image,source,event}/{digest}/{tenant}/{parser}/…`: the event, code and Job that produced a
  revision. Never deleted.
- `event-data/{time}-{random}`: the data of a large shared event. See `automation/events/stored_data.py`.
  Deleted a day later than dead letters and the other objects.
"""

from dataclasses import dataclass
from typing import Any, Final
from urllib.parse import urlencode

import pulumi

from components import naming
from components.manifests.aws_regions import Cloud
from components.resources.kubernetes_objects import BaseComponent
from components.settings.storage import AWS, compute_event_data_days

_STACK_LOCKS: Final = ".pulumi/locks/"
"""An update by Pulumi's CLI lists, writes and deletes them."""


@dataclass(frozen=True, kw_only=True)
class StorageArgs:
    """Provider, buckets and retention."""

    provider: str
    """One of STORAGE_PROVIDERS. Buckets are created only in AWS."""
    cloud: Cloud
    """Account and region of the buckets."""
    endpoint: str = ""
    """URL of S3-compatible storage."""
    region: str = ""
    """Region of S3-compatible storage. Defaults to the region of `cloud`."""
    path_style: bool = True
    """Whether URLs have the bucket in the path instead of the host name."""
    source_bucket: str
    """Bucket for the source code of functions."""
    context_bucket: str
    state_bucket: str
    """Bucket of functions' stacks."""
    kms_key_arn: str = ""
    """KMS key that encrypts the objects. If empty, an S3-managed key is used."""
    context_days: int = 7
    """Days until build contexts are deleted."""
    version_days: int = 30
    """Days until replaced or deleted code and states are permanently removed."""
    delete_contexts: bool = False
    """Whether the context bucket is deleted with its objects. Otherwise it must be empty."""
    delete_all: bool = False
    """Whether all buckets are deleted with their objects."""
    protect: bool = False
    """Whether the source and state buckets are protected from deletion."""


class Storage(BaseComponent):
    """Three S3 buckets, or the URLs of existing buckets in S3-compatible storage."""

    source_bucket: pulumi.Output[str]
    """Name of the bucket for the source code of functions."""
    context_bucket: pulumi.Output[str]
    state_url: pulumi.Output[str]
    """URL of functions' stacks, in the form of PULUMI_BACKEND_URL."""

    def __init__(self, name: str, args: StorageArgs, opts: pulumi.ResourceOptions | None = None) -> None:
        super().__init__("Storage", name, opts)

        def bucket(part: str, bucket: str, protect: bool | None, **overrides: Any) -> pulumi.Output[str]:
            if args.provider != AWS:
                return pulumi.Output.from_input(bucket)
            # Loaded only for environments in AWS, because the SDK for AWS is slow to import.
            from components.bucket import Bucket, BucketArgs

            options = {"noncurrent_days": args.version_days, "force_destroy": args.delete_all, **overrides}
            bucket_args = BucketArgs(bucket=bucket, cloud=args.cloud, kms_key_arn=args.kms_key_arn, **options)
            return Bucket(
                f"{name}-{part}", bucket_args, pulumi.ResourceOptions(parent=self, protect=protect)
            ).bucket

        protect = args.protect or None  # False would override the protection of a parent.
        source = bucket("source", args.source_bucket, protect)
        contexts = bucket(
            "context",
            args.context_bucket,
            protect=None,
            # Provenance records are in the same bucket, but are kept longer: revisions run for months.
            expire_days={
                **dict.fromkeys(naming.EXPIRING, args.context_days),
                naming.EVENT_DATA: compute_event_data_days(args.context_days),
            },
            # The key of a context depends on its content, so old versions are useless.
            noncurrent_days=1,
            force_destroy=args.delete_all or args.delete_contexts,
        )
        state = bucket("state", args.state_bucket, protect, busy_prefixes=(*naming.QUEUES, _STACK_LOCKS))
        state_url = state.apply(lambda bucket_name: _state_url(bucket_name, args))
        self._finish(source_bucket=source, context_bucket=contexts, state_url=state_url)


def _state_url(bucket: str, args: StorageArgs) -> str:
    """Return the backend's URL, with query parameters that Pulumi's CLI also supports."""
    parameters = {"region": args.region or args.cloud.region}
    if args.endpoint:
        parameters |= {"endpoint": args.endpoint, "s3ForcePathStyle": str(args.path_style).lower()}
    return f"s3://{bucket}?{urlencode(parameters)}"
