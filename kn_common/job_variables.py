"""Names of the variables through which manifests pass plain strings to the small programs of Jobs.

They have no defaults or limits, so they are not declared with `setting`.
"""

from typing import Final

CALL: Final = "CALL"
"""The event with which `monitor.caller` invokes a function."""
CALL_REVISION: Final = "CALL_REVISION"
"""The number of that function's revision."""

# `monitor.schedule`
JOB_NAME: Final = "JOB_NAME"
EVENT_ATTRIBUTES: Final = "EVENT_ATTRIBUTES"
EVENT_DATA: Final = "EVENT_DATA"
SCHEDULE_SECONDS: Final = "SCHEDULE_SECONDS"

# The containers of a build, in `automation.adapters`
BUILDER_OUTPUT: Final = "BUILDER_OUTPUT"
CREDENTIAL_HASH_FILE: Final = "CREDENTIAL_HASH_FILE"
DIGEST_FILE: Final = "DIGEST_FILE"
ECR_REGION: Final = "ECR_REGION"
INSECURE_REGISTRY: Final = "INSECURE_REGISTRY"
REGISTRY_PROXY: Final = "REGISTRY_PROXY"
