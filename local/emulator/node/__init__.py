"""The node of the local platform: does the work of the kubelet and the Job controller.

Containers are plain processes of this machine; `node.py` lists the differences that follow from it.
"""

from local.emulator.node.host import NodeOptions
from local.emulator.node.job_controller import JobController
from local.emulator.node.node import Node

__all__ = ["JobController", "Node", "NodeOptions"]
