"""Storage: the buckets of code, build contexts and functions' stacks.

In the bucket of code:

- `global/parser/{parser}/`: the default place of a parser's code. Deleted: never.

In the bucket of state:

- `.pulumi/stacks/knative-lambda-functions/fn-….json`: a function's stack; `history` (20 updates) and
  `backups` beside `stacks`, unless the bucket keeps versions. Deleted: 24 hours after the function.
- `code/fn-…/{content hash}.tar.gz`: the code of each revision that can run again, as its build context
  (`automation/builds/kept_code.py`). Deleted: with the last revision that has it, or with the stack.
- `durable/{journals,due,replicas,open,asking}/…`: durable runs: what each has done, when it goes on and who
  sees to that, which have not ended, which ask somebody (`automation/durable/journal.py`). Deleted: by the
  service, `retentionDays` after the end.

In the bucket of contexts:

- `build-context/{parser}/{third party}/{content hash}/context.tar.gz`: a build context. Deleted: with the
  function, or after `storageContextDays` (7).
- `build-context/{parser}/{third party}/code/{SHA-256}`: code that was uploaded over REST, for its build.
  Deleted: after `storageContextDays`.
- `builds/{entries,logs,attestations,sboms}/{build}/{job}.…`: a build with its log and documents, for readers.
  Deleted: after `storageContextDays`.
- `builds/index/{time}/{third party}/{parser}/{build}/{job}/{status}`: empty; the time counts down, so that a
  list begins with the newest build. It reads 20,000 keys at most, about 10,000 builds. Deleted: after
  `storageContextDays`.
- `builds/plans/{expiry}/{third party}/{parser}/{plan}`, `builds/parked-events/{plan}`: plans that wait for
  approval, and their events. Deleted: after `storageContextDays`.
- `runs/entries/{run}/…`, `runs/functions/…`, `runs/latest/…`: failed calls, with two lists of them:
  `automation/runs/record.py`. Deleted: after `storageContextDays`.
- `runs/signed/{message}/{try}`: answers of signed calls, for repetitions: `automation/calls/calls.py`.
  Deleted: after `storageContextDays`.
- `logs/{third party}/{parser}/…`: functions' logs by pod: `automation/logs/sources.py`. Deleted: after
  `storageContextDays`.
- `provenance/{image,source,event}/{digest}/{third party}/{parser}/…`: which event, code and Job led to a
  revision. Deleted: never.
"""

from dataclasses import dataclass
from typing import Any
from urllib.parse import urlencode

import pulumi

from components import naming
from components.manifests.aws_regions import Cloud
from components.settings.storage import AWS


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
    """Region of S3-compatible storage. Empty: that of `cloud`."""
    path_style: bool = True
    """Whether URLs have the bucket in the path instead of the host name."""
    source_bucket: str
    """Bucket of parsers' code."""
    context_bucket: str
    """Bucket of build contexts."""
    state_bucket: str
    """Bucket of functions' stacks."""
    kms_key_arn: str = ""
    """KMS key of the objects. Empty: S3's own key."""
    context_days: int = 7
    """Days until build contexts are deleted."""
    version_days: int = 30
    """Days until replaced or deleted code and states are permanently removed."""
    delete_contexts: bool = False
    """Whether the context bucket is deleted with its objects. Otherwise it must be empty."""
    delete_all: bool = False
    """Whether all buckets are deleted with their objects."""
    protect: bool = False
    """Whether Pulumi refuses to delete the buckets of code and states."""


class Storage(pulumi.ComponentResource):
    """Three S3 buckets, or the URLs of existing buckets in S3-compatible storage."""

    source_bucket: pulumi.Output[str]
    """Name of the bucket of parsers' code."""
    context_bucket: pulumi.Output[str]
    """Name of the bucket of build contexts."""
    state_url: pulumi.Output[str]
    """URL of functions' stacks, in the form of PULUMI_BACKEND_URL."""

    def __init__(self, name: str, args: StorageArgs, opts: pulumi.ResourceOptions | None = None) -> None:
        super().__init__("knative-lambda:components:Storage", name, None, opts)
        state_bucket = self._set_buckets(name, args)
        self.state_url = state_bucket.apply(lambda bucket: _state_url(bucket, args))
        self.register_outputs({key: getattr(self, key) for key in Storage.__annotations__})

    def _set_buckets(self, name: str, args: StorageArgs) -> pulumi.Output[str]:
        """Set the outputs and return the name of the state bucket."""
        if args.provider != AWS:
            self.source_bucket = pulumi.Output.from_input(args.source_bucket)
            self.context_bucket = pulumi.Output.from_input(args.context_bucket)
            return pulumi.Output.from_input(args.state_bucket)
        kept = pulumi.ResourceOptions(parent=self, protect=args.protect)
        contexts = pulumi.ResourceOptions(parent=self)
        self.source_bucket = self._bucket(f"{name}-source", args.source_bucket, args, kept)
        self.context_bucket = self._bucket(
            f"{name}-context",
            args.context_bucket,
            args,
            contexts,
            expire_days=args.context_days,
            # Provenance records are in the same bucket, but are kept longer: revisions run for months.
            expire_prefixes=naming.EXPIRING,
            # The key of a context depends on its content, so old versions are useless.
            noncurrent_days=1,
            force_destroy=args.delete_all or args.delete_contexts,
        )
        return self._bucket(f"{name}-state", args.state_bucket, args, kept, busy_prefix=naming.DURABLE_RUNS)

    def _bucket(
        self, name: str, bucket: str, args: StorageArgs, opts: pulumi.ResourceOptions, **others: Any
    ) -> pulumi.Output[str]:
        # Loaded only for environments in AWS, because the SDK for AWS is slow to import.
        from components.bucket import Bucket, BucketArgs

        given = {"noncurrent_days": args.version_days, "force_destroy": args.delete_all, **others}
        made = Bucket(
            name, BucketArgs(bucket=bucket, cloud=args.cloud, kms_key_arn=args.kms_key_arn, **given), opts
        )
        return made.bucket


def _state_url(bucket: str, args: StorageArgs) -> str:
    """Return the backend's URL, with query parameters that Pulumi's CLI also supports."""
    parameters = {"region": args.region or args.cloud.region}
    if args.endpoint:
        parameters |= {"endpoint": args.endpoint, "s3ForcePathStyle": str(args.path_style).lower()}
    return f"s3://{bucket}?{urlencode(parameters)}"
