"""Default prices for compute: AWS Fargate's on-demand prices in us-west-2, rounded up.

They are an upper bound for self-managed nodes.
"""

from typing import Final

CORE_HOUR: Final = 0.0405
"""US dollars per vCPU-hour."""
GIB_HOUR: Final = 0.0045
"""US dollars per GiB-hour of memory."""
HOURS_IN_A_MONTH: Final = 730
