"""The node of the local platform, which emulates the kubelet and the Job controller.

Containers are plain host processes. `node.py` lists the resulting differences.
"""

from local.emulator.node.host import NodeOptions
from local.emulator.node.job_controller import JobController
from local.emulator.node.node import Node

__all__ = ["JobController", "Node", "NodeOptions"]
