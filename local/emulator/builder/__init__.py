"""The local builder: `python -m local.emulator.builder` builds a context like Kaniko's executor.

The image is a folder in the machine's image store (local/emulator/images.py). RUN's commands are processes of
this machine without a file system of their own, so paths in a Dockerfile must be relative to WORKDIR, as in
the Dockerfiles that the platform generates. USER changes nothing during the build, owners are not kept, and
there is no registry.

Each build is a process of its own. Classes that only hold values are named tuples, here and in
local/emulator/images.py, because dataclasses make the start of a process 50 % slower.
"""
