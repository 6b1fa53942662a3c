"""Writes a file's text into an annotation of the pod's Job: `python -m monitor.job_annotation JOB KEY FILE`.

The build of the control plane's image reports its digest this way, because no Broker exists yet.
"""

import contextlib
import os
import sys
import time
from pathlib import Path

from monitor.kubernetes import ApiUnavailable, annotate_job
from monitor.settings import api_server_url

_RETRY_SECONDS = (1, 2, 4, 8, 15)


def main(job: str, key: str, file: str) -> None:
    """Annotate the Job. Raises ApiUnavailable after half a minute of failures."""

    def annotate() -> None:
        annotate_job(
            api_server_url(os.environ),
            {key: Path(file).read_text().strip()},
            namespace=os.environ["POD_NAMESPACE"],
            name=job,
            token_file=os.environ["KUBE_TOKEN_FILE"],
            ca_file=os.environ["KUBE_CA_FILE"],
        )

    for seconds in _RETRY_SECONDS:
        with contextlib.suppress(ApiUnavailable):
            return annotate()
        time.sleep(seconds)
    return annotate()


if __name__ == "__main__":
    main(*sys.argv[1:])
