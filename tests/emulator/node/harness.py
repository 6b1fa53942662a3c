"""A running node and Job controller on an in-process store, with helpers for tests."""

import itertools
from contextlib import asynccontextmanager
from pathlib import Path

from local.emulator.apiserver.kinds import EVENT, JOB, NAMESPACE, POD
from local.emulator.apiserver.store import Store
from local.emulator.apiserver.tokens import Tokens
from local.emulator.images import ImageConfig, ImageStore
from local.emulator.node import JobController, Node, NodeOptions
from local.emulator.objects import controller_of
from tests.support.waiting import eventually_async

NS = "lambda"


def alive(pid):
    """Return whether a process runs; one that has ended but was not waited for does not count."""
    try:
        return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0] != "Z"
    except (FileNotFoundError, ProcessLookupError):
        return False


def shell(script, name="main", variables=None, mounts=None, **more):
    """Return a container. `variables` maps names to strings or sources; `mounts` maps volumes to paths."""
    env = [
        {"name": key, "value" if isinstance(value, str) else "valueFrom": value}
        for key, value in (variables or {}).items()
    ]
    volumes = [{"name": volume, "mountPath": path} for volume, path in (mounts or {}).items()]
    command = ["/bin/sh", "-c", script]
    return {"name": name, "image": "sh", "command": command, "env": env, "volumeMounts": volumes, **more}


def python(script, **more):
    return shell("", command=["python", "-Suc", script], **more)


class LiveObject:
    """An object in the store.

    `live["conditions.Ready.status"]` is a field of its status now, or None; `main` is its first container.
    """

    def __init__(self, world, kind, name):
        self.world, self.store, self.kind, self.name = world, world.store, kind, name

    def get(self):
        return self.store.find(self.kind, NS, self.name) or {}

    def __getitem__(self, path):
        value = self.get().get("status", {})
        value = value | {"main": (value.get("containerStatuses") or [None])[0]}
        for step in path.split("."):
            if isinstance(value, list):
                value = {item.get("type") or item["name"]: item for item in value}
            value = (value or {}).get(step)
        return value

    async def wait_for_field(self, path, value=True):
        await eventually_async(lambda: self[path] == value, describe=self.get)

    def patch(self, **changes):
        self.store.patch(self.kind, NS, self.name, changes)

    async def delete(self, **options):
        self.store.delete(self.kind, NS, self.name, **options)
        await eventually_async(lambda: not self.get())

    def events(self):
        return {
            event["reason"]
            for event in self.store.list(EVENT)
            if event["involvedObject"]["name"] == self.name
        }

    def pods(self):
        """Return the pods that it controls."""
        owned = [pod for pod in self.store.list(POD) if controller_of(pod)["name"] == self.name]
        return [Pod(self.world, POD, pod["metadata"]["name"]) for pod in owned]


class Pod(LiveObject):
    @property
    def pid(self):
        return int(self["main.containerID"].removeprefix("process://"))

    async def log(self, container="main", **options):
        chunks = self.world.node.logs(NS, self.name, container, **options)
        return b"".join([chunk async for chunk in chunks]).decode()

    async def first_line(self):
        """Return the first log line of a running container."""
        await self.wait_for_field("main.started")
        lines = self.world.node.logs(NS, self.name, "main", follow=True)
        line = await anext(lines)
        await lines.aclose()
        return line.decode().strip()

    async def output(self, container="main"):
        """Wait until the pod has succeeded, and return a log."""
        await self.wait_for_field("phase", "Succeeded")
        return await self.log(container)


class NodeHarness:
    def __init__(self, folder, **options):
        self.folder, self.store, self.tokens = folder, Store(), Tokens()
        self.images = ImageStore(folder / "images")
        self.store.create(NAMESPACE, {"metadata": {"name": NS}})
        self.images.register_builtin("sh", ImageConfig(env={"FROM_IMAGE": "yes"}))
        fast = NodeOptions(backoff_seconds=(0.05, 0.2), retry_seconds=0.05, stop_grace_seconds=0.2, **options)
        locations = {"api_url": "http://api:8001", "data_dir": folder}
        self.node = Node(self.store, self.tokens, self.images, options=fast, **locations)
        self.jobs, self.numbers = JobController(self.store, backoff_seconds=(0.01, 0.01)), itertools.count()

    def make(self, kind, name="", metadata=None, **fields):
        name = name or f"{kind.singular}-{next(self.numbers)}"
        self.store.create(kind, {"metadata": {"name": name, "namespace": NS, **(metadata or {})}, **fields})
        return (Pod if kind is POD else LiveObject)(self, kind, name)

    def run(self, *containers, name="", metadata=None, volumes=None, **spec):
        """Make a pod of containers; `volumes` are sources by name."""
        spec["volumes"] = [{"name": name, **source} for name, source in (volumes or {}).items()]
        return self.make(
            POD, name, metadata, spec={"restartPolicy": "Never", "containers": [*containers], **spec}
        )

    def job(self, script, **spec):
        template = {"spec": {"restartPolicy": "Never", "containers": [shell(script)]}}
        return self.make(JOB, spec={"template": template, **spec})

    def image(self, tag, program, **config):
        """Add an image with the program `/app/main.py`; return its folder."""
        (self.folder / "rootfs/app").mkdir(parents=True)
        (self.folder / "rootfs/app/main.py").write_text(program)
        image_config = ImageConfig(entrypoint=("python", "-S", "main.py"), workdir="/app", **config)
        self.images.tag(tag, self.images.add(self.folder / "rootfs", image_config))
        return self.images.resolve(tag)


@asynccontextmanager
async def running_node(folder, **options):
    world = NodeHarness(folder, **options)
    await world.node.start()
    await world.jobs.start()
    try:
        yield world
    finally:
        await world.jobs.stop()
        await world.node.stop()
    assert not list(folder.glob("pods/*")), "the node left files of pods behind"
